/** Secondary indexes through the client, HTTP and the commands, with a real node in this process. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { IndexesReport } from "../../src/api/reports/index-reports.js";
import type { AskClusterLog } from "../../src/cli/cluster-log/requests.js";
import { untilBuilt } from "../../src/cli/indexes/indexes.js";
import { type FindOptions, SiblingsError } from "../../src/client/client.js";
import { murmur } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { startEdge } from "../server/http/harness.js";

const BUCKETS = `buckets:
  orders: { indexes: { byCustomer: [customer.id, -at] } }
  users: { writes: agreed, indexes: { byEmail: [email] } }
  carts: { type: siblings, indexes: { byItem: [item] } }
  rooms: { type: row, indexes: { byAuthor: [author] } }
  hits: { type: counter }`;
const ODD = 'a "b"&c=+%\0\ud83d';

let node: OneNode;
const run = (...words: string[]) => murmur([...words, "--node", node.url]);
const ask = async (path: string, method = "GET") => {
  const answer = await fetch(node.url + path, { method });
  return { status: answer.status, ...((await answer.json()) as IndexesReport & { detail: string }) };
};

before(async () => {
  node = await startOneNode(BUCKETS);
  await eventually(
    () => ask("/v1/indexes"),
    ({ indexes }) => indexes.every(({ state }) => state === "built"),
  );
  const orders = [
    ["ada", "2026-11"],
    ["ada", "2026-12"],
    ["ada", "2027-01"],
    ["7", 1],
    [7, 2],
    [null, 3],
    [ODD, 4],
  ];
  for (const [number, [id, at]] of orders.entries())
    await node.db.bucket("orders").put(`o${number}`, { customer: { id }, at });
});
after(() => node.stop());

const byCustomer = () => node.db.bucket("orders").index<{ at: string | number }>("byCustomer");
const keysOf = async (options: FindOptions) => (await byCustomer().find(options)).items.map(({ key }) => key).join();

test("each option of a query selects or orders, and the pages of each() join up", async () => {
  const ada = { equal: ["ada"] };
  assert.equal(await keysOf(ada), "o2,o1,o0");
  assert.equal(await keysOf({ ...ada, reverse: true, limit: 2, hedge: "never", consistency: "ONE" }), "o0,o1");
  assert.equal(await keysOf({ ...ada, from: "2026-12", to: "2027" }), "o1");
  assert.equal(await keysOf({ ...ada, prefix: "2026" }), "o1,o0");
  assert.equal(await keysOf({ from: 0 }), "o4");
  assert.deepEqual(await Promise.all(["7", 7, null, ODD].map((id) => keysOf({ equal: [id] }))), [
    "o3",
    "o4",
    "o5",
    "o6",
  ]);
  const times = [];
  for await (const { value } of byCustomer().each({ ...ada, reverse: true, limit: 1 })) times.push(value?.at);
  assert.deepEqual(times, ["2026-11", "2026-12", "2027-01"]);
  const { next } = await byCustomer().find({ ...ada, limit: 1 });
  assert.equal(await keysOf({ ...ada, after: next }), "o1,o0");
  await assert.rejects(keysOf({ ...ada, after: next, reverse: true }), /after takes the next/);
  await assert.rejects(keysOf({ equal: ["7"], after: next }), /after takes the next/);
});

test("an item can be written back: with its version, its context and its sort key", async () => {
  const users = node.db.bucket("users");
  await users.create("ada", { email: "a@example.org" });
  const [user] = (await users.index("byEmail").find({ equal: ["a@example.org"] })).items;
  assert.equal((await users.compareAndSet("ada", { email: "b@example.org" }, { version: user?.version })).ok, true);
  assert.deepEqual((await users.index("byEmail").find({ equal: ["a@example.org"] })).items, []);
  for (const item of ["tea", "pen"]) await run("put", "carts", "ada", JSON.stringify({ item }));
  const carts = node.db.bucket("carts");
  const [cart] = (await carts.index("byItem").find({ equal: ["tea"] })).items;
  assert.deepEqual([cart?.value, cart?.values.length], [undefined, 2]);
  await assert.rejects(carts.index("byItem").find({ single: true }), SiblingsError);
  await carts.put("ada", { item: "cup" }, { context: cart?.context });
  assert.deepEqual((await carts.get("ada")).values, [{ item: "cup" }]);
  const rooms = node.db.bucket("rooms");
  await rooms.put("tea", { author: "ada" }, { sort: "m1" });
  const [cell] = (await rooms.index("byAuthor").find()).items;
  assert.equal((await run("find", "rooms", "byAuthor", "ada")).stdout, 'tea\tm1\t{"author":"ada"}\n');
  await rooms.delete("tea", { sort: cell?.sort, context: cell?.context });
  assert.equal(await rooms.countCells("tea"), 0);
});

test("a query that would find something else than was meant is refused", async () => {
  const mistakes: [options: unknown, message: RegExp][] = [
    [{ email: "ada" }, /unknown option "email".*go into equal/],
    [{ email: undefined }, /unknown option "email"/],
    [{ token: "abc" }, /unknown option "token"/],
    [{ where: { id: 1 } }, /go into equal/],
    [{ descending: true }, /it takes .* reverse/],
    [{ reverse: 1 }, /true or false/],
    ["ada", /as an object/],
    [["ada"], /as an object/],
    [{ equal: "ada" }, /takes a list/],
    [{ equal: [undefined] }, /equal\[0\] takes .* not undefined/],
    [{ equal: [Number.NaN] }, /not NaN/],
    [{ equal: [2 ** 60] }, /beyond 2\^53-1/],
    [{ from: new Date() }, /toISOString/],
    [{ from: null }, /a number or a text/],
    [{ prefix: 7 }, /prefix takes a string, not 7/],
    [{ equal: [1, 2, 3] }, /only 2 fields/],
    [{ limit: 0 }, /limit/],
  ];
  for (const [options, message] of mistakes) {
    await assert.rejects(keysOf(options as FindOptions), { name: "BadRequestError", message });
  }
  const misspelt = node.db.bucket("orders").index("byCostumer");
  await assert.rejects(misspelt.find(), { code: "no-such-index", message: /did you mean byCustomer/ });
  assert.throws(() => node.db.bucket("orders").index("../keys"), /name of an index/);
  await assert.rejects(node.db.bucket("orders").keys({ equal: ["ada"] } as object), /unknown option "equal"/);
  assert.match((await ask("/v1/buckets/orders/indexes/byCustomer?equal=ada")).detail, /a text in double quotes/);
  assert.equal((await ask("/v1/buckets/orders/indexes/byCustomer", "PUT")).status, 405);
});

test("murmur find reads its words as JSON or as texts, and says where to go on", async () => {
  const found = async (...words: string[]) =>
    (await run("find", "orders", "byCustomer", ...words)).stdout.match(/^o\d/gm);
  assert.deepEqual([await found("7"), await found('"7"')], [["o4"], ["o3"]]);
  assert.deepEqual(await found("ada", "--from", "2026-12", "--to", "2027"), ["o1"]);
  assert.deepEqual(await found("ada", "--prefix", "2026", "--reverse"), ["o0", "o1"]);
  const first = await run("find", "orders", "byCustomer", "ada", "--limit", "1", "--json");
  assert.equal(JSON.parse(first.stdout).key, "o2");
  assert.deepEqual(await found("ada", "--after", /--after (\S+)/.exec(first.stderr)?.[1] ?? ""), ["o1", "o0"]);
  assert.match((await run("find", "orders", "byCustomer", "-8")).stderr, /nothing matches; -8 was read as JSON/);
});

test("murmur index creates an index on data, counts the values without an entry, and drops it", async () => {
  await node.db.bucket("towns").put("a", { name: "Ay", height: 5 });
  await node.db.bucket("towns").put("b", { name: "By", height: 9 });
  await node.db.bucket("towns").put("c", "no JSON");
  const created = await run("index", "create", "towns", "byHeight", "-height,name");
  assert.match(created.stderr, /is created\n.*is built.*such as the key c\n/s);
  assert.deepEqual((await run("find", "towns", "byHeight")).stdout.match(/^\w/gm), ["b", "a"]);
  assert.match((await run("index", "list", "towns")).stdout, /\ntowns +byHeight +-height,name +built +2 +1\n$/);
  assert.match((await run("index", "create", "towns", "byHeight", "-height", "name", "--no-wait")).stderr, /already/);
  const refusals: [words: string, code: number, message: RegExp][] = [
    ["create towns byHeight name", 1, /has an index byHeight already/],
    ["create hits byValue value", 1, /type counter cannot have an index, because/],
    ["create towns byTag tags[0]", 2, /reaches into an array/],
    ["create towns byName name --wiat", 2, /unknown option --wiat/],
    ["drop towns byHieght", 1, /did you mean byHeight/],
    ["drop orders byCustomer", 1, /the cluster file of n1/],
  ];
  for (const [words, code, message] of refusals) {
    const refused = await run("index", ...words.split(" "));
    assert.match(refused.stderr, message);
    assert.equal(refused.code, code, words);
  }
  assert.equal((await run("index", "drop", "towns", "byHeight")).code, 0);
  assert.match((await run("find", "towns", "byHeight")).stderr, /no-such-index/);
});

test("the wait for an index goes on when a node responds that has not learned of it yet", async () => {
  const answers = [[{ name: "byN", state: "building" }], [], [{ name: "byN", state: "built" }]];
  const askNext = (async () => ({ indexes: answers.shift(), missing: [] })) as unknown as AskClusterLog;
  assert.equal((await untilBuilt(askNext, "orders", "byN")).index.state, "built");
});

test("a query is refused if the bucket has since got a type that cannot have an index", async (t) => {
  const edge = await startEdge();
  t.after(() => edge.stop());
  edge.store.featuresInEffect = new Map([
    ["rows-of-counters", { indexes: [{ name: "byA", fields: ["a"], number: 1 }] }],
  ]);
  const { status, json } = await edge.ask("GET", "/v1/buckets/rows-of-counters/indexes/byA");
  assert.equal(status, 400);
  assert.match(JSON.stringify(json), /cannot have an index.*murmur index drop rows-of-counters byA/);
});
