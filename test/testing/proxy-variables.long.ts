/** What asks a node of its own machine ignores the variables that name a proxy. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { startCluster } from "../../src/testing/start-cluster.js";

test("a test cluster starts, and the container's health check passes, without a request to the proxy", async (context) => {
  let asked = 0;
  const proxy = createServer((_request, response) => response.writeHead(502).end());
  proxy.on("connection", () => asked++);
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  context.after(() => proxy.close());
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const variables = {
    http_proxy: url,
    HTTP_PROXY: url,
    https_proxy: url,
    HTTPS_PROXY: url,
    no_proxy: "",
    NO_PROXY: "",
  };
  const before = { ...process.env };
  Object.assign(process.env, variables, { NODE_USE_ENV_PROXY: "1" });
  context.after(() => {
    for (const name of [...Object.keys(variables), "NODE_USE_ENV_PROXY"]) delete process.env[name];
    Object.assign(process.env, before);
  });

  await using cluster = await startCluster({ nodes: 1, tokens: { shop: ["read"] } });
  const { hostname, port } = new URL(cluster.urls[0] as string);
  const env = { ...process.env, MURMUR_HTTP_HOST: hostname, MURMUR_HTTP_PORT: port };
  await promisify(execFile)(process.execPath, [join(import.meta.dirname, "../../../deploy/docker/health.mjs")], {
    env,
  });
  assert.equal(asked, 0);
});
