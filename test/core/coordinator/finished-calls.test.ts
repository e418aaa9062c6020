/**
 * A call has ended through its second attempt, and a later write is acknowledged. The first attempt has come to its node
 * in time, but is held up there. It must not undo the later write.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { WriteRequest } from "../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../src/core/coordinator/update.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { stamped } from "./client-attempts.js";

const TIMEOUT_MS = 2000;
const REPEATED_MS = 500;
const put = (value: string): Op => ({ kind: "put", contentType: "", value: utf8(value), expiresAtMs: undefined });
const DELETE: Op = { kind: "delete" };

interface Call {
  readonly op: Op;
  readonly isCell?: true;
  readonly isBatch?: true;
  readonly hasId?: true;
}

const CALLS: Record<string, Call> = {
  put: { op: put("first") },
  delete: { op: DELETE },
  "put of a cell": { op: put("first"), isCell: true },
  batch: { op: put("first"), isBatch: true },
  "put with an idempotency key": { op: put("first"), hasId: true },
  "delete with an idempotency key": { op: DELETE, hasId: true },
};

class Scene {
  readonly cluster: SimCluster;
  private begunUs = 0;

  constructor(private readonly call: Call) {
    this.cluster = new SimCluster({ seed: "finished calls", types: ["register", "row"] });
    this.cluster.startAll();
    // After this time, a node must sync its disk before its next stamp.
    this.cluster.run(5000);
  }

  requestOf(op: Op, key = "ada") {
    const sort = this.call.isCell && utf8("cell");
    const timed = { level: "QUORUM", timeoutMs: TIMEOUT_MS } as const;
    return { bucket: sort ? "row" : "register", key: utf8(key), sort, op, context: EMPTY_CONTEXT, ...timed };
  }

  sendFirstAttempt(): void {
    this.begunUs = Math.floor(this.cluster.clock.wallMs() * 1000);
    const request = this.attemptOf(undefined);
    const node = this.cluster.member("n1");
    if (this.call.isBatch) node.batch({ reads: [], writes: [request] }, () => {});
    else node.write(request, () => {});
  }

  /** Repeats the call at n2 as a client does, and then writes the key again. */
  repeatAndOverwrite(): void {
    this.cluster.run(this.begunUs / 1000 + REPEATED_MS - this.cluster.clock.wallMs());
    assert.ok(this.cluster.write("n2", this.attemptOf(REPEATED_MS)).ok);
    assert.ok(this.cluster.write("n3", this.requestOf(put("second"))).ok);
  }

  finalValue(): string {
    this.cluster.run(2 * TIMEOUT_MS);
    const reading = { ...this.requestOf(DELETE), level: "ALL", hedge: DEFAULT_HEDGE, readRepair: true } as const;
    const outcome = this.cluster.read("n2", reading);
    assert.ok(outcome.ok);
    return Buffer.from(outcome.view.contents[0]?.value ?? []).toString();
  }

  private attemptOf(repeatedMs: number | undefined): WriteRequest {
    const { op, hasId } = this.call;
    const request = { ...this.requestOf(op), timeoutMs: TIMEOUT_MS - (repeatedMs ?? 0) };
    if (hasId) return { ...request, id: changeIdOf("once", op) };
    return stamped(request, { begunUs: this.begunUs, repeatedMs });
  }
}

for (const [name, call] of Object.entries(CALLS)) {
  test(`a ${name} that waits for the disk during a pause leaves a later write`, () => {
    const scene = new Scene(call);
    const { cluster } = scene;
    cluster.storage("n1").delaySyncs(30);
    scene.sendFirstAttempt();
    cluster.run(15);
    cluster.nodeClock("n1").pause();
    cluster.network.pause("n1");
    scene.repeatAndOverwrite();

    // The node reads the stamps of its peers before it sees that its sync has ended.
    cluster.network.resume("n1");
    cluster.run(10);
    cluster.nodeClock("n1").resume();
    assert.equal(scene.finalValue(), "second");
  });

  test(`a ${name} at a node whose stamps are ahead after a restart leaves a later write`, () => {
    const scene = new Scene(call);
    const { cluster } = scene;
    assert.ok(cluster.write("n1", scene.requestOf(DELETE, "other")).ok);
    cluster.crash("n1");
    cluster.start("n1");
    cluster.run(300);
    const cutOff = () => cluster.network.partition([["n1"], ["n2", "n3"]]);
    // The attempt may read its peers, but its write stays at n1.
    const { commit } = cluster.storage("n1");
    cluster.storage("n1").commit = function (batch, onDone) {
      if (batch.some(({ key }) => Buffer.from(key).includes("ada"))) cutOff();
      commit.call(this, batch, onDone);
    };
    scene.sendFirstAttempt();
    scene.repeatAndOverwrite();

    cluster.storage("n1").commit = commit;
    cluster.network.heal();
    assert.equal(scene.finalValue(), "second");
  });
}
