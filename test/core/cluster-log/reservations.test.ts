/** A write that races with the creation of its bucket is readable afterwards, or one of the two is refused. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Problem } from "../../../src/api/problem.js";
import type { ProgressReports } from "../../../src/core/cluster-log/next-command.js";
import { type BucketConfig, DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import type { WriteRequest } from "../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import type { Edge } from "../../../src/server/edge/edge.js";
import { confirmed, creation } from "../../../src/server/layout/bucket-creation.js";
import { decide } from "../../../src/server/layout/deciding.js";
import { entriesOf } from "../../../src/server/layout/history.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { Deadline } from "../../eventually.js";
import { clusterLogOf, resultOf, stateOf } from "./logged-cluster.js";

const PUT: Op = { kind: "put", contentType: "", value: utf8("1"), expiresAtMs: undefined };
const AGREED = { isAgreed: true };

function writeOf(bucket: string, level: Level, op = PUT): WriteRequest {
  return { bucket, key: utf8("first"), op, context: EMPTY_CONTEXT, level, timeoutMs: 1000 };
}

class Scene extends SimCluster {
  constructor(options: Partial<SimClusterOptions> = {}) {
    super({ seed: 1, partitions: 4, hasLog: true, bucket: { type: "register" }, ...options });
    this.startAll();
    this.runUntil(() => this.ids.every((id) => clusterLogOf(this, id).voters.length >= 3));
    this.run(2000);
  }

  /** Creates a bucket through n1, as its route does. Resolves to the refusal, if there is one. */
  async create(name: string, changes: Partial<BucketConfig>): Promise<Problem | undefined> {
    const node = this.member("n1");
    const reports = { clusterLog: () => node.clusterLog, failingDisk: () => undefined };
    const edge = { node, reports, config: node.config, wallMs: () => this.clock.wallMs() } as unknown as Edge;
    const decided = decide({ edge, by: "ada", bucket: name }, (view) => {
      const command = creation(edge, view, name, { ...this.config.defaults, ...changes });
      return command instanceof Problem ? command : confirmed(edge, view, command);
    });
    // The creator takes all steps that it can before the simulated time goes on.
    const isRunning = () => Promise.race([decided.then(() => false), setImmediate(true)]);
    for (const deadline = new Deadline(); await isRunning(); deadline.check()) this.clock.step();
    const result = await decided;
    return result instanceof Problem ? result : undefined;
  }

  /** What a creator does before it proposes. */
  reserve(bucket: string): void {
    const { logId, revision } = stateOf(this, "n1");
    resultOf<ProgressReports>(this, (done) => clusterLogOf(this, "n1").reserve({ bucket, logId, revision }, done));
  }

  isReadable(bucket: string): boolean {
    const request = { bucket, key: utf8("first"), level: "QUORUM", timeoutMs: 2000 } as const;
    const outcome = this.read("n1", { ...request, hedge: DEFAULT_HEDGE, readRepair: true });
    return outcome.ok && outcome.view.contents.length > 0;
  }
}

interface Race {
  readonly created: Partial<BucketConfig>;
  readonly level: Level;
  readonly options?: Partial<SimClusterOptions>;
  readonly op?: Op;
  readonly isInBatch?: boolean;
  readonly down?: string;
}

const RACES: Readonly<Record<string, Race>> = {
  "a put, and an agreed bucket": { created: AGREED, level: "QUORUM" },
  "a put at ONE, and a bucket of siblings": { created: { type: "siblings" }, level: "ONE" },
  "a put in a batch": { created: AGREED, level: "QUORUM", isInBatch: true },
  "a put, while a node is down": { created: AGREED, level: "QUORUM", down: "n3" },
  "a put, and a bucket with a ttl": { created: { ttlMs: 3_600_000 }, level: "ONE" },
  "a put, and another replication": {
    created: { replication: 2 },
    level: "ONE",
    options: { buckets: { pairs: { replication: 2 } } },
  },
  "an agreed put, and a plain bucket": {
    created: { isAgreed: false },
    level: "QUORUM",
    options: { bucket: { type: "register", ...AGREED } },
  },
  "an increment, and a bucket of registers": {
    created: { type: "register" },
    level: "ONE",
    op: { kind: "add", by: 1 },
    options: { bucket: { type: "counter" } },
  },
};

for (const [name, { created, level, options, op, isInBatch, down }] of Object.entries(RACES)) {
  test(`an acknowledged write is readable after a race with the creation: ${name}`, async () => {
    const scene = new Scene(options);
    if (down !== undefined) scene.crash(down);
    scene.run(5000);
    const acknowledged: string[] = [];
    const made: string[] = [];
    for (let delayMs = 0; delayMs < 20; delayMs += 0.5) {
      const bucket = `tenant-${2 * delayMs}`;
      const request = writeOf(bucket, level, op);
      const onOutcome = (outcome?: { readonly ok: boolean }) => outcome?.ok && acknowledged.push(bucket);
      scene.clock.after(delayMs, () => {
        if (isInBatch) scene.member("n2").batch({ reads: [], writes: [request] }, ({ writes }) => onOutcome(writes[0]));
        else scene.member("n2").write(request, onOutcome);
      });
      const refusal = await scene.create(bucket, created);
      if (refusal === undefined) made.push(bucket);
      else assert.match(refusal.detail, /has keys already/);
      scene.run(100);
    }
    scene.run(2000);
    assert.ok(acknowledged.length > 0 && made.length > 0);
    assert.deepEqual(
      acknowledged.filter((bucket) => !scene.isReadable(bucket)),
      [],
    );
    // A refused creation leaves no pause behind.
    for (const bucket of acknowledged.filter((each) => !made.includes(each)))
      assert.ok(scene.write("n1", writeOf(bucket, "QUORUM", op)).ok);
  });
}

test("the first write of a new bucket needs no majority of the cluster log", () => {
  const scene = new Scene();
  scene.crash("n2");
  scene.crash("n3");
  scene.run(10_000);
  assert.ok(scene.write("n1", writeOf("new", "ONE")).ok);
});

test("the other nodes give up the creation of a node that has died, and take writes again", () => {
  const scene = new Scene();
  scene.reserve("new");
  scene.crash("n1");
  const refused = scene.write("n2", writeOf("new", "QUORUM"));
  assert.ok(!refused.ok && !refused.failure.mayHaveApplied);
  assert.match(refused.failure.detail, /new is being created/);
  assert.ok(scene.write("n2", writeOf("other", "QUORUM")).ok);

  scene.run(10_000);
  assert.ok(scene.write("n2", writeOf("new", "QUORUM")).ok);
  const texts = entriesOf(stateOf(scene, "n2").history).map(({ text }) => text);
  assert.equal(texts.filter((text) => text === "bucket new: its creation is given up").length, 1);
});

test("a reservation outlasts a restart, as long as the creation may still be made", () => {
  const scene = new Scene();
  scene.reserve("new");
  for (const id of scene.ids) scene.crash(id);
  scene.start("n2");
  scene.run(30_000);
  assert.ok(!scene.write("n2", writeOf("new", "ONE")).ok);

  scene.start("n3");
  scene.run(10_000);
  scene.crash("n3");
  scene.crash("n2");
  scene.start("n2");
  scene.run(10_000);
  assert.ok(scene.write("n2", writeOf("new", "ONE")).ok);
});

test("replicas refuse the write of a coordinator that the creator has not reached", () => {
  const scene = new Scene();
  scene.network.partition([["n1"], ["n3"]]);
  scene.reserve("new");
  assert.ok(!scene.write("n3", writeOf("new", "QUORUM")).ok);
});

test("a creation is refused while a majority of some replicas could take a write without it", async () => {
  const scene = new Scene({ nodes: 5, partitions: 16 });
  const voters = clusterLogOf(scene, "n1").voters.map((voter) => voter.split("/")[0]);
  const cutOff = voters.length === 5 ? ["n4", "n5"] : scene.ids.filter((id) => !voters.includes(id));
  scene.network.partition([cutOff, scene.ids.filter((id) => !cutOff.includes(id))]);
  scene.run(10_000);
  assert.match((await scene.create("new", AGREED))?.detail ?? "", /may have keys of new/);
  assert.equal(await scene.create("new", { ttlMs: 1000 }), undefined);
});

test("a node tells a creator of a write at ANY that only its hint has", () => {
  const scene = new Scene({ nodes: 4, spares: 1 });
  scene.network.partition([["n4"], ["n1", "n2", "n3"]]);
  scene.run(5000);
  assert.ok(scene.write("n4", writeOf("new", "ANY")).ok);
  const { logId, revision } = stateOf(scene, "n4");
  const reports = resultOf<ProgressReports>(scene, (done) =>
    clusterLogOf(scene, "n4").reserve({ bucket: "new", logId, revision }, done),
  );
  assert.equal(reports.get("n4")?.holdings?.get("new")?.hasHints, true);
});
