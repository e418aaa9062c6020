/** `murmur bucket rewind` on real nodes: each type comes back, and a rewind that could do harm is refused. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { instantText, restorablePeriods } from "../../src/cli/stores/as-of.js";
import { VALUE_JSON } from "../../src/core/crdt/redis/redis-value.js";
import { ALL_RECORDS, ownKey } from "../../src/core/replica/storage-keys.js";
import { loadSqlite } from "../../src/machine/storage/sqlite-library.js";
import { eventually } from "../eventually.js";
import { startCluster } from "../patient-cluster.js";
import { MAIN_FILE, ProcessCluster } from "../process-cluster.js";
import { type Ran, murmur as run, start, temporaryFolder } from "./harness.js";

const HOUR_MS = 3_600_000;
const inHours = (hours: number) => new Date(HOUR_MS * (Math.floor(Date.now() / HOUR_MS) + hours)).toISOString();
const text = (value: string, expiresAt?: string) => ({ contentType: "text/plain", value, expiresAt });
const hash = (name: string) => ({
  contentType: VALUE_JSON,
  value64: btoa(`{"type":"hash","entries":[["${name}","1"]]}`),
});
const add = (what: unknown) => ({ op: { add: what } });

/** For each bucket its settings, the good content of a key, and the writes that damage it. */
const BUCKETS: Record<string, readonly [string, object[], object[]]> = {
  users: ["ttl: 90d, feed: true", [text("good")], [text("bad")]],
  sessions: ["type: register", [text("same", inHours(24))], [text("same", inHours(48))]],
  accounts: ["writes: agreed", [text("good", inHours(24))], [text("bad")]],
  carts: ["type: siblings", [text("book"), text("pen", inHours(24)), text("ink")], [text("bad")]],
  visits: ["type: counter", [add(0)], [add(7)]],
  extremes: ["type: counter", [add(2 ** 53 - 1)], [add(1 - 2 ** 53), add(-5)]],
  tags: ["type: set", [add(["a", "ä😀"])], [{ op: { add: ["bad"], remove: ["a"] } }]],
  profiles: [
    "type: map",
    [
      {
        op: {
          set: { a: 1, b: 2 },
          counters: { n: 3 },
          sets: { t: { add: ["x"] } },
          maps: { m: { counters: { n: 1 } }, other: { set: { y: 1 } } },
        },
      },
    ],
    [
      { op: { remove: ["b", "t"] } },
      {
        op: {
          set: { a: 9, t: 9 },
          counters: { b: 1, n: 1 },
          maps: { m: { set: { z: 1 }, counters: { n: 4 } }, other: { set: { z: 1 } } },
        },
      },
    ],
  ],
  timelines: ["type: row", [text("good")], [text("bad")]],
  scores: ["type: row, cells: counter", [add(5)], [add(-9)]],
  seats: ["type: row, writes: agreed", [text("good")], [text("bad")]],
  cache: ["type: redis", [{ ...hash("good"), expiresAt: inHours(24) }], [hash("bad")]],
};

let cluster: ProcessCluster;
before(async () => {
  const buckets = Object.entries(BUCKETS).map(([name, [settings]]) => `  ${name}: { ${settings} }`);
  const limits = "limits: { listKeysMax: 5, rangeItemsMax: 2 }";
  cluster = await ProcessCluster.create({
    nodes: 2,
    partitions: 8,
    lines: ["durability: os", limits, "buckets:", "  single: { replication: 1 }", "  pages: { type: map }", ...buckets],
  });
  await cluster.startAll();
});
after(() => cluster.close());

test("each type is put back, in place and into a new bucket, and the printed command undoes that", async () => {
  for (const [bucket, [, good]] of Object.entries(BUCKETS)) await write(bucket, 0, 12, good);
  const [folder, at] = await backUp("types");
  const states = new Map<string, readonly string[][]>();
  for (const [bucket, [, good, bad]] of Object.entries(BUCKETS)) {
    const original = await exported(bucket);
    await murmur(`bucket clear ${bucket} --yes`);
    await write(bucket, 3, 14, good);
    await write(bucket, 8, 12, bad);
    states.set(bucket, [original, await exported(bucket)]);
  }
  await backUp("types");

  for (const [bucket, [original, damaged]] of states) {
    const rewind = `bucket rewind ${bucket} --from-backup ${folder} --at ${at} --yes --json`;
    await murmur(`${rewind} --into ${bucket}-old`);
    assert.deepEqual(await exported(`${bucket}-old`), original);

    const { undo, ...report } = JSON.parse((await murmur(rewind)).stdout);
    assert.deepEqual(await exported(bucket), original);
    assert.deepEqual([report.create, report.delete, report.update + report.equal], [3, 2, 9], bucket);
    // A busy machine may move an expiry.
    if (!original?.join().includes("expiresAt")) assert.equal(report.update, 4, bucket);

    await murmur(`${undo.replace("murmur ", "")} --yes`);
    assert.deepEqual(await exported(bucket), damaged);
  }
});

test("a map that has no space for its corrections keeps its counters", async () => {
  const url = `${cluster.url("n1")}/v1/buckets/pages/keys/views`;
  // The map is at three quarters of `stateBytesMax`, and a counter that is removed keeps its space.
  const names = Array.from({ length: 3000 }, (_, index) => `${index}`.padEnd(1000, "x"));
  const incrementAll = async () => {
    for (let from = 0; from < names.length; from += 500) {
      const counters = Object.fromEntries(names.slice(from, from + 500).map((name) => [name, 1]));
      const body = JSON.stringify({ counters });
      const response = await fetch(`${url}?w=ALL`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body,
      });
      assert.equal(response.status, 200, await response.text());
    }
  };
  await incrementAll();
  const [folder] = await backUp("pages");
  await incrementAll();

  await refused(`bucket rewind pages --from-backup ${folder} --no-undo --yes`, /views: .*stateBytesMax/);
  const { value } = (await (await fetch(`${url}?r=ALL`)).json()) as { value: Record<string, number> };
  assert.equal(names.filter((name) => value[name] === 1 || value[name] === 2).length, names.length);
});

test("the different times of the undo's backups, which are not named, get no warning", async () => {
  await write("hosts", 0, 2, [text("good")]);
  const [folder, at] = await backUp("hosts");
  await write("hosts", 0, 2, [text("bad")]);
  for (const node of ["n1", "n2"]) await murmur(`backup ${folder} ${node}`);

  const { stderr } = await murmur(`bucket rewind hosts --from-backup ${folder} --at ${at} --yes`);
  assert.match(stderr, /to undo the rewind/);
  assert.doesNotMatch(stderr, /between these times/);
});

test("nothing is written without a way back and a yes, and then only what differs within the prefix", async () => {
  await write("notes", 0, 12, [text("good")]);
  const [folder] = await backUp("guards");
  await write("notes", 2, 11, [text("bad\u001b")]);
  await write("notes", 19, 21, [text("new")]);
  const damaged = await exported("notes");
  const contextOfEqual = async () => JSON.parse((await murmur("get notes k11 --json")).stdout).context;
  const context = await contextOfEqual();
  const rewind = `bucket rewind notes --from-backup ${folder} --prefix k1`;

  const { stdout, stderr } = await murmur(`${rewind} --dry-run`);
  assert.deepEqual(stdout.trim().split("\n").sort(), ["delete k19: new -> (none)", 'update k10: "bad\\u001b" -> good']);
  assert.match(stderr, /notes: 0 to create, 1 to update, 1 to delete, 2 equal/);
  const refusal = await refused(`${rewind} --yes`, /no fresh backup/);
  const [backup = "", again = ""] = refusal.match(/(?<=^murmur ).*/gm) ?? [];
  assert.match(backup, / --together$/, "other buckets may have transactions");
  await murmur(backup);
  await refused(again, /nothing was changed/, "n\n");
  await refused(again, /give --yes/);
  assert.deepEqual(await exported("notes"), damaged);

  await murmur(again, "y\n");
  const expected = damaged.map((line) => (line.includes("k10") ? line.replace("bad\\u001b", "good") : line));
  assert.deepEqual(
    await exported("notes"),
    expected.filter((line) => !line.includes("k19")),
  );
  assert.equal(await contextOfEqual(), context);
  assert.match((await murmur(again)).stderr, /3 equal\nnothing was changed/);
});

test("the dry run shows the member of a document that differs, also as JSON", async () => {
  const order = {
    id: "7f9c24e8-3b12-4fef-91e0-8c1d2a6b5e43",
    customer: "ada@example.com",
    status: "paid",
    total: 4711,
  };
  await write("documents", 0, 1, [{ contentType: "application/json", value: order }]);
  const [folder] = await backUp("documents");
  await write("documents", 0, 1, [{ contentType: "application/json", value: { ...order, total: 0 } }]);

  const rewind = `bucket rewind documents --from-backup ${folder} --dry-run`;
  assert.equal((await murmur(rewind)).stdout, "update k0: total: 0 -> 4711\n");
  const [line = ""] = (await murmur(`${rewind} --json`)).stdout.split("\n");
  const differences = [{ path: ["total"], present: "0", past: "4711" }];
  assert.deepEqual(JSON.parse(line), { change: "update", bucket: "documents", key: "k0", differences });
});

test("a bucket that somebody writes after the comparison is not called rewound", async () => {
  await write("busy", 0, 2, [text("good")]);
  const [folder] = await backUp("busy");
  await write("busy", 0, 1, [text("bad")]);

  const words = ["bucket", "rewind", "busy", "--from-backup", folder, "--no-undo"];
  const { process: child, ended } = start(words, { MURMUR_CONFIG: cluster.file });
  let asked = "";
  child.stderr?.on("data", (chunk) => (asked += chunk));
  await eventually(() => asked.includes("[y/N]"));
  await write("busy", 2, 3, [text("late")]);
  child.stdin?.end("y\n");
  const { code, stderr } = await ended;
  assert.match(stderr, /k2: it was written during the rewind.*except for 1 record/s);
  assert.equal(code, 1);
});

test("an undo that cannot be read is not promised", async () => {
  await write("single", 0, 12, [text("good")]);
  const [folder, at] = await backUp("unreadable");
  await write("single", 0, 12, [text("bad")]);
  const damaged = await exported("single");
  const [, later] = await backUp("unreadable");
  rmSync(join(folder, later, "n2.db"));

  const rewind = `bucket rewind single --from-backup ${folder} --at ${at} --yes`;
  for (const force of ["", " --force"]) await refused(rewind + force, /the undo would fail.*does not cover/);
  assert.deepEqual(await exported("single"), damaged);
});

test("of a backup from before the cluster log, the command says that it has no id", async () => {
  await write("ancient", 0, 1, [text("good")]);
  const [folder, at] = await backUp("ancient");
  const rewind = `bucket rewind ancient --from-backup ${folder} --dry-run`;
  assert.doesNotMatch((await murmur(rewind)).stderr, /cluster id/);
  for (const node of ["n1", "n2"]) {
    const file = new (loadSqlite())(join(folder, at, `${node}.db`));
    file.prepare("DELETE FROM rows WHERE key = ?").run(ownKey("cluster-state"));
    file.close();
  }
  assert.match((await murmur(rewind)).stderr, /too old to have a cluster id/);
});

test("records that only a stale backup has are refused before any change, unless they are allowed", async () => {
  await write("doubted", 0, 3, [text("old")]);
  const [folder, at] = await backUp("stale");
  await write("doubted", 0, 3, [text("new")]);

  // Only the store of n2 has the records, and it was a copy. That of n1 was damaged, so it cannot decide.
  const file = new (loadSqlite())(join(folder, at, "n1.db"));
  const deletion = file.prepare("DELETE FROM rows WHERE instr(key, ?) > 0 AND key >= ? AND key < ?");
  deletion.run(Buffer.from("doubted"), ALL_RECORDS.from, ALL_RECORDS.to);
  file.close();
  const manifest = JSON.parse(readFileSync(join(folder, at, "backup.json"), "utf8"));
  manifest.nodes.n1.damaged = 1;
  manifest.nodes.n2.incarnation.isCopy = true;
  // So the records are old enough for their tombstones to be collected.
  manifest.file.carrierAgeMaxMs = 0;
  writeFileSync(join(folder, at, "backup.json"), JSON.stringify(manifest));

  const rewind = `bucket rewind doubted --from-backup ${folder} --yes --no-undo`;
  const countOf = async (value: string) => (await exported("doubted")).filter((line) => line.includes(value)).length;
  await refused(rewind, /may have been deleted .*\(n2\).*\nnothing was changed: .*--allow-inconsistent/);
  assert.equal(await countOf("new"), 3);
  assert.match((await murmur(`${rewind} --allow-inconsistent`)).stderr, /warning: doubted has 3 records that may/);
  assert.equal(await countOf("old"), 3);
});

test("a wrong name, type, prefix or backup is refused", async () => {
  await write("plain", 0, 3, [text("good")]);
  const [folder, at] = await backUp("refusals");
  await write("later", 0, 3, [text("new")]);
  const from = `--from-backup ${folder} --yes`;
  await refused(`bucket rewind later ${from} --no-undo`, /the backup has no bucket later/);
  await refused(`bucket rewind plain ${from} --into later`, /no fresh backup/);
  await refused(`bucket rewind plain ${from} --into tags`, /tags has the type set, but the backup has register/);
  await refused(`bucket rewind plain ${from} --prefix=`, /--prefix is empty/);

  const manifest = join(folder, at, "backup.json");
  writeFileSync(manifest, JSON.stringify({ ...JSON.parse(readFileSync(manifest, "utf8")), cluster: "staging" }));
  await refused(`bucket rewind plain ${from}`, /the backup is of the cluster staging, not test/);
  rmSync(join(folder, at, "n2.db"));
  await refused(`bucket rewind single ${from} --no-undo`, /the backup does not cover \d of 8 partitions/);
  assert.equal((await exported("later")).filter((line) => line.includes("new")).length, 3);
});

test("a dropped bucket comes back with its settings, also if it is too large to keep in memory", async () => {
  await murmur("bucket create orders --replication 1 --ttl 30d --feed --client-stamps --hedge-budget 3");
  await murmur("bucket set orders --read ALL");
  await murmur("index create orders byTag tag,-at --no-wait");
  await write("orders", 0, 2, [{ contentType: "application/json", value: { tag: "red", at: 1 } }]);
  await write("orders", 2, 19, [text("x".repeat(1_000_000))]);
  const state = async () => [await exported("orders"), (await murmur("bucket list orders")).stdout];
  const original = await state();
  const [folder] = await backUp("drop");
  await murmur("bucket drop orders --yes");

  const rewind = `bucket rewind orders --from-backup ${folder}`;
  assert.match((await murmur(`${rewind} --dry-run`)).stderr, /does not exist.*19 to create/s);
  await refused("get orders k0", /was dropped/);
  await murmur(`${rewind} --yes`);
  assert.deepEqual(await state(), original);
  await murmur("index create orders byTag tag,-at");
  assert.match((await murmur("find orders byTag red")).stdout, /k1/);
});

test("a record that the cluster refuses is named, the others are rewound, and no undo promises it", async () => {
  await murmur("bucket create redis --type redis");
  const [, empty] = await backUp("large");
  const socket = connect(Number(new URL(cluster.url("n1")).port), "127.0.0.1");
  for (const [key, field] of [
    ["large", "a"],
    ["large", "b"],
    ["small", "a"],
  ]) {
    const words = ["HSET", key, field, "x".repeat(600_000)];
    socket.write(`*4\r\n${words.map((word) => `$${word?.length}\r\n${word}\r\n`).join("")}`);
    assert.equal(String(await once(socket, "data")), ":1\r\n");
  }
  socket.destroy();
  const [folder] = await backUp("large");
  await refused(`bucket rewind redis --from-backup ${folder} --at ${empty} --yes`, /the undo could not write large/);
  await murmur("bucket clear redis --yes");

  await refused(`bucket rewind redis --from-backup ${folder} --yes`, /large: too-large.*except for 1 record/s);
  assert.equal((await murmur("keys redis")).stdout, "small\n");
});

test("after Ctrl-C among the writes, the printed command ends the rewind, and corrects no counter twice", async (context) => {
  const stock = await startCluster({ nodes: 1, buckets: { stock: { type: "counter" } } });
  context.after(() => stock.stop());
  const enter = async (line: string, input = "") => {
    const { code, stdout, stderr } = await run(line.split(" "), input, { MURMUR_CONFIG: stock.file });
    assert.equal(code, 0, stderr);
    return stdout;
  };
  const counters = 5000;
  const addToAll = (amount: number) => {
    const lineOf = (_: unknown, at: number) => JSON.stringify({ bucket: "stock", key: `k${at}`, ...add(amount) });
    return enter("import - --bucket stock --add", Array.from({ length: counters }, lineOf).join("\n"));
  };
  const backups = join(temporaryFolder(), "backups");
  await addToAll(3);
  const good = await enter("export stock");
  await enter(`backup ${backups}`);
  await addToAll(7);

  const words = ["bucket", "rewind", "stock", "--from-backup", backups, "--no-undo", "--yes", "--config", stock.file];
  const child = spawn(process.execPath, [MAIN_FILE, ...words]);
  const closed = once(child, "close");
  let stderr = "";
  child.stderr.on("data", (chunk) => (stderr += chunk));
  // The rewind goes in the order of the export.
  const { key } = JSON.parse(good.slice(0, good.indexOf("\n")));
  await eventually(async () => JSON.parse(await enter(`get stock ${key}`)).value === 3);
  child.kill("SIGINT");
  assert.notEqual((await closed)[0], 0);

  const [, again] = /after an interruption: (?:npx )?murmur (.*)/.exec(stderr) ?? [];
  const { update } = JSON.parse(await enter(`${again} --yes --json`));
  assert.ok(update > 0 && update < counters, `${update} counters were left`);
  assert.equal(await enter("export stock"), good);
});

test("the walkthrough of the manual runs with a token for one bucket, and its undo works", async (context) => {
  const folder = temporaryFolder();
  const tokens = { operator: ["admin"], pricing: ["read:prices", "write:prices"] };
  const shop = await startCluster({ nodes: 1, tokens, archive: { folder: join(folder, "archive"), keep: "1d" } });
  context.after(() => shop.stop());
  const enter = async (line: string) => {
    const { code, stdout, stderr } = await run(line.split(" "), "y\n", {
      MURMUR_CONFIG: shop.file,
      MURMUR_TOKEN: shop.tokens.pricing as string,
    });
    assert.equal(code, 0, stderr);
    return stdout + stderr;
  };
  const prices = async () => (await enter("export prices")).match(/^\{.*/gm);
  for (const price of ["tea 4", "cake 6", "soup 9"]) await enter(`put prices ${price}`);
  const good = await prices();
  const writtenMs = Date.now();
  const cutMs = await eventually(
    () => restorablePeriods(undefined, { config: shop.file }).at(-1)?.toMs ?? 0,
    (toMs) => toMs > writtenMs,
  );

  const page = readFileSync(new URL("../../../docs/point-in-time.md", import.meta.url), "utf8");
  const section = (/^## Restore one bucket$.*?^##/ms.exec(page)?.[0] ?? "")
    .replaceAll("2026-12-20T14:02:07Z", instantText(cutMs + 7000))
    .replaceAll("2026-12-20T14:02:00Z", instantText(cutMs));
  let output = "";
  let damaged = good;
  for (const line of section.match(/(?<=^murmur ).*/gm) ?? []) {
    damaged = await prices();
    output += await enter(line);
  }
  const [, undo = "", undoTime = ""] = /to undo the rewind: murmur (.* (\S+))/.exec(output) ?? [];
  const shown = section.replace("2026-12-20T14:09:30Z", undoTime).match(/(?<=```text\n).*?(?=\n```)/gs) ?? [];
  assert.equal(shown.length, 2);
  for (const line of shown.join("\n").split("\n")) assert.ok(output.includes(line), `${line}\nis not in\n${output}`);
  assert.deepEqual(await prices(), good);
  await enter(undo);
  assert.deepEqual(await prices(), damaged);
});

async function murmur(line: string, input = ""): Promise<Ran> {
  const ran = await run(line.split(" "), input, { MURMUR_CONFIG: cluster.file });
  assert.equal(ran.code, 0, `${line}: ${ran.stderr}`);
  return ran;
}

async function refused(line: string, reason: RegExp, input = ""): Promise<string> {
  const { code, stderr } = await run(line.split(" "), input, { MURMUR_CONFIG: cluster.file });
  assert.match(stderr, reason);
  assert.notEqual(code, 0);
  return stderr;
}

async function backUp(name: string): Promise<[folder: string, time: string]> {
  const folder = join(cluster.folder, name);
  return [folder, JSON.parse((await murmur(`backup ${folder} --json`)).stdout).time];
}

/** Writes the contents to the keys or cells with these numbers. */
async function write(bucket: string, from: number, to: number, contents: readonly object[]): Promise<void> {
  const addressOf = (at: number) => {
    if (bucket === "cache" && at % 2 === 0) return { key64: Buffer.from([0xfe, at]).toString("base64url") };
    // UTF-8 and UTF-16 order these two characters differently.
    const sort = `${at % 2 === 0 ? "😀" : "\uff21"}${at}`;
    return BUCKETS[bucket]?.[0].includes("row") ? { key: `k${at % 3}`, sort } : { key: `k${at}` };
  };
  const addresses = Array.from({ length: to - from }, (_, index) => addressOf(from + index));
  const lines = contents.flatMap((content) =>
    addresses.map((address) => JSON.stringify({ bucket, ...address, ...content })),
  );
  await murmur(`import - --bucket ${bucket} --add`, lines.join("\n"));
}

/** The lines of an export, without the bucket, and with the expiry cut to its hour. */
async function exported(bucket: string): Promise<string[]> {
  const { stdout } = await murmur(`export ${bucket}`);
  return stdout
    .replaceAll(`"bucket":"${bucket}",`, "")
    .replace(/:\d\d:[\d.]+Z/g, "")
    .trim()
    .split("\n")
    .sort();
}
