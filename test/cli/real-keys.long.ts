/** Commands about keys on a real cluster: the digits of numbers, the copies of all types, hints, and `murmur lock`. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Readable } from "node:stream";
import { after, before, test } from "node:test";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES } from "../patience.js";
import { startCluster } from "../patient-cluster.js";
import { murmur, start, temporaryFolder } from "./harness.js";

let cluster: Awaited<ReturnType<typeof startCluster>>;
before(async () => {
  cluster = await startCluster(
    {
      limits: { clockSkewMsMax: 2000 },
      buckets: {
        carts: { type: "siblings" },
        visits: { type: "counter" },
        tags: { type: "set" },
        profiles: { type: "map" },
        timelines: { type: "row" },
        locks: { type: "register", writes: "agreed" },
      },
    },
    DETECTS_FAILURES,
  );
});
after(() => cluster.stop());

const run = (line: string, input?: string) => murmur([...line.split(" "), "--config", cluster.file], input);
const ID = "1726275868403174266";

test("numbers keep their digits from the file to the export, also in the fields of a map", async () => {
  const indented = `[\n {\n  "name": "a",\n  "author": ${ID},\n  "price": 1.10\n }\n]`;
  for (const [options, input, value] of [
    ["--key name", indented, `{"name":"a","author":${ID},"price":1.10}`],
    ["--key name --value author", indented, ID],
    ["--key name", `["name","author"]\n["a",${ID}]\n`, `{"name":"a","author":${ID}}`],
  ] as const) {
    assert.equal((await run(`import - --bucket posts ${options}`, input)).code, 0);
    const line = `{"bucket":"posts","key":"a","contentType":"application/json","value":${value}}\n`;
    assert.equal((await run("export posts")).stdout, line);
  }
  const records = `{"id":"a","in":{"price":1.10}}\n{"id":"b","in":{"author":${ID}}}\n`;
  const maps = await run("import - --bucket profiles --key id --value in", records);
  assert.equal(maps.code, 0, maps.stderr);
  assert.match((await run("get profiles b")).stdout, new RegExp(`"author": ?${ID}`));
  assert.match(
    (await run("map set profiles a tax=0.20 --json")).stdout,
    /^\{"ok":true,"value":\{"price":1\.10,"tax":0\.20\},"context"/,
  );
});

test("a write prints its context only where the next write needs it", async () => {
  for (const [line, isPrinted] of [
    ["put users eve x", false],
    ["delete users eve", false],
    ["add visits eve", false],
    ["set add tags eve x", false],
    ["put carts eve x", true],
    ["put locks eve x --if-absent", true],
  ] as const) {
    const { code, stderr } = await run(line);
    assert.deepEqual([code, stderr.includes("context: ")], [0, isPrinted], line);
  }
});

test("get --replicas shows the copies of every type", async () => {
  for (const [write, read, value] of [
    ["put users ada Ada", "users ada", "Ada"],
    ["put carts ada book", "carts ada", "book"],
    ["add visits ada 5", "visits ada", '{"value":5}'],
    ["set add tags ada red", "tags ada", '{"value":["red"]}'],
    ["map set profiles ada age=36", "profiles ada", '{"value":{"age":36}}'],
    ["put timelines ä/b hi --sort 1", "timelines ä/b --sort 1", "hi"],
    ["put locks ada agreed", "locks ada", "agreed"],
    ["delete users ada", "users ada", "(deleted or expired)"],
  ] as const) {
    assert.equal((await run(write)).code, 0, write);
    const look = () => run(`get ${read} --replicas`);
    // An agreed change reaches the records a moment after its response.
    const { stdout } = await eventually(look, ({ stderr, stdout }) => {
      return stderr.endsWith("all replicas hold the same\n") && !stdout.includes("(nothing)");
    });
    const [replicas = "", clocks = ""] = stdout.trim().split("\n\n");
    const clock = /^on n\d, n\d and n\d:\n {2}sibling with dot {2}(n\d@\S+Z) {2}book\n {2}vector clock +\1$/;
    assert.match(clocks, read.startsWith("carts") ? clock : /^$/);
    const rows = replicas.split("\n").slice(1);
    const copies = rows.map((row) => /^n\d +same +\d{4}-\S+Z +n\d +(.*)$/.exec(row)?.[1]);
    assert.deepEqual(copies, [value, value, value], stdout);
  }
  assert.equal((await run("get users nobody --replicas")).code, 3);
  assert.equal((await run("get timelines ada --replicas")).code, 2);
});

/** Starts `murmur lock` with a shell script as its command. */
function locked(name: string, script: string, ...options: string[]) {
  return start(["lock", "locks", name, "--config", cluster.file, ...options, "--", "sh", "-c", script]);
}

/** A holder whose script has started another program, which stands for its work. */
async function holder(name: string, ...options: string[]) {
  const running = locked(name, "sh -c 'echo $MURMUR_FENCE; exec sleep 100'; echo never", ...options);
  const [fence] = await once(running.process.stdout as Readable, "data");
  // `ended` waits for the end of stdout, so for every process that the script has started.
  return { ...running, fence: Number(fence) };
}

test("lock runs one command at a time, passes signals on, and ends with the command's exit code", async () => {
  const first = await holder("nightly");
  const mark = join(temporaryFolder(), "ran");
  const second = ["lock", "locks", "nightly", "--config", cluster.file];
  const refused = await murmur([...second, "--", "touch", mark]);
  assert.deepEqual([refused.code, /its holder is .*; the command was not run/.test(refused.stderr)], [75, true]);
  assert.deepEqual(await murmur([...second, "--held-exit-code", "0", "--", "touch", mark]), {
    code: 0,
    stdout: "",
    stderr: "",
  });
  assert.equal(existsSync(mark), false);
  const waiting = locked("nightly", "echo $MURMUR_FENCE; exit 42", "--wait", "forever");
  first.process.kill("SIGTERM");
  assert.deepEqual(await first.ended, { code: 143, stdout: `${first.fence}\n`, stderr: "" });
  const { code, stdout } = await waiting.ended;
  assert.deepEqual([code, Number(stdout) > first.fence], [42, true]);
  assert.equal((await murmur([...second, "--", join(mark, "nothing")])).code, 127);
  assert.equal((await run("get locks nightly")).code, 3);
});

test("a lost lock stops the command", async () => {
  const { ended } = await holder("lost", "--ttl", "3s");
  await run("delete locks lost");
  const { code, stderr } = await ended;
  assert.deepEqual([code, stderr.endsWith(": stopping the command\n")], [76, true]);
});

test("after kill -9 the command ends too, and a later try gets the lock", async () => {
  const killed = await holder("killed", "--ttl", "3s");
  // After a renewal the holder has certainly finished starting its command.
  const version = async () => JSON.parse((await run("get locks killed --json")).stdout).context;
  const first = await version();
  await eventually(version, (present) => present !== first);
  killed.process.kill("SIGKILL");
  assert.doesNotMatch((await killed.ended).stdout, /never/);
  const again = () => murmur(["lock", "locks", "killed", "--config", cluster.file, "--", "true"]);
  assert.equal((await eventually(again, ({ code }) => code !== 75)).code, 0);
});

test("lock refuses what it cannot do as asked", async () => {
  for (const [line, sentence] of [
    ["locks a true", /the command goes after --/],
    ["locks a --ttl 5 -- true", /--ttl: expected a duration/],
    ["locks a --wait soon -- true", /--wait: expected a duration/],
  ] as const) {
    const { code, stderr } = await murmur(["lock", "--config", cluster.file, ...line.split(" ")]);
    assert.deepEqual([code, sentence.test(stderr)], [2, true], stderr);
  }
  const ordinary = await murmur(["lock", "users", "a", "--config", cluster.file, "--", "true"]);
  assert.deepEqual([ordinary.code, /writes: agreed.*the command was not run/.test(ordinary.stderr)], [1, true]);
});

test("an owner that is down is named, and so is the node that keeps its hint", async () => {
  await cluster.kill("n3");
  const { code, stderr } = await eventually(
    () => run("get visits ada --replicas --timeout 300ms"),
    (ran) => ran.stderr.includes("is down"),
  );
  assert.deepEqual([code, stderr], [4, "visits/ada: n3 is down; the others hold the same\n"]);
  // The write may go through another node, which notices the loss later.
  await eventually(
    () => run("put users ada x --trace --timeout 2s"),
    (ran) => /keeps? it for n3/.test(ran.stderr),
  );
});
