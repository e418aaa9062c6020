/**
 * `murmur import`: every valid record is stored, every invalid one is reported with its
 * line, and an interrupted import can be resumed.
 */
import assert from "node:assert/strict";
import { existsSync, readFileSync, statSync, utimesSync, writeFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { join } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import { Sender } from "../../src/cli/import/sender.js";
import { Deadline } from "../eventually.js";
import { clusterFile, FakeNode, murmur, problem, start, temporaryFolder } from "./harness.js";

const folder = temporaryFolder();
let node: FakeNode;
beforeEach(async () => {
  node = await FakeNode.start();
  node.buckets = [{ bucket: "carts", type: "siblings" }];
});
afterEach(() => node.stop());

test("NDJSON: each line is stored under its key, byte for byte; bad lines are reported and counted", async () => {
  const good = ['{"id":"ada","n":1}', '{ "id": "a/b" }', '{"id":7,"":{}}', '{"id":"ä"}'];
  const bad = ["[1]", "{oops", '{"name":"none"}', '{"id":""}', '{"id":12345678901234567890}', '{"id":"\\ud800"}'];
  const file = written("users.ndjson", `\ufeff${good[0]}\r\n${good[1]}\n\n${bad.join("\n")}\n${good[2]}\n${good[3]}`);
  const { code, stdout, stderr } = await run(file, "id", "--json");
  assert.equal(code, 1);
  const { records, failed, seconds, perSecond } = JSON.parse(stdout);
  assert.deepEqual([records, failed, typeof seconds, typeof perSecond], [4, 6, "number", "number"]);
  assert.deepEqual(stored(), { "users/ada": good[0], "users/a/b": good[1], "users/7": good[2], "users/ä": good[3] });
  assert.equal(node.keys.get("users/ada")?.contentType, "application/json");
  const { writes, w } = JSON.parse(String(node.last.body));
  assert.deepEqual([writes[0].idempotencyKey, w], [undefined, "QUORUM"]);
  const [form, ...lines] = stderr.trim().split("\n");
  assert.equal(form, `${file}: NDJSON, UTF-8`);
  assert.deepEqual(
    lines.map((line) => line.split(":")[1]),
    ["4", "5", "6", "7", "8", "9"],
  );
  assert.equal(lines[0], `${file}:4: expected a JSON object`);
  assert.equal(lines[2], `${file}:6: no text or number at id`);
  assert.equal(lines[4], `${file}:8: id is a number too large to be exact; write it as text in quotes`);
});

test("CSV: fields may have quotes, commas and line breaks; a row with too many fields is bad", async () => {
  const file = written(
    "users.csv",
    'id,name,"say ""hi"""\r\n1,"Ada, Countess",\r\n2,"two\r\nlines","a ""b"""\r\n3,x\r\n4,a"b,c\r\n5,y,z,!\r\n6,"open,',
  );
  const { code, stdout, stderr } = await run(file, "id");
  assert.equal(code, 1);
  assert.match(stdout, /^4 records, 2 failed, [\d.]+ s, [\d,]+\/s\n$/);
  assert.deepEqual(stored(), {
    "users/1": '{"id":"1","name":"Ada, Countess","say \\"hi\\"":""}',
    "users/2": '{"id":"2","name":"two\\r\\nlines","say \\"hi\\"":"a \\"b\\""}',
    "users/3": '{"id":"3","name":"x","say \\"hi\\"":""}',
    "users/4": '{"id":"4","name":"a\\"b","say \\"hi\\"":"c"}',
  });
  const form = `${file}: CSV with commas, header in line 1, UTF-8`;
  assert.equal(
    stderr,
    `${form}\n${file}:7: expected 3 fields, found 4\n${file}:8: a quote is left open\n${file}:5: too few cells in 1 row from here on; the missing cells count as empty\n`,
  );
  const unknown = await run(file, "nam");
  assert.deepEqual([unknown.code, unknown.stderr.includes('no column "nam"; did you mean name?')], [2, true]);
});

test("a.b is the field b of a, unless there is a field with the name a.b", async () => {
  const file = written("dotted.jsonl", '{"a":{"b":"inner"}}\n{"a.b":"outer","a":{"b":"inner"}}\n');
  assert.equal((await run(file, "a.b")).code, 0);
  assert.deepEqual(Object.keys(stored()), ["users/inner", "users/outer"]);
});

test("a misspelt field is corrected in the message; --resume says when there is nothing to resume", async () => {
  const file = written("misspelt.ndjson", '{"cityId":7}\n');
  const { code, stderr } = await run(file, "cityid", "--resume");
  assert.equal(code, 1);
  const begins = `no earlier run to resume (${file}.murmur-import): starting from the first record`;
  assert.equal(
    stderr,
    `${file}: NDJSON, UTF-8\n${begins}\n${file}:1: no text or number at cityid; did you mean cityId?\n`,
  );
});

test("a record is sent again when the node has a problem, and not when the record has one", async () => {
  const file = written("retry.ndjson", lines(30));
  const times = new Map<string, number>();
  node.instead = (_asked, response) => node.asked.length === 1 && problem(response, 503, "overloaded");
  node.onBatchItem = ({ key }) => {
    times.set(key, (times.get(key) ?? 0) + 1);
    if (key === "k7") return { status: 413, code: "too-large" };
    return key === "k3" && times.get(key) === 1 ? { status: 504, code: "timeout" } : undefined;
  };
  const { code, stderr } = await run(file, "id");
  assert.equal(code, 1);
  assert.match(stderr, /retry\.ndjson:7: too-large/);
  assert.equal(node.keys.size, 29);
  assert.deepEqual([times.get("k7"), times.get("k3"), times.get("k4")], [1, 2, 1]);
});

test("a batch that is refused as a whole is taken apart, until the record that is wrong stands alone", async () => {
  const file = written("whole.ndjson", lines(30));
  node.instead = ({ body }, response) => String(body).includes('"k7"') && problem(response, 400, "bad-request");
  const { code, stderr } = await run(file, "id");
  assert.deepEqual([code, node.keys.size], [1, 29]);
  assert.match(stderr, /whole\.ndjson:7: bad-request/);
});

test("a record is sent again when its response is incomplete", async () => {
  node.instead = (_asked, response) => {
    if (node.asked.length > 1) return false;
    response.writeHead(200, { "Content-Length": 100 }).write("abc", () => response.destroy());
    return true;
  };
  assert.equal((await run(written("torn.ndjson", lines(1)), "id")).code, 0);
  assert.deepEqual([node.asked.length, node.keys.size], [2, 1]);
});

test("an import that the token does not allow ends at once", async () => {
  node.onBatchItem = () => ({ status: 403, code: "forbidden" });
  const { code, stderr } = await run(written("forbidden.ndjson", lines(3)), "id");
  assert.deepEqual([code, node.asked.length, stderr.includes("murmur: forbidden")], [1, 1, true]);
});

test("when a node dies during the import, the other nodes get its records", async () => {
  const other = await FakeNode.start();
  other.buckets = [];
  const config = clusterFile(folder, [node.port, other.port]);
  let taken = 0;
  other.instead = () => {
    taken++;
    if (taken === 2) void other.stop();
    return taken >= 2;
  };
  const file = written("two.ndjson", lines(2000));
  const { code, stdout } = await murmur([
    "import",
    file,
    "--bucket",
    "users",
    "--key",
    "id",
    "--config",
    config,
    "--json",
  ]);
  assert.deepEqual([code, JSON.parse(stdout).records], [0, 2000]);
  assert.equal(node.keys.size + other.keys.size, 2000);
  assert.equal(other.keys.size, 128);
});

test("a silent node does not hold up the records that the others get", async (context) => {
  const withheld: ServerResponse[] = [];
  const silent = await FakeNode.start();
  silent.buckets = [];
  silent.instead = (_asked, response) => withheld.push(response) > 0;
  const sender = new Sender({ urls: [node.url, silent.url], expected: undefined }, "ONE", new AbortController().signal);
  context.after(() => {
    sender.close();
    return silent.stop();
  });
  let stored = 0;
  const work = async () => {
    for (const deadline = new Deadline(); stored < 40; deadline.check()) {
      assert.deepEqual(await sender.store([{ bucket: "users", key: "ada", value: "x" }]), [undefined]);
      if (++stored === 40) for (const response of withheld) response.end('{"results":[{"status":204}]}');
    }
  };
  await Promise.all([work(), work(), work(), work()]);
  assert.ok(withheld.length < 4, `${withheld.length}`);
});

test("a record is replaced by a later one with the same key, and the command says so", async () => {
  const file = written("twice.ndjson", '{"id":"a","v":1}\n{"id":"b"}\n{"id":"a","v":2}\n{"id":"c"}\n');
  const { code, stderr } = await run(file, "id");
  assert.deepEqual([code, stored()["users/a"]], [0, '{"id":"a","v":2}']);
  assert.match(stderr, /4 records under 3 keys: 1 was replaced by a later one \(a, lines 1 and 3\)/);
});

test("Ctrl-C leaves a checkpoint, and --resume continues after the records that have a result", async () => {
  const file = written("long.ndjson", `${lines(4)}{"bad"}\n${lines(10, 5)}`);
  const words = ["import", file, "--bucket", "users", "--key", "id", "--concurrency", "2", "--node", node.url];
  const first = start(words);
  node.onBatchItem = ({ key }) => {
    if (Number(key.slice(1)) <= 5) return undefined;
    if (!first.process.killed) first.process.kill("SIGINT");
    return { status: 503, code: "overloaded" };
  };
  const stopped = await first.ended;
  assert.equal(stopped.code, 1);
  assert.match(stopped.stdout, /^5 records, 1 failed/);
  assert.match(
    stopped.stderr,
    /go on with the same command and --resume \(checkpoint: .*long\.ndjson\.murmur-import\)/,
  );
  const checkpoint = JSON.parse(readFileSync(`${file}.murmur-import`, "utf8"));
  assert.deepEqual([checkpoint.place.line, checkpoint.records, checkpoint.failed], [7, 5, 1]);

  node.onBatchItem = () => undefined;
  const other = await murmur(["import", file, "--bucket", "other", "--key", "id", "--resume", "--node", node.url]);
  assert.deepEqual([other.code, other.stderr.includes("it is for another bucket")], [2, true]);
  const reshaped = await murmur([...words, "--resume", "--value", "id"]);
  assert.deepEqual([reshaped.code, reshaped.stderr.includes("--pad-sort, --value")], [2, true]);
  const keys: string[] = [];
  node.onBatchItem = ({ key }) => {
    keys.push(key);
    return undefined;
  };
  const resumed = await murmur([...words, "--resume", "--json"]);
  assert.equal(resumed.code, 1);
  assert.deepEqual(JSON.parse(resumed.stdout).records, 14);
  assert.deepEqual(keys.sort(), ["k10", "k11", "k12", "k13", "k14", "k6", "k7", "k8", "k9"]);
  assert.equal(existsSync(`${file}.murmur-import`), false);
});

test("a write that would count twice has an idempotency key, the same with the same sum when the import is resumed", async () => {
  node.buckets = [{ bucket: "visits", type: "counter" }];
  const rows = Array.from({ length: 12 }, (_, index) => `p${index % 3},${index}\n`).join("");
  const file = written("visits.csv", `page,count\n${rows}`);
  const words = ["import", file, "--bucket", "visits", "--key", "page", "--concurrency", "4", "--node", node.url];
  const sums = new Map<string, Set<string>>();
  let checkpointed: string | undefined;
  let isResponding = false;
  const first = start(words);
  node.onBatchItem = ({ idempotencyKey = "", key, op }) => {
    checkpointed ??= readFileSync(`${file}.murmur-import`, "utf8");
    const known = sums.get(idempotencyKey) ?? new Set();
    sums.set(idempotencyKey, known.add(`${key} ${JSON.stringify(op)}`));
    if (isResponding || sums.size <= 3) return undefined;
    if (!first.process.killed) first.process.kill("SIGINT");
    return { status: 504, code: "timeout" };
  };
  assert.equal((await first.ended).code, 1);
  isResponding = true;
  // With another concurrency the batches must stay the same, or a sum would come again under another name.
  const resumed = await murmur([...words, "--resume", "--json", "--concurrency", "6"]);
  assert.deepEqual([resumed.code, JSON.parse(resumed.stdout).records], [0, 12]);
  assert.equal(JSON.parse(checkpointed as string).records, 0);
  // The sums of the records 1 to 4, 5 to 8 and 9 to 12, each of which has three pages.
  assert.deepEqual(
    Array.from(sums.values(), (each) => [...each]),
    [
      ['p0 {"add":3}'],
      ['p1 {"add":1}'],
      ['p2 {"add":2}'],
      ['p1 {"add":11}'],
      ['p2 {"add":5}'],
      ['p0 {"add":6}'],
      ['p2 {"add":19}'],
      ['p0 {"add":9}'],
      ['p1 {"add":10}'],
    ],
  );
});

test("a checkpoint of a file that has changed since is refused", async () => {
  const file = written("changed.ndjson", lines(3));
  const state = written(
    "changed.state",
    JSON.stringify({ bucket: "users", keyField: "id", fileBytes: 36, fileChangedMs: 1 }),
  );
  utimesSync(file, 5, 5);
  const { code, stderr } = await run(file, "id", "--resume", "--state", state);
  assert.equal(code, 2);
  assert.match(
    stderr,
    /changed\.state is not a checkpoint of this import \(the file has changed since then\); to start again, delete it/,
  );
});

test("a checkpoint replaces no other file", async () => {
  const file = written("own.ndjson", lines(3));
  const precious = written("precious.txt", "precious");
  for (const state of [precious, file]) {
    const { code, stderr } = await run(file, "id", "--state", state);
    assert.deepEqual([code, existsSync(state)], [2, true]);
    assert.match(stderr, /exists and is not a checkpoint; choose another file/);
  }
});

test("a checkpoint of another cluster is refused", async () => {
  const file = written("moved.ndjson", lines(3));
  utimesSync(file, 5, 5);
  const fileBytes = statSync(file).size;
  const fileChangedMs = 5000;
  const identity = { cluster: "elsewhere", bucket: "users", keyField: "id", fileBytes, fileChangedMs };
  const place = { line: 2, bytes: 1 };
  const state = written("moved.state", JSON.stringify({ ...identity, place, records: 1, failed: 0, name: "x" }));
  const { code, stderr } = await run(file, "id", "--resume", "--state", state);
  assert.equal(code, 2);
  assert.match(stderr, /not a checkpoint of this import \(it belongs to another cluster\)/);
});

test("an import in which no record can be stored ends soon", async () => {
  node.instead = (_asked, response) => problem(response, 400, "bad-request");
  const futile = await run(written("futile.ndjson", lines(5000)), "id");
  assert.equal(futile.code, 1);
  assert.match(futile.stderr, /further failures are counted, not shown; --rejected FILE keeps them\n/);
  assert.match(futile.stderr, /the first 100 records all failed\n$/);
  assert.ok(node.asked.length < 1000);
  assert.equal(existsSync(join(folder, "futile.ndjson.murmur-import")), false);
  const { url } = node;
  await node.stop();
  const file = written("nowhere.ndjson", lines(3));
  const nowhere = await murmur(["import", file, "--bucket", "users", "--key", "id", "--node", url]);
  assert.deepEqual([nowhere.code, nowhere.stderr.includes(`no node answers: ${url}`)], [5, true]);
  node = await FakeNode.start();
});

function written(name: string, text: string): string {
  const file = join(folder, name);
  writeFileSync(file, text);
  return file;
}

/** `{"id":"k1"}` and so on. */
function lines(count: number, from = 1): string {
  return Array.from({ length: count }, (_, index) => `{"id":"k${from + index}"}\n`).join("");
}

function run(file: string, key: string, ...more: string[]) {
  return murmur(["import", file, "--bucket", "users", "--key", key, "--node", node.url, ...more]);
}

function stored(): Record<string, string> {
  return Object.fromEntries([...node.keys].map(([id, { value }]) => [id, value.toString("utf8")]));
}
