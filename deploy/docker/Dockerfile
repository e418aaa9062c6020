# An image with the command `murmur`. In a clone of the repository:
#
#   npm pack && docker build -t murmurdb -f deploy/docker/Dockerfile .
#
# docs/docker.md tells how to run it.

# This stage has a compiler, for processors other than x64 and arm64, for which SQLite comes without a binary.
FROM node:26 AS install
WORKDIR /opt/murmur
COPY murmurdb-[0-9]*.tgz ./
# Of several package files, npm would install any one.
RUN set -- murmurdb-*.tgz \
 && if [ $# -gt 1 ]; then echo "there are several package files: $*; delete them, and run npm pack" >&2; exit 1; fi
RUN npm init --yes \
 && npm install --omit=dev --ignore-scripts ./murmurdb-*.tgz lua-redis-wasm@1.5.0 \
 && { node -e 'require("better-sqlite3")(":memory:")' || npm run build-release --prefix node_modules/better-sqlite3; } \
 && rm murmurdb-*.tgz

FROM node:26-slim
COPY --from=install /opt/murmur /opt/murmur
# The node runs as the owner of its keys, which can be any user. A new volume gets the mode of the folder that it covers.
RUN mkdir --parents --mode=1777 /data /backup/archive
ENV PATH="/opt/murmur/node_modules/.bin:$PATH" NODE_ENV=production MURMUR_CONFIG=/etc/murmur/cluster.yaml
USER node
WORKDIR /etc/murmur
VOLUME /data
EXPOSE 8101 9101
# Whether the process answers. Whether its data are complete is another question: `murmur health` and /health/ready.
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s \
  CMD ["node", "/opt/murmur/node_modules/murmurdb/deploy/docker/health.mjs"]
ENTRYPOINT ["murmur"]
CMD ["--help"]
