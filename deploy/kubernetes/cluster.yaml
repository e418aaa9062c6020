# The cluster of the StatefulSet `murmur`: each pod runs the node of its own name.
cluster: shop
replication: 3

# The names are those that pods have for each other in their namespace. For clients in other namespaces write them whole,
# such as murmur-0.murmur.shop.svc.cluster.local.
nodes:
  - { id: murmur-0, host: murmur-0.murmur, http: 8101, peer: 9101 }
  - { id: murmur-1, host: murmur-1.murmur, http: 8101, peer: 9101 }
  - { id: murmur-2, host: murmur-2.murmur, http: 8101, peer: 9101 }
  - { id: murmur-3, host: murmur-3.murmur, http: 8101, peer: 9101 }
  - { id: murmur-4, host: murmur-4.murmur, http: 8101, peer: 9101 }

# All files are in this directory, and in one Secret: kustomization.yaml lists them.
security:
  tokensFile: ./tokens
  tls: { ca: ./ca.crt, cert: "./{id}.crt", key: "./{id}.key" }
  allowedHosts: [murmur-clients]      # the service for clients

# With this line the nodes back themselves up (docs/point-in-time.md). It needs the component in kustomization.yaml.
# archive: { folder: /backup/archive, keep: 7d }

# This line makes the cluster behave as one Redis server, as locks, rate limiters and most frameworks need (docs/redis.md).
# A cluster whose Redis clients have written keys without it must move them first, or its nodes do not start.
redis: { keys: exact }
