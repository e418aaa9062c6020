# Five nodes on one machine, to try a cluster with TLS and tokens. In this folder:
#
#   (umask 077; murmur init --hosts n1,n2,n3,n4,n5 --cluster shop > admin.token)      # makes hosts/
#   docker compose up --detach
#   murmur status --node https://localhost:8101 --ca tls/ca.crt --token-file admin.token
#
# On several machines each host runs one container: docs/docker.md.

x-node: &node
  image: murmurdb
  # The owner of the keys in hosts/: they are readable for nobody else. `id -u` and `id -g` tell yours.
  user: ${MURMUR_USER:-1000:1000}
  # Not on-failure: a node ends with 0 when its machine shuts down, and would stay down after the reboot.
  restart: unless-stopped
  # More than drainMsMax, in which a node finishes its requests.
  stop_grace_period: 15s

services:
  n1:
    <<: *node
    command: node n1 --data /data
    volumes: ["./hosts/n1:/etc/murmur:ro", "n1:/data"]
    ports: ["127.0.0.1:8101:8101"]
  n2:
    <<: *node
    command: node n2 --data /data
    volumes: ["./hosts/n2:/etc/murmur:ro", "n2:/data"]
  n3:
    <<: *node
    command: node n3 --data /data
    volumes: ["./hosts/n3:/etc/murmur:ro", "n3:/data"]
  n4:
    <<: *node
    command: node n4 --data /data
    volumes: ["./hosts/n4:/etc/murmur:ro", "n4:/data"]
  n5:
    <<: *node
    command: node n5 --data /data
    volumes: ["./hosts/n5:/etc/murmur:ro", "n5:/data"]

volumes: { n1: {}, n2: {}, n3: {}, n4: {}, n5: {} }
