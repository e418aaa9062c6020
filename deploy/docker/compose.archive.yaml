# Gives all nodes of compose.yaml one volume for the archive, with which they back themselves up. In this folder:
#
#   echo 'archive: { folder: /backup/archive, keep: 7d }' >> cluster.yaml
#   murmur certs                                          # copies that line into hosts/
#   cp compose.archive.yaml compose.override.yaml         # Compose reads a file of that name by itself
#   docker compose up --detach
#   docker compose exec n1 murmur archive init            # only if the cluster has run before

x-archive: &archive
  volumes: ["archive:/backup/archive"]
  depends_on:
    archive-init: { condition: service_completed_successfully }

services:
  n1: *archive
  n2: *archive
  n3: *archive
  n4: *archive
  n5: *archive
  # Nodes do not create the archive. This does, unless n1 has data: then an empty volume may be a wrong one.
  archive-init:
    image: murmurdb
    user: ${MURMUR_USER:-1000:1000}
    command: archive init --if-new --data /data
    volumes: ["./hosts/n1:/etc/murmur:ro", "n1:/data", "archive:/backup/archive"]
    healthcheck: { disable: true }

volumes:
  # As it stands, this volume is on the disk of the data, and `docker compose down --volumes` deletes it with them.
  # To outlive both, it needs another place, such as:
  #   driver_opts: { type: nfs, o: "addr=nas.example,nfsvers=4", device: ":/murmur" }
  archive: {}
