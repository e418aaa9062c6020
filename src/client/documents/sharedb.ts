/**
 * The adapters for ShareDB: `murmurdb/sharedb`.
 *
 *     const db = new MurmurShareDB({ client })
 *     const backend = new ShareDB({ db, pubsub: new MurmurPubSub({ db }) })
 */
export { MurmurShareDB, type MurmurShareDBOptions } from "./sharedb-db.js";
export { MurmurPubSub, type MurmurPubSubOptions } from "./sharedb-pubsub.js";
