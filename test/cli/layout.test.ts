/** `murmur layout`, `log` and `bucket` against the real routes, on a log whose entries are applied at once. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { firstState } from "../../src/core/cluster-log/founding.js";
import type { ClusterLogApi } from "../../src/core/cluster-log/log-api.js";
import type { Holding, ProgressReport } from "../../src/core/cluster-log/next-command.js";
import { apply, type ClusterState, type Command, positionOf } from "../../src/core/cluster-log/state.js";
import { definitionOf } from "../../src/core/node/bucket-definitions.js";
import { changeLayout, computeLayout, type Layout } from "../../src/core/ring/layout.js";
import { firstTopology } from "../../src/core/ring/topology.js";
import type { StoreFacts } from "../../src/server/layout/cluster-view.js";
import { Deadline } from "../eventually.js";
import { configOf, startEdge } from "../server/http/harness.js";
import { murmur, temporaryFolder } from "./harness.js";

const MIB = 1024 * 1024;
const IDS = ["n1", "n2", "n3", "n4", "n5"];
const REFUSING: StoreFacts = { failingDisk: { state: "refusing", detail: "SQLITE_IOERR_WRITE" } };

/** A node whose facts have `buckets: undefined` cannot tell what it holds. */
function holdingOf(name: string, facts: StoreFacts): Holding {
  const { buckets } = { buckets: [] as readonly string[], ...facts };
  const inFile = definitionOf({ settings: configOf({}).defaults, placement: 0 });
  return { stored: buckets?.includes(name) ? inFile : undefined, isCertain: buckets !== undefined, inFile };
}

class InstantLog implements ClusterLogApi {
  state: ClusterState;
  readonly whyNoState = "";
  whyOutdated: string | undefined;
  readonly clusterId = undefined;
  readonly leader = "n1";
  readonly voters = ["n1/a", "n2/a", "n3/a"] as const;
  hasMajority = true;
  /** Of the nodes that are up. */
  readonly stores = new Map<string, StoreFacts>(IDS.map((id) => [id, { bytes: [64 * MIB], freeBytes: 1000 * MIB }]));
  /** Runs once before the next proposal. */
  meanwhile: (() => void) | undefined;

  constructor() {
    const members = IDS.slice(0, 3).map((id) => ({ id, rack: id, datacenter: "dc1", capacity: 1 }));
    const layout = computeLayout(undefined, { partitions: 64, members, placements: [{ replication: 3 }] }) as Layout;
    const topology = { ...firstTopology(layout), stores: Object.fromEntries(IDS.map((id) => [id, `${id}/a`])) };
    const buckets = new Map([["", { settings: configOf({}).defaults, placement: 0 }]]);
    const state = firstState(topology, buckets, new Map(), { by: "n1", atMs: 0 }, "n1");
    this.state = { ...state, topology };
  }

  enter(command: Command, after = this.state.revision, by = "n1"): boolean {
    const before = this.state;
    this.state = apply(before, { ...command, after, by, atMs: 0 }) as ClusterState;
    return this.state !== before;
  }

  finish(): void {
    for (const deadline = new Deadline(); this.enter({ kind: "next", aboveUs: 0 }); deadline.check());
    for (const node of this.state.topology.leaving) this.enter({ kind: "left", node });
  }

  history = () => this.state.history;
  read: ClusterLogApi["read"] = (done) => done(this.hasMajority ? this.state : undefined);
  recover: ClusterLogApi["recover"] = (_by, done) => done({ kind: "refused", message: "most voters answer" });

  propose: ClusterLogApi["propose"] = (command, after, by, done) => {
    this.meanwhile?.();
    this.meanwhile = undefined;
    done({ kind: this.enter(command, after, by) ? "done" : "stale" });
  };

  reserve: ClusterLogApi["reserve"] = ({ bucket }, done) => this.collectReports(done, [bucket]);

  collectReports: ClusterLogApi["collectReports"] = (done, asked = []) => {
    const { step } = this.state.topology;
    const progress = { step, unreadyOld: 0, unreadyNew: 19, undropped: 1, highestBallotUs: 0, copiedBytes: MIB };
    const reportOf = (id: string, facts: StoreFacts): ProgressReport => ({
      ...progress,
      voterId: `${id}/a`,
      address: undefined,
      position: positionOf(this.state),
      voters: this.voters,
      facts: JSON.stringify({ buckets: [], flapping: [], ...facts }),
      holdings: new Map(asked.map((name) => [name, holdingOf(name, facts)])),
    });
    done(new Map([...this.stores].map(([id, facts]) => [id, reportOf(id, facts)])));
  };
}

/** n1 to n3 are members, and n4 and n5 wait. `run` returns the exit code and all output as one text. */
async function start(context: TestContext) {
  const log = new InstantLog();
  const edge = await startEdge({ otherNodes: IDS.slice(1) });
  context.after(() => edge.stop());
  edge.store.clusterLog = () => log;
  const run = async (line: string) => {
    const { code, stdout, stderr } = await murmur([...line.split(" "), "--node", `127.0.0.1:${edge.server.port}`]);
    return `${code} ${stdout}${stderr}`;
  };
  const json = async (line: string) => JSON.parse((await run(`${line} --json`)).slice(2));
  return { log, run, json, edge, port: edge.server.port };
}

test("a plan shows the fewest moves, and its commit is in the log with its operator", async (context) => {
  const { log, run, json } = await start(context);
  assert.match(await run("layout plan"), /^0 nothing is staged/);
  assert.match(
    await run("layout add n4 n5"),
    /^0 staged: add n4 \(rack n4, datacenter dc1, weight 1\)\nstaged: add n5/,
  );
  const plan = await json("layout plan");
  assert.deepEqual(plan.moved, { partitions: 76, bytes: 76 * MIB });
  assert.match(await run("layout plan"), /\nn4 +\+38 +38\.0 MiB +1000\.0 MiB\n/);
  assert.match(await run(`layout commit ${plan.number}`), /^0 committed/);
  log.enter({ kind: "next", aboveUs: 0 });
  assert.match(await run("layout status"), /phase copy, 50 % done, .*waits for n4, which has 19 .*n5 +joining/s);
  assert.match(await run("layout remove n1"), /^1 .*a change is under way/);
  assert.match(await run("layout status --wait --timeout 1ms"), /^1 .*not done yet/);
  log.finish();
  assert.equal((await json("layout status --wait")).settled, true);
  assert.match(await run("log"), /127\.0\.0\.1 +committed: add n4 .*phase copy.*the change is done/s);
  assert.equal((await json("log --limit 2")).entries.length, 2);
});

test("a replacement takes exactly the partitions of a dead member", async (context) => {
  const { log, run, json } = await start(context);
  await run("layout add n4");
  await run("layout commit");
  log.finish();
  await run("layout replace n2 n5");
  const { number } = await json("layout plan");
  log.stores.delete("n2");
  assert.match(await run(`layout commit ${number}`), /^1 .*the plan is not \d+ any more/);
  const { moved, warnings } = await json("layout plan");
  assert.equal(moved.partitions, 48);
  assert.match(warnings.join(), /n2 is down, so it is removed as dead/);
  await run("layout commit");
  assert.match(await run("layout status"), /n2 is removed as dead/);
});

test("of two operators none loses an edit, and none commits what the other has staged since", async (context) => {
  const { log, run, json } = await start(context);
  await run("layout add n4");
  const { number } = await json("layout plan");
  const wanted = log.state.staged;
  await run("layout cancel");
  log.meanwhile = () => log.enter({ kind: "stage", wanted });
  assert.equal((await json("layout add n5")).staged.length, 2);
  assert.match(await run(`layout commit ${number}`), /^1 .*the plan is not \d+ any more/);
  assert.equal(log.state.topology.phase, "stable");
});

test("a plan that cannot work is refused with the remedy", async (context) => {
  const { log, run } = await start(context);
  const refuses = async (edit: string, reason: RegExp) => {
    assert.match(await run(`layout ${edit}`), /^0 staged/);
    for (const verb of ["plan", "commit"])
      assert.match(await run(`layout ${verb}`), new RegExp(`^1 .*${reason.source}`, "s"));
    await run("layout cancel");
  };
  await refuses("remove n3", /add nodes, or lower it/);
  log.stores.set("n4", { freeBytes: 50 * MIB });
  await refuses("add n4", /the disk of n4 would overflow: it needs 72\.0 MiB and has 50\.0 MiB/);
  await run("bucket create strict --read THREE");
  await refuses("set --replication 2", /bucket strict has the consistency level THREE/);
  log.stores.delete("n2");
  await refuses("add n5", /n2 is down: start it/);
  assert.equal(log.state.topology.phase, "stable");
});

test("a plan tells what is wrong with a new node, also if only a member reports it", async (context) => {
  const { log, run } = await start(context);
  await run("layout add n4");
  log.stores.set("n1", { differences: [{ node: "n4", field: "buckets.visits", ours: "counter", theirs: "unknown" }] });
  assert.match(await run("layout commit"), /^1 .*the cluster file of n4 lacks the bucket visits/);
  log.stores.set("n1", { differences: [{ node: "n4", field: "defaults.ttl", ours: "none", theirs: "1h" }] });
  assert.match(await run("layout plan"), /^0 .*warning: n4 has another setting: defaults.ttl is 1h there/s);
  log.stores.set("n4", { clockMs: 0 });
  assert.match(await run("layout plan"), /^1 .*cannot be committed: the clock of n4 is \d+ ms behind/s);
  log.stores.set("n4", { missingCopies: [{ bucket: "*", replication: 3, inFile: 4 }] });
  assert.match(await run("layout plan"), /warning: the cluster file of n4 asks for replication 4, .* only 3/);
  await run("layout set --replication 4");
  assert.doesNotMatch(await run("layout plan"), /asks for replication/);
});

test("a commit gives a new node a moment to connect anew", async (context) => {
  const { log, json, run } = await start(context);
  await run("layout add n4");
  const { number } = await json("layout plan");
  const { collectReports } = log;
  log.collectReports = (done) => {
    log.collectReports = collectReports;
    collectReports((reports) => done(new Map([...reports].filter(([id]) => id !== "n4"))));
  };
  assert.match(await run(`layout commit ${number}`), /^0 committed/);
});

test("the status says what holds a change up, and promises no time meanwhile", async (context) => {
  const { log, run } = await start(context);
  await run("layout add n4");
  await run("layout commit");
  log.enter({ kind: "next", aboveUs: 0 });
  assert.match(await run("layout status"), /^0 layout 1, changing to 2: .* left/);
  const troubles: readonly [StoreFacts, RegExp][] = [
    [{ differences: [{ node: "n1", field: "buckets.tags", ours: "unknown", theirs: "set" }] }, /n4 lacks the bucket/],
    [{ refusing: "the clock of n4 is off" }, /the clock of n4 is off/],
    [{ disk: "full" }, /the disk of n4 is full/],
    [{ flapping: ["n1", "n2"] }, /n4 counts as cut off from n1 and n2, because their links keep breaking: .*MTU/],
    [REFUSING, /the disk of n4 refuses writes, .*murmur ok-to-stop n4.*murmur layout cancel/],
    [{ slowDisk: { state: "hung", syncMs: 6000 } }, /the disk of n4 hangs/],
    [{ down: ["n2"] }, /n2 is cut off from n4/],
  ];
  log.stores.set("n2", { down: ["n4"] });
  for (const [facts, reason] of troubles) {
    log.stores.set("n4", facts);
    assert.match(await run("layout status"), new RegExp(`copied, since .*held up: .*${reason.source}`, "s"));
  }
  for (const id of ["n2", "n3"]) log.stores.delete(id);
  assert.match(await run("layout status"), /held up: .*voters n2, n3 do not answer: .*murmur log recover/);
});

test("a plan names a disk that takes no writes, and a link that keeps breaking", async (context) => {
  const { log, run } = await start(context);
  await run("layout replace n3 n4");
  log.stores.set("n2", REFUSING);
  assert.match(await run("layout plan"), /^1 .*cannot be committed: the disk of n2 refuses .*layout remove n2/s);
  log.stores.set("n2", { flapping: ["n4"] });
  assert.match(await run("layout plan"), /^0 .*warning: n2 counts as cut off from n4/s);
  log.stores.set("n3", REFUSING);
  assert.match(await run("layout commit"), /^1 .*the disk of n3 refuses .*stop n3 .*removes it as dead/s);
});

test("a node whose disk refuses writes leaves a change to the others, unless they are no better", async (context) => {
  const { log, run } = await start(context);
  log.stores.set("n1", REFUSING);
  assert.match(await run("layout add n4"), /^4 .*the disk of n1 refuses writes, and nothing was changed: ask another/);
  log.stores.set("n2", REFUSING);
  assert.match(await run("layout add n4"), /^0 staged/);
  log.whyOutdated = "the disk of n1 does not store";
  assert.match(await run("layout status"), /^4 .*the disk of n1 does not store/);
});

test("edits that make no sense are refused, and stage nothing", async (context) => {
  const { log, run } = await start(context);
  const refusals: readonly [string, RegExp][] = [
    ["add n9", /^1 .*n9 has not connected/],
    ["add n4 n1", /^1 .*n1 is a member/],
    ["remove n4", /^1 .*n4 is no member/],
    ["replace n1 n1", /^2 .*empty folder/],
    ["set n1", /^2 .*set takes/],
    ["set --weight 2", /^2 .*set takes/],
    ["set n1 --weight 0", /^2 .*weight takes/],
    ["set --replication dc1:2,dc1:1", /^2 .*replication takes/],
    ["set --replication 2 --bucket users", /^1 .*no settings of its own/],
    ["commit", /^1 .*nothing is staged/],
    ["cancel", /^1 .*no change/],
  ];
  for (const [edit, refusal] of refusals) assert.match(await run(`layout ${edit}`), refusal);
  log.hasMajority = false;
  assert.match(await run("layout add n4"), /^4 .*too few voters .*murmur log recover/);
  assert.match(await run("layout status"), /^0 layout 1/);
  assert.equal(log.state.revision, 1);
});

test("a leaver that has died is given up by a second remove", async (context) => {
  const { log, run, json } = await start(context);
  await run("layout replace n3 n4");
  for (const again of ["replace n3 n4", "remove n3"])
    assert.match(await run(`layout ${again}`), /^1 .*n3 is staged to leave already/);
  await run("layout commit");
  for (const deadline = new Deadline(); log.enter({ kind: "next", aboveUs: 0 }); deadline.check());
  log.stores.delete("n3");
  assert.match(await run("layout status"), /waits for n3, which does not answer: .*`murmur layout remove n3`/);
  assert.match(await run("layout remove n3"), /^0 given up as dead: n3/);
  assert.equal((await json("layout status")).settled, true);
  assert.deepEqual(log.state.departures.n3?.isDead, true);
});

test("a leaver that dies while the data move is given up the same way", async (context) => {
  const { log, run } = await start(context);
  await run("layout replace n3 n4");
  assert.match(await run("layout commit"), /^0 add n4 .*\nremove n3\ncommitted/);
  assert.match(await run("layout remove n3"), /^1 .*a change is under way/);
  log.stores.delete("n3");
  assert.match(await run("layout remove n3 n1"), /^1 .*a change is under way/);
  assert.deepEqual(log.state.topology.dead, []);
  for (let time = 0; time < 2; time++) assert.match(await run("layout remove n3"), /^0 given up as dead: n3/);
  assert.deepEqual(log.state.topology.dead, ["n3"]);
  for (const deadline = new Deadline(); log.enter({ kind: "next", aboveUs: 0 }); deadline.check());
  assert.equal(log.state.departures.n3?.isDead, true);
});

test("leavers whose rows are still needed are not given up, and the remedy is named", async (context) => {
  const { log, run } = await start(context);
  for (const words of ["replace n2 n4", "replace n3 n5", "commit"]) assert.match(await run(`layout ${words}`), /^0 /);
  for (const id of ["n2", "n3"]) log.stores.delete(id);
  assert.doesNotMatch(await run("layout status"), /layout remove/);
  assert.match(await run("layout remove n2 n3"), /^1 .*without n2, n3 too few replicas .*start n2, n3 .*layout cancel/);
  assert.deepEqual(log.state.topology.dead, []);
  while (log.state.topology.phase !== "read-new") assert.ok(log.enter({ kind: "next", aboveUs: 0 }));
  assert.match(await run("layout status"), /`murmur layout remove n2`/);
  assert.match(await run("layout remove n2 n3"), /^0 given up as dead: n2, ?n3/);
  assert.doesNotMatch(await run("layout status"), /waits for/);
});

/** Makes n1 to n4 the members, and adds a second placement that every node takes for unused. */
function addUnusedPlacement(log: InstantLog, replication: number): void {
  const members = IDS.slice(0, 4).map((id) => ({ id, rack: id, datacenter: "dc1", capacity: 1 }));
  const old = changeLayout(undefined, { partitions: 64, members, placements: [{ replication: 3 }, { replication }] });
  log.state = { ...log.state, topology: { ...log.state.topology, old: old as Layout } };
  for (const id of IDS) log.stores.set(id, { unusedPlacements: [1] });
}

test("a dead node's placement is given up only if no node knows a bucket there", async (context) => {
  const { log, run } = await start(context);
  addUnusedPlacement(log, 1);
  log.stores.delete("n4");
  await run("layout remove n4");
  log.stores.set("n2", { unusedPlacements: [] });
  assert.match(await run("layout commit"), /^1 .*16 partitions have too few replicas left .* without n4: start them/);
  log.stores.set("n2", { unusedPlacements: [1] });
  assert.match(await run("layout commit"), /^0 /);
  assert.deepEqual(log.state.topology.new?.unused, [1]);
});

test("a leaver that dies is given up although it alone has partitions of an unused placement", async (context) => {
  const { log, run } = await start(context);
  addUnusedPlacement(log, 1);
  for (const words of ["remove n4", "commit"]) assert.match(await run(`layout ${words}`), /^0 /);
  log.stores.delete("n4");
  assert.match(await run("layout remove n4"), /^0 given up as dead: n4/);
});

test("an unused replication that needs more members than stay becomes the default one", async (context) => {
  const { log, run } = await start(context);
  addUnusedPlacement(log, 4);
  await run("layout remove n4");
  log.stores.set("n2", { unusedPlacements: [] });
  assert.match(await run("layout commit"), /^1 .*4 replicas need 4 members/);
  log.stores.set("n2", { unusedPlacements: [1] });
  assert.match(await run("layout commit"), /^0 remove n4\nreplication from 4 to 3 \(buckets: none\)/);
});

test("a plan warns of a new datacenter that the replication does not name", async (context) => {
  const { run } = await start(context);
  await run("layout add n4 n5 --datacenter dc2");
  assert.match(await run("layout plan"), /warning: replicas move to dc2/);
  await run("layout set --replication dc1:3,dc2:2");
  assert.doesNotMatch(await run("layout plan"), /warning/);
});

test("a bucket is created once, and what contradicts it or its keys is told", async (context) => {
  const { log, run } = await start(context);
  assert.match(await run("bucket create orders --type set"), /^0 bucket orders \(set\) is created/);
  assert.match(await run("bucket create orders --type set"), /^0 .*exists already/);
  assert.match(await run("bucket create orders --type map"), /^1 .*type set, not map, and a type never changes/);
  assert.match(
    await run("bucket create orders --type set --replication 2"),
    /layout set --replication 2 --bucket orders/,
  );
  assert.match(await run("bucket create orders --type set --read ONE"), /^1 .*differs in consistency/);
  for (const name of ["single", "alone"])
    assert.match(await run(`bucket create ${name} --replication 1`), /^0 .*created/);
  assert.match(await run("layout status"), /replication 1\b.*alone, single/);
  assert.match(await run("log"), /new replication 1\n.*bucket single/);
  assert.match(await run("bucket create other --type sett"), /^2 .*did you mean set\?/);
  assert.match(await run("bucket create other --type redis --ttl 1s"), /^2 .*expire one by one, with EXPIRE/);
  log.stores.set("n3", { buckets: ["users"] });
  assert.match(await run("bucket create users --type counter"), /^1 .*has keys already \(at n3\)/);
  assert.match(await run("bucket create users --ttl 1h"), /^0 /);
  assert.match(await run("bucket create users --writes agreed"), /^1 .*without `writes: agreed`: `murmur bucket set/);
  assert.deepEqual([...log.state.buckets.keys()], ["", "orders", "single", "alone", "users"]);
  for (const id of IDS) log.stores.set(id, { buckets: undefined });
  assert.match(await run("bucket create other --type counter"), /^4 .* may have keys of other/);
});

test("a cluster file that is refused leaves the staged plan as it was", async (context) => {
  const { log, run, port } = await start(context);
  const file = join(temporaryFolder(), "cluster.yaml");
  const planFor = (...ids: string[]) => {
    const nodes = ids.map(
      (id, at) => `  - { id: ${id}, rack: ${id}, host: 127.0.0.1, http: ${at === 0 ? port : at}, peer: ${20 + at} }`,
    );
    writeFileSync(file, `cluster: test\nnodes:\n${nodes.join("\n")}\n`);
    return murmur(["layout", "plan", "--from-file", "--config", file]);
  };
  await run("layout add n5");
  const { revision } = log.state;
  assert.match((await planFor("n1", "n2", "n3", "n4", "n9")).stderr, /n9 has not connected/);
  assert.equal(log.state.revision, revision);
  for (const added of [["n4", "n5"], ["n4"]]) {
    await planFor("n1", "n2", "n3", ...added);
    assert.deepEqual(
      log.state.staged?.members.map(({ id }) => id),
      ["n1", "n2", "n3", ...added],
    );
  }
});
