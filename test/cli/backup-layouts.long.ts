/** Backups of nodes between which the layout has changed, on stores that have only the state of the cluster log. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { backupsIn } from "../../src/backup/backup-folder.js";
import { Snapshots } from "../../src/backup/backup-threads.js";
import { putFirstLayout } from "../../src/core/cluster-log/first-layout.js";
import { firstState, recoveredState } from "../../src/core/cluster-log/founding.js";
import { putStateRecord } from "../../src/core/cluster-log/records.js";
import { apply, type ClusterState, type Command, isLater, positionOf } from "../../src/core/cluster-log/state.js";
import { changeLayout, type Layout } from "../../src/core/ring/layout.js";
import { firstTopology } from "../../src/core/ring/topology.js";
import { writeStore } from "../../src/machine/storage/open.js";
import { configOf } from "../server/http/harness.js";
import { murmur, temporaryFolder } from "./harness.js";

function layoutOf(previous: Layout | undefined, ids: readonly string[]): Layout {
  const members = ids.map((id) => ({ id, rack: id, datacenter: "dc1", capacity: 1 }));
  return changeLayout(previous, { partitions: 64, members, placements: [{ replication: 1 }] }) as Layout;
}

function after(state: ClusterState, ...commands: Command[]): ClusterState {
  const enter = (before: ClusterState, command: Command) =>
    apply(before, { ...command, after: before.revision, by: "ada", atMs: 0 }) as ClusterState;
  return commands.reduce(enter, state);
}

const NEXT: Command = { kind: "next", aboveUs: 0 };
const FIRST = layoutOf(undefined, ["n1", "n2"]);
const SETTINGS = { ...configOf({}).defaults, replication: 1 };
const TWO = firstState(firstTopology(FIRST), new Map(), new Map(), { by: "n1", atMs: 0 }, "n1");
const copying = (ids: string[], dead: string[] = []) =>
  after(TWO, { kind: "plan", layout: layoutOf(FIRST, ids), dead }, NEXT);
const changedTo = (ids: string[], dead: string[] = []) => after(copying(ids, dead), NEXT, NEXT, NEXT, NEXT);

class Machine {
  readonly folder = temporaryFolder();
  readonly backups = join(this.folder, "backups");

  constructor(count: number) {
    this.writeFile(count);
  }

  writeFile(count: number, firstPort = 1): void {
    const nodes = [1, 2, 3]
      .slice(0, count)
      .map((n) => `{ id: n${n}, host: 127.0.0.1, http: ${n === 1 ? firstPort : n}, peer: 1${n} }`);
    writeFileSync(
      join(this.folder, "cluster.yaml"),
      `cluster: shop\npartitions: 64\nreplication: 1\nnodes: [${nodes.join(", ")}]\n`,
    );
  }

  /** Gives each node a new store with this state. Undefined: the store is from a release without the log. */
  store(states: Readonly<Record<string, ClusterState | undefined>>): void {
    for (const [node, state] of Object.entries(states)) {
      const dir = join(this.folder, "data", node);
      rmSync(dir, { recursive: true, force: true });
      mkdirSync(dir, { recursive: true });
      const records = [putFirstLayout(FIRST), ...(state ? [putStateRecord({ state, bornStep: 1 })] : [])];
      writeStore(join(dir, "store.db"), "WAL", (to) => {
        for (const { key, value } of records) to.prepare("INSERT INTO rows VALUES (?, ?)").run(key, value);
      });
    }
  }

  /** Returns the exit code and all output as one text. */
  async run(line: string): Promise<string> {
    const [command = "", ...words] = line.split(" ");
    const config = join(this.folder, "cluster.yaml");
    const { code, stdout, stderr } = await murmur([command, this.backups, ...words, "--config", config]);
    return `${code} ${stdout}${stderr}`;
  }
}

test("a backup from both sides of a change fails, and is restored only by force or beside a running node", async (context) => {
  let isRunning = false;
  const n1 = createServer((request, response) =>
    isRunning ? response.end('{"live":true}') : request.socket.destroy(),
  );
  await once(n1.listen(0, "127.0.0.1"), "listening");
  context.after(() => n1.close().closeAllConnections());
  const machine = new Machine(2);
  machine.writeFile(2, (n1.address() as AddressInfo).port);
  machine.store({ n1: TWO, n2: TWO });
  assert.match(await machine.run("backup"), /^0 /);
  const whole = backupsIn(machine.backups)[0]?.time;
  // The increment of n1 lacks the state, which has not changed.
  machine.store({ n2: changedTo(["n1"]) });
  assert.match(
    await machine.run("backup"),
    /^1 .*missing in 32 of 64 partitions.*of n1 is from before.*back up n1 again/s,
  );
  assert.match(await machine.run("restore --replace"), new RegExp(`^1 .*32 of 64.*--at ${whole} .*--force`, "s"));
  assert.deepEqual(readdirSync(join(machine.folder, "data")), ["n1", "n2"]);
  assert.match(await machine.run("restore n2 --replace"), /^1 .*32 of 64/s);
  isRunning = true;
  assert.match(await machine.run("restore n2 --replace"), /^0 .*if the other nodes are restored too, records may be/s);
  assert.match(await machine.run("restore --replace --force"), /^0 .*warning: records may be missing in 32/s);
  assert.doesNotMatch(await machine.run(`restore --replace --at ${whole}`), /^1|missing/);
});

test("the backups of several hosts are compared, and fit again when all are made anew", async () => {
  const machine = new Machine(3);
  const three = changedTo(["n1", "n2", "n3"]);
  machine.store({ n3: TWO });
  assert.match(await machine.run("backup n3"), /^0 /);
  machine.store({ n1: three, n2: three, n3: three });
  assert.match(await machine.run("backup n1 n2"), /^1 .*back up n3 again/s);
  assert.match(await machine.run("restore n1 n2 --replace"), /^1 .*of n3 is from before.*no earlier backup/s);
  assert.match(await machine.run("backup n3"), /^0 /);
  assert.match(await machine.run("restore --replace"), /^0 /);
});

test("steps that move no row, and the folder of a node that was removed as dead, are no fault", async () => {
  const cases = [
    { n1: TWO, n2: after(TWO, { kind: "bucket", name: "tags", settings: SETTINGS }) },
    { n1: undefined, n2: copying(["n1"]) },
    { n1: TWO, n2: after(copying(["n1"]), { kind: "cancel" }) },
    { n1: after(copying(["n1"]), NEXT), n2: changedTo(["n1"]) },
    { n1: changedTo(["n1"], ["n2"]), n2: TWO },
  ];
  for (const states of cases) {
    const machine = new Machine(2);
    machine.store(states);
    assert.match(await machine.run("backup"), /^0 /);
    assert.match(await machine.run("restore --replace"), /^0 /);
  }
});

test("a backup whose layout the cluster file contradicts is not restored", async () => {
  const machine = new Machine(2);
  machine.store({ n1: undefined, n2: undefined });
  assert.match(await machine.run("backup"), /^0 /);
  machine.writeFile(3);
  assert.match(await machine.run("restore n1 n2 --replace"), /^1 .*of n1 does not fit the cluster file/s);
});

test("a member on this machine that the file lacks fails the backup", async () => {
  const machine = new Machine(2);
  const three = changedTo(["n1", "n2", "n3"]);
  machine.store({ n1: three, n2: three });
  assert.match(await machine.run("backup"), /^0 .*n3 is a member.*on its host too/s);
  machine.writeFile(3);
  assert.match(await machine.run("restore n1 n2 --replace"), /^0 .*of these members: n3.*their own folders/s);
  machine.writeFile(2);
  machine.store({ n3: three });
  assert.match(await machine.run("backup"), /^1 .*n3 is a member, but has no line/s);
});

test("a restore from before a growth says that the later nodes must stay off", async () => {
  const machine = new Machine(2);
  machine.store({ n1: TWO, n2: TWO });
  await machine.run("backup");
  machine.writeFile(3);
  assert.match(await machine.run("restore --replace"), /^1 .*no backup of n3.*were n1, n2\. n3 must stay off/s);
  assert.match(await machine.run("restore n1 n2 --replace"), /^0 .*n3 must stay off/s);
});

test("the log of a restore wins over all logs that the abandoned cluster had", () => {
  const recovered = (state: ClusterState, atMs: number) => recoveredState(state, { by: "n1", atMs }, "n1");
  const first = recovered(TWO, 1000);
  for (const abandoned of [TWO, first, recovered(first, 2000)])
    assert.ok(isLater(positionOf(recovered(TWO, 3000)), positionOf(abandoned)));
  assert.ok(isLater(positionOf(recovered(first, 0)), positionOf(first)), "also if the clock was set back");
});

test("a thread that cannot start or ends fails its job with the reason, and leaves no file", async () => {
  const target = join(temporaryFolder(), "n1.db");
  const failures: readonly [string, RegExp][] = [
    ["about:blank", /thread .* cannot start/],
    [new URL("./no-such-worker.js", import.meta.url).href, /thread .* has failed .*no-such-worker/],
    ["data:text/javascript,process.exit(3)", /thread .* has ended too early, with the code 3/],
  ];
  for (const [workerFile, reason] of failures) {
    writeFileSync(target, "half of a copy");
    const snapshots = await Snapshots.prepare(["store.db"], new URL(workerFile));
    await snapshots.open();
    const results = await snapshots.copy([{ files: [], target }]);
    assert.match(JSON.stringify(results), reason);
    assert.ok(!existsSync(target));
  }
});

test("the snapshots of all stores are opened within `open`, also if there are more than processors", async () => {
  const folder = temporaryFolder();
  // Each thread marks its snapshot with a file.
  const worker = `import { writeFileSync } from "node:fs";
    import { parentPort, workerData } from "node:worker_threads";
    parentPort.postMessage("waiting");
    Atomics.wait(workerData.turn, 0, 0);
    writeFileSync(workerData.store, "");
    parentPort.postMessage("waiting");
    Atomics.wait(workerData.turn, 0, 1);`;
  const stores = Array.from({ length: availableParallelism() + 1 }, (_, index) => join(folder, `n${index}.db`));
  const snapshots = await Snapshots.prepare(stores, new URL(`data:text/javascript,${encodeURIComponent(worker)}`));
  const before = readdirSync(folder).length;
  await snapshots.open();
  const after = readdirSync(folder).length;
  await snapshots[Symbol.asyncDispose]();
  assert.deepEqual([before, after], [0, stores.length]);
});
