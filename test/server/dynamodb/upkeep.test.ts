/** The life of tables and their upkeep, on three simulated nodes. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { ClusterLogApi } from "../../../src/core/cluster-log/log-api.js";
import { IndexUpkeep } from "../../../src/core/indexes/index-upkeep.js";
import type { Layout } from "../../../src/core/ring/layout.js";
import { stagedLayout } from "../../../src/core/ring/staging.js";
import { RequestCall } from "../../../src/server/dynamodb/call.js";
import { addressOfItem } from "../../../src/server/dynamodb/items/keys.js";
import { itemOperations } from "../../../src/server/dynamodb/items/operations.js";
import { tokenOfCell } from "../../../src/server/dynamodb/items/sources.js";
import type { Input, Operation } from "../../../src/server/dynamodb/operation.js";
import { validate } from "../../../src/server/dynamodb/shapes.js";
import { BuiltIndexes } from "../../../src/server/dynamodb/tables/built-indexes.js";
import { TableCache } from "../../../src/server/dynamodb/tables/cache.js";
import { Catalog } from "../../../src/server/dynamodb/tables/catalog.js";
import { created, withTimeToLive } from "../../../src/server/dynamodb/tables/changes.js";
import type { Definition } from "../../../src/server/dynamodb/tables/definition.js";
import { Lifecycle } from "../../../src/server/dynamodb/tables/lifecycle.js";
import { isSettled, localState, unlessRefused } from "../../../src/server/dynamodb/tables/logged.js";
import { CREATE_TABLE } from "../../../src/server/dynamodb/tables/requests.js";
import { Sizes } from "../../../src/server/dynamodb/tables/sizes.js";
import { type Sample, Tally } from "../../../src/server/dynamodb/tables/tally.js";
import { Upkeep } from "../../../src/server/dynamodb/tables/upkeep.js";
import { itemBytes } from "../../../src/server/dynamodb/values/size.js";
import type { Item } from "../../../src/server/dynamodb/values/value.js";
import { Edge } from "../../../src/server/edge/edge.js";
import type { ReportSource } from "../../../src/server/edge/report-source.js";
import type { ReadableMeter } from "../../../src/server/edge/request-sampler.js";
import type { HttpExchange } from "../../../src/server/http/server/http-exchange.js";
import { decide } from "../../../src/server/layout/deciding.js";
import { SimMeter } from "../../../src/sim/meter.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { Deadline, eventually } from "../../eventually.js";
import { defined, keySchema, tableNamed, WITH_INDEX } from "./tables-harness.js";

const NOW = 1_800_000_000;
const TableName = "Orders";
/** With turns of this length it is always the turn of the first node. */
const ENDLESS_MS = Number.MAX_SAFE_INTEGER;

const definitionOf = (name: string, more = {}) => created(validate(CREATE_TABLE, tableNamed(name, more)), "here", 0);

function seatAt(cluster: SimCluster, id: string) {
  const node = cluster.member(id);
  const reports = { clusterLog: () => node.clusterLog } as ReportSource;
  const meter = new SimMeter() as unknown as ReadableMeter;
  const log = { info: () => {}, warn: () => {} };
  const edge = new Edge({
    node,
    reports,
    config: node.config,
    limits: node.config.limits,
    meter,
    log,
    wallMs: () => NOW * 1000,
    topologyVersion: () => node.ring.topologyVersion,
  });
  const [cache, operations] = [new TableCache(edge), itemOperations(edge)];
  const ask = async (name: string, input: Input) => {
    const output = await (operations[name] as Operation)(
      input,
      new RequestCall(
        { edge, request: {}, asRequester: () => ({ onWaited() {} }) } as unknown as HttpExchange,
        0,
        cache,
      ),
    );
    return typeof output === "string" || output instanceof Buffer ? JSON.parse(String(output)) : output;
  };
  return { edge, ask, tables: new Lifecycle(edge), catalog: () => Catalog.known(edge) as Catalog };
}
type Seat = ReturnType<typeof seatAt>;

/** On a busy machine the first description may come before the end of the count. */
function sizesOf({ edge }: Seat, table: Definition, sample?: Sample) {
  const sizes = new Sizes(sample);
  return eventually(() => sizes.of(edge, table), Boolean);
}

/** A test during which simulated time passes whenever it waits. */
function simulated(
  name: string,
  body: (seats: [Seat, Seat, Seat], cluster: SimCluster, context: TestContext) => Promise<void>,
): void {
  test(name, async (context) => {
    const cluster = new SimCluster({ seed: 1, nodes: 3, partitions: 2, hasLog: true, newCluster: true });
    cluster.startAll(3000);
    const ended = body(cluster.ids.map((id) => seatAt(cluster, id)) as [Seat, Seat, Seat], cluster, context);
    for (const deadline = new Deadline(); await Promise.race([ended, nextTurn(true)]); deadline.check()) cluster.run(5);
  });
}

simulated(
  "of concurrent creations of one table one succeeds, and after its deletion no node serves it",
  async (seats) => {
    const outcomes = await Promise.allSettled(seats.map(({ tables }) => tables.create(definitionOf(TableName))));
    const types = outcomes.flatMap((each) => (each.status === "rejected" ? each.reason.type : []));
    assert.deepEqual(types, ["ResourceInUseException", "ResourceInUseException"]);
    const [{ edge, tables }] = seats;
    assert.equal([...edge.config.buckets.values()].filter((each) => each.dynamodb).length, 2);
    const put = { TableName, Item: { id: { S: "a" } } };
    for (const { ask } of [...seats, ...seats]) await ask("PutItem", put);
    await tables.delete(TableName);
    for (const { ask } of seats) await assert.rejects(ask("PutItem", put), { type: "ResourceNotFoundException" });
    await tables.create(definitionOf(TableName));
    for (const { ask } of seats) assert.equal((await ask("Scan", { TableName }).catch(() => ({}))).Count, 0);
  },
);

simulated("a change whose node has died is finished by a request, or by the upkeep", async ([n1, n2, n3], cluster) => {
  await n3.tables.create(definitionOf(TableName));
  const [asked, left] = [definitionOf("Asked"), definitionOf("Left", WITH_INDEX)];
  for (const table of [asked, left]) {
    await n3.catalog().replace(table.name, (await n3.catalog().read(table.name)).version, table);
  }
  cluster.crash("n3");
  cluster.run(10_000);
  await assert.doesNotReject(n2.ask("PutItem", { TableName: "Asked", Item: { id: { S: "a" } } }));
  await new Upkeep(n1.edge).run(ENDLESS_MS);
  assert.ok(isSettled(localState(n2.edge), left));
  await n2.tables.delete("Left");
  cluster.crash("n2");
  cluster.run(10_000);
  assert.ok((await n1.ask("GetItem", { TableName: "Asked", Key: { id: { S: "a" } } })).Item, "without a majority");
});

simulated("a creation succeeds once its definition is stored, even if the cluster log fails then", async ([n1, n2]) => {
  await n1.tables.create(definitionOf("First"));
  const log = n1.edge.reports.clusterLog() as ClusterLogApi;
  log.propose = (_command, _after, _by, done) => done({ kind: "no-majority" });
  const table = definitionOf(TableName);
  await n1.tables.create(table);
  assert.ok(!isSettled(localState(n1.edge), table));
  await n2.ask("PutItem", { TableName, Item: { id: { S: "a" } } });
});

simulated("a creation that the cluster log refuses leaves no definition", async ([n1]) => {
  await n1.tables.create(definitionOf("First"));
  // The new node never starts, so the cluster keeps fewer members than a new bucket would have replicas.
  const { old } = localState(n1.edge).topology;
  const members = [...old.members, { id: "n4", rack: "n4", datacenter: "dc1", capacity: 1 }];
  const layout = stagedLayout(old, { ...old, members, placements: [{ replication: 4 }] }) as Layout;
  unlessRefused(await decide(n1.tables, () => ({ kind: "plan", layout, dead: [] })));
  await assert.rejects(n1.tables.create(definitionOf(TableName)), /cannot have tables/);
  assert.equal((await n1.catalog().read(TableName)).table, undefined);
});

simulated("a node that has read an outdated definition does not undo a later one", async ([n1, n2]) => {
  const table = definitionOf(TableName);
  await n1.tables.create(table);
  const catalog = n1.catalog();
  await catalog.replace(TableName, (await catalog.read(TableName)).version, withTimeToLive(table, "at", true));
  let revision: number | undefined;
  catalog.read = async (name) => {
    const entry = await n1.catalog().read(name);
    if (revision === undefined) await n2.tables.change(name, (each) => withTimeToLive(each, "at", false));
    revision ??= localState(n2.edge).revision;
    return entry;
  };
  await n1.tables.settle(catalog, TableName);
  assert.equal(localState(n1.edge).revision, revision);
});

simulated("a table is counted whole while one item collection outweighs its sample", async ([n1]) => {
  const keys = { KeySchema: keySchema("id", "n"), ...defined({ id: "S", n: "N", color: "S" }) };
  const table = definitionOf(TableName, { ...WITH_INDEX, ...keys });
  await n1.tables.create(table);
  const items = Array.from({ length: 150 }, (_, n) => ({
    id: { S: n < 120 ? "room189" : `room${n}` },
    n: { N: `${n}` },
    ...(n === 77 && { color: { S: "red" }, body: { S: "x".repeat(20_000) } }),
  }));
  await Promise.all(items.map((Item) => n1.ask("PutItem", { TableName, Item })));
  const sizes = await sizesOf(n1, table, { items: 10, bytes: 1000 });
  assert.deepEqual(Object.fromEntries(sizes ?? []), {
    "": { items: 150, bytes: items.reduce((sum, item) => sum + itemBytes(item), 0) },
    byColor: { items: 1, bytes: itemBytes(items[77] as Item) },
  });
});

test("the first items of a table with many partition keys tell its size", () => {
  const table = definitionOf(TableName);
  const tokenOf = (item: Item) => tokenOfCell(addressOfItem(table, item));
  const items = Array.from({ length: 2000 }, (_, n) => ({ id: { S: `${1000 + n}` } }));
  const tally = new Tally(table);
  for (const item of items.sort((a, b) => Number(tokenOf(a) - tokenOf(b))))
    if (!tally.isEnough({ items: 100, bytes: 1e6 })) tally.add(item);
  assert.equal(tally.scaledBy(1).get("")?.items, 100);
  const { items: count = 0, bytes = 0 } = tally.estimate()?.get("") ?? {};
  assert.ok(count > 1500 && count < 2500 && Math.round(bytes / count) === 6, `${count} items, ${bytes} bytes`);
});

simulated("an index counts as built while it answers, and from then on", async ([n1, , n3], cluster, context) => {
  const table = definitionOf(TableName, WITH_INDEX);
  await n1.tables.create(table);
  cluster.run(3000);
  const name = table.indexes[0]?.storedName;
  // This is what the survey reports as long as any node builds.
  const survey = { indexes: async () => ({ indexes: [{ name, state: "building" }], missing: [] }) as never };
  const building = new Set(["n3"]);
  context.mock.method(IndexUpkeep.prototype, "isBuilt", function (this: { deps: { ring: { self: string } } }) {
    return !building.has(this.deps.ring.self);
  });
  const built = new BuiltIndexes(survey);
  assert.deepEqual(await built.unbuiltOf(n3.edge, table), []);
  building.add("n2");
  assert.deepEqual(await new BuiltIndexes(survey).unbuiltOf(n1.edge, table), [name]);
  assert.deepEqual(await built.unbuiltOf(n3.edge, table), []);
});

simulated(
  "time to live deletes the items that are due, unless they are renewed meanwhile",
  async ([n1, n2], cluster) => {
    const table = definitionOf(TableName, WITH_INDEX);
    await n2.tables.create(table);
    const put = (id: string, time: object) =>
      n2.ask("PutItem", { TableName, Item: { id: { S: id }, "ends.at": time } });
    const ids = async () =>
      (await n2.ask("Scan", { TableName })).Items.map(({ id }: { id: { S: string } }) => id.S).sort();
    const past = { N: String(NOW - 1.5) };
    const future = { N: String(NOW + 1) };
    const kept = { ancient: { N: String(NOW - 6 * 365 * 86_400) }, future, renewed: past, text: { S: past.N } };
    for (const [id, time] of Object.entries(kept)) await put(id, time);
    await Promise.all(Array.from({ length: 105 }, (_, index) => put(`due${index}`, past)));
    const sizes = await sizesOf(n2, table);
    assert.deepEqual([sizes?.get("")?.items, sizes?.get("byColor")?.items], [109, 0]);
    await n2.tables.change(TableName, (each) => withTimeToLive(each, "ends.at", true));
    cluster.run(3000);
    const { node } = n1.edge;
    const batch = node.batch.bind(node);
    node.batch = async (request, done) => {
      if (request.writes.some(({ key }) => Buffer.from(key).toString() === "renewed")) await put("renewed", future);
      batch(request, done);
    };
    const upkeep = new Upkeep(n1.edge);
    await upkeep.run(ENDLESS_MS);
    assert.deepEqual(await ids(), Object.keys(kept));
    await put("future", past);
    await n2.tables.change(TableName, (each) => withTimeToLive(each, "ends.at", false));
    await upkeep.run(ENDLESS_MS);
    assert.deepEqual(await ids(), Object.keys(kept));
  },
);
