# Five nodes on this machine: `npx murmur up` starts them.
# After a change, `npx murmur config check` validates this file.
# All settings are listed in docs/reference/configuration.md of the package.

cluster: murmur-demo          # the cluster's name; nodes reject a node with another one
replication: 3                # the replication factor N: how many nodes store each key
partitions: 1024              # the ring's partitions: a power of two up to 65536, fixed at the first start
# data: ./data                # the data directory, with a subdirectory for each node; this is the default
durability: group             # group: a write is synced to disk before it is acknowledged
                              # os: a write survives a crash of the process, but not a power loss

# The default consistency levels (R and W) say how many of the 3 replicas must respond: ONE, TWO, QUORUM (a majority),
# ALL, or a number. With QUORUM for both, a read sees the latest acknowledged write. A request may choose its own level.
consistency: { read: QUORUM, write: QUORUM }

# Hedged reads (speculative retry): a read is also sent to another replica if the first one is slower than its 95th
# percentile, and has taken at least 2 ms. Other policies are p50 to p99.99, 10ms, min(p99,50ms), tied, always and never.
# The budget limits the additional requests, as a percentage of the reads.
hedge: { after: "max(p95,2ms)", budgetPercent: 10 }

# host: the node's address. http: the port for clients. peer: the port for other nodes.
# rack: a group of nodes that may fail together. The replicas of a key are placed in different racks.
nodes:
  - { id: n1, host: 127.0.0.1, http: 8101, peer: 9101, rack: r1, datacenter: dc1 }
  - { id: n2, host: 127.0.0.1, http: 8102, peer: 9102, rack: r2, datacenter: dc1 }
  - { id: n3, host: 127.0.0.1, http: 8103, peer: 9103, rack: r3, datacenter: dc1 }
  - { id: n4, host: 127.0.0.1, http: 8104, peer: 9104, rack: r4, datacenter: dc1 }
  - { id: n5, host: 127.0.0.1, http: 8105, peer: 9105, rack: r5, datacenter: dc1 }

# A bucket is a named set of keys. Its type decides how concurrent writes are resolved (docs/types.md):
#   register           The last write wins.
#   siblings           All concurrent values are kept until your application merges them (vector clocks).
#   counter, set, map  These are CRDTs: all concurrent changes apply.
#   row                A key has many sorted cells, and each cell is resolved by itself.
#   redis              It holds the merged keys of Redis clients, which connect to the HTTP port (docs/redis.md).
# With `writes: agreed`, each write is decided by consensus, which compare-and-set and locks need (docs/agreement.md).
# A bucket may also set replication, consistency, hedge and ttl (the time to live of its values, such as 60s).
buckets:
  users: { type: register }
  cities: { type: register }
  carts: { type: siblings }
  visits: { type: counter }
  tags: { type: set }
  profiles: { type: map }
  timelines: { type: row }
  locks: { type: register, writes: agreed }
  redis: { type: redis }

# This line makes the cluster behave as one Redis server, as locks, rate limiters and most frameworks need (docs/redis.md).
# Without it keys are merged, and live in another bucket. So choose before Redis clients write their first key.
redis: { keys: exact }

# The settings of buckets that are not declared above.
defaults: { type: register }

# You can change limits on sizes and times by their names (docs/reference/limits.md), for example:
# limits: { valueBytesMax: 4194304, requestDeadlineMs: 5000 }
