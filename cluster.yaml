# Five nodes on this machine: `npx murmur up` starts them.
# `npx murmur config check` tells whether what you change here makes sense. Every key there is: docs/reference/configuration.md of the package.

cluster: murmur-demo          # its name; a node of another cluster is refused
replication: 3                # on how many nodes each key is kept
partitions: 1024              # pieces of the ring, a power of two up to 65536; fixed once the cluster has started
# data: ./data                # one folder per node below it; this is where it is when nothing is said
durability: group             # group: on disk before it is acknowledged; os: survives a crash, not a power loss

# How many of the 3 replicas must answer: ONE, TWO, QUORUM (a majority), ALL, or a number.
# Read and write at QUORUM, and a read always sees the latest write. Each request may choose its own.
consistency: { read: QUORUM, write: QUORUM }

# A read asks a spare replica when one takes longer than usual: longer than 95 of 100 answers, and 2 ms at least.
# Or p50 to p999, 10ms, min(p99,50ms), tied, always, never. The budget bounds the spare questions, in percent of the reads.
hedge: { after: "max(p95,2ms)", budgetPercent: 10 }

# host: where it is reached. http: for clients. peer: for the other nodes.
# rack: what fails together; the replicas of a key go to different racks.
nodes:
  - { id: n1, host: 127.0.0.1, http: 8101, peer: 9101, rack: r1, datacenter: dc1 }
  - { id: n2, host: 127.0.0.1, http: 8102, peer: 9102, rack: r2, datacenter: dc1 }
  - { id: n3, host: 127.0.0.1, http: 8103, peer: 9103, rack: r3, datacenter: dc1 }
  - { id: n4, host: 127.0.0.1, http: 8104, peer: 9104, rack: r4, datacenter: dc1 }
  - { id: n5, host: 127.0.0.1, http: 8105, peer: 9105, rack: r5, datacenter: dc1 }

# A bucket is a named set of keys. Its type says what becomes of writes that did not know of each other (docs/types.md):
# register: the last one wins. siblings: all stay until somebody decides. counter, set, map: all are in effect.
# writes: agreed: a majority of the replicas agrees on each change, as `murmur lock` needs it (docs/agreement.md).
# redis: the keys of Redis' clients, which connect to the same port as HTTP (docs/redis.md).
# A bucket may also set replication, consistency, hedge and ttl (such as 60s: values then expire).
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
# Turn it on before Redis' clients write their first key.
# redis: { keys: exact }

# For buckets that are not named above.
defaults: { type: register }

# Every limit has a name (docs/reference/limits.md) and is set by it, such as:
# limits: { valueBytesMax: 4194304, requestDeadlineMs: 5000 }
