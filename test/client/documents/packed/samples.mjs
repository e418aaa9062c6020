// Runs the samples of docs/documents.md, and the adapters for Yjs as CommonJS, which has its own copy of Yjs.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { startCluster } from "murmurdb/testing";

const buckets = {
  recent: { type: "siblings" },
  folded: { type: "row", writes: "agreed" },
  heads: { type: "register", writes: "agreed" },
  ops: { type: "row" },
};
const cluster = await startCluster({ buckets });
const probe = createServer().listen(0, "127.0.0.1");
await once(probe, "listening");
const { port } = probe.address();
await once(probe.close(), "close");

for (const name of ["yjs.mjs", "sharedb.mjs", "hocuspocus.mjs"]) {
  const code = readFileSync(name, "utf8").replaceAll("http://127.0.0.1:8101", cluster.urls[0]);
  writeFileSync(name, code.replaceAll("1234", port));
  await import(`./${name}`);
}

const { HocuspocusProvider } = await import("@hocuspocus/provider");
const provider = new HocuspocusProvider({ url: `ws://127.0.0.1:${port}`, name: "notes" });
await new Promise((resolve) => provider.on("synced", resolve));
assert.equal(provider.document.getText("text").toString(), "hello");

const require = createRequire(import.meta.url);
const client = new (require("murmurdb/client").MurmurClient)({ nodes: cluster.urls });
const extensions = [new (require("murmurdb/hocuspocus").Murmur)({ client })];
const direct = await new (require("@hocuspocus/server").Hocuspocus)({ extensions }).openDirectConnection("notes");
await direct.transact((doc) => doc.getText("text").insert(5, "!"));
const loaded = await new (require("murmurdb/yjs").YjsStore)({ client }).load("notes");
assert.equal(loaded.getText("text").toString(), "hello!");

await cluster.stop();
console.log("the samples of documents run, and so do the adapters as CommonJS");
process.exit();
