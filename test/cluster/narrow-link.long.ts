/**
 * The client's everyday calls and the bulk commands, with their defaults, over a link of 16 Mbit/s with a round trip of
 * 80 ms. An application beside the node keeps it busy. The tests build on each other.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Cluster } from "../../src/cli/connection/cluster.js";
import { MurmurClient } from "../../src/client/client.js";
import { murmur } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { PATIENCE_MS } from "../patience.js";
import { ProcessCluster } from "../process-cluster.js";
import { type Weather, Wire } from "./torture/proxy.js";

/** A thousand of these documents need more than the client's default timeout to cross the link. */
const DOCUMENTS = 1000;
const TEXT = "x".repeat(4000);
const SMALL_VALUES = 5000;
const BUCKETS = {
  docs: { feed: true, indexes: { byShelf: ["shelf"] } },
  stock: { writes: "agreed" },
  visits: { type: "counter" },
  tags: { type: "set" },
  profiles: { type: "map" },
  lines: { type: "row" },
};

const direction = (): Weather => ({ isCut: false, delayMs: 40, bytesPerSecond: 2_000_000, line: { freeAtMs: 0 } });
const keysUpTo = (count: number) => Array.from({ length: count }, (_, index) => `k${index}`);
const linesIn = (text: string) => text.split("\n").length - 1;

let cluster: ProcessCluster;
let wire: Wire;
let farUrl: string;
let near: MurmurClient;
let far: MurmurClient;
let traffic: NodeJS.Timeout;

before(async () => {
  const lines = ["durability: os", `buckets: ${JSON.stringify(BUCKETS)}`];
  cluster = await ProcessCluster.create({ nodes: 1, partitions: 8, lines });
  await cluster.startAll();
  wire = new Wire(Number(new URL(cluster.url("n1")).port), direction(), direction());
  farUrl = `http://127.0.0.1:${await wire.listen()}`;
  near = new MurmurClient({ nodes: [cluster.url("n1")], timeoutMs: PATIENCE_MS });
  far = new MurmurClient({ nodes: [farUrl], onlyGivenNodes: true });
  const users = near.bucket("users");
  traffic = setInterval(() => users.get("ada").catch(() => {}), 500);
});

after(async () => {
  clearInterval(traffic);
  await Promise.all([near.close(), far.close()]);
  await wire.close();
  await cluster.close();
});

async function run(line: string, place = ["--node", farUrl]): Promise<string> {
  const { code, stdout, stderr } = await murmur([...line.split(" "), ...place]);
  assert.equal(code, 0, `${line}: ${stderr}`);
  return stdout;
}

async function countOf(items: AsyncIterable<unknown>): Promise<number> {
  let count = 0;
  for await (const _ of items) count++;
  return count;
}

test("import and export carry all documents", async () => {
  const file = join(cluster.folder, "records.jsonl");
  const load = (bucket: string, records: readonly object[]) => {
    writeFileSync(file, records.map((record) => `${JSON.stringify(record)}\n`).join(""));
    return run(`import ${file} --bucket ${bucket} --key id`);
  };
  await load(
    "docs",
    keysUpTo(DOCUMENTS).map((id, index) => ({ id, shelf: index % 5, text: TEXT })),
  );
  await load(
    "small",
    keysUpTo(SMALL_VALUES).map((id) => ({ id })),
  );
  assert.equal(linesIn(await run("export docs")), DOCUMENTS);
  assert.equal(linesIn(await run("keys docs")), DOCUMENTS);
});

test("the client's walks yield everything", async () => {
  const docs = far.bucket("docs");
  assert.equal(await countOf(docs.entries()), DOCUMENTS);
  assert.equal(await countOf(docs.eachKey()), DOCUMENTS);
  assert.equal(await countOf(docs.index("byShelf").each({ equal: [0] })), DOCUMENTS / 5);
  assert.equal((await docs.getMany(keysUpTo(100))).filter(({ found }) => found).length, 100);

  const mirror = new Set<string | undefined>();
  for await (const change of docs.changes({ after: "start" }))
    if (change.kind === "put" && mirror.add(change.key).size === DOCUMENTS / 4) break;

  const writes = keysUpTo(120).map((sort) => ({ bucket: "lines", key: "order", sort, value: TEXT }));
  await far.batch({ writes }, { partial: false });
  const lines = far.bucket("lines");
  assert.equal(await countOf(lines.eachCell("order")), writes.length);
  assert.equal(await lines.countCells("order"), writes.length);
  assert.deepEqual(await lines.deleteAllCells("order"), { deleted: writes.length });
});

test("the client's calls for single keys work", async () => {
  const users = far.bucket("users");
  const photo = TEXT.repeat(200);
  await users.put("eve", photo);
  assert.equal((await users.get("eve")).value, photo);
  await users.delete("eve");
  assert.equal(await users.exists("eve"), false);
  const inSession = far.session().bucket("users");
  await inSession.put("bob", 1);
  assert.equal((await inSession.get("bob")).value, 1);

  assert.equal((await far.bucket("visits").add("home", 2)).value, 2);
  assert.deepEqual((await far.bucket("tags").addTo("post", "news")).value, ["news"]);
  assert.deepEqual((await far.bucket("profiles").editMap("ada", { set: { age: 36 } })).value, { age: 36 });

  const stock = far.bucket<number>("stock");
  assert.equal(await stock.create("tea", 1), true);
  await Promise.all([1, 2].map((more) => stock.update("tea", (count = 0) => count + more)));
  await far.transaction(async (tx) => tx.put("stock", "cake", (await tx.get("stock", "tea")).value));
  assert.equal((await stock.get("cake")).value, 4);
  const lock = await stock.lock("leader", { ttl: "10s" });
  await lock.renew();
  await lock.release();

  let messages = 0;
  await far.subscribe("news", () => void messages++);
  await far.publish("news", "hello");
  await eventually(() => messages === 1);
});

test("yielding costs an export and a rewind few further round trips", async (context) => {
  const backups = join(cluster.folder, "backups");
  await run(`backup ${backups}`, ["--config", cluster.file]);
  const asked = context.mock.method(Cluster.prototype, "ask").mock;
  const requestsOf = async (line: string) => {
    asked.resetCalls();
    await run(line);
    return asked.callCount();
  };
  for (const line of ["export small", `bucket rewind small --from-backup ${backups} --dry-run`]) {
    const [normal, yielding] = [await requestsOf(`${line} --priority normal`), await requestsOf(line)];
    context.diagnostic(`${yielding} requests in the background, and ${normal} with normal priority`);
    assert.ok(normal > 0 && yielding <= 2.5 * normal, line);
  }
});

test("a rewind brings back what a clear has deleted", async () => {
  await run("bucket clear docs --yes");
  assert.equal(await countOf(near.bucket("docs").eachKey()), 0);
  await run(`bucket rewind docs --from-backup ${join(cluster.folder, "backups")} --yes --no-undo`);
  assert.equal(await countOf(near.bucket("docs").eachKey()), DOCUMENTS);
});
