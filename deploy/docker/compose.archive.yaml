# Gives all nodes of compose.yaml one volume for the archive, with which they back themselves up. In this folder:
#
#   echo 'archive: { folder: /backup/archive, keep: 7d }' >> cluster.yaml
#   murmur certs                                          # copies that line into hosts/
#   cp compose.archive.yaml compose.override.yaml         # Compose reads a file of that name by itself
#   docker compose up --detach

x-archive: &archive
  volumes: ["archive:/backup/archive"]

services: { n1: *archive, n2: *archive, n3: *archive, n4: *archive, n5: *archive }

volumes:
  # As it stands, this volume is on the disk of the data, and `docker compose down --volumes` deletes it with them.
  # To outlive both, it needs another place, such as:
  #   driver_opts: { type: nfs, o: "addr=nas.example,nfsvers=4", device: ":/murmur" }
  archive: {}
