// ShareDB's own tests of database and PubSub adapters. Those of queries run only for adapters that have them.
require("sharedb/test/setup");
const { MurmurClient } = require("murmurdb/client");
const { MurmurPubSub, MurmurShareDB } = require("murmurdb/sharedb");
const { startCluster } = require("murmurdb/testing");

let cluster;
let client;
let count = 0;
const newDb = () => new MurmurShareDB({ client, prefix: `${count++}` });

before(async () => {
  const buckets = { heads: { type: "register", writes: "agreed" }, ops: { type: "row" } };
  cluster = await startCluster({ buckets, durability: "os" });
  client = new MurmurClient({ nodes: cluster.urls });
});
after(() => cluster.stop());

require("sharedb/test/db")({ create: (done) => done(null, newDb()) });
require("sharedb/test/pubsub")((done) => done(null, new MurmurPubSub({ db: newDb() })));
