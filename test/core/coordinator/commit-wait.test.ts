/** With right clocks, a write that begins after a put was acknowledged wins, although no replica has heard of both. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { callStampOf } from "../../../src/core/coordinator/call-stamp.js";
import type { WriteRequest } from "../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../src/core/coordinator/update.js";
import { contextUpTo, EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";

type Change = Partial<WriteRequest>;

class Scene extends SimCluster {
  private actors = 0n;

  constructor(options: Partial<SimClusterOptions> = {}) {
    super({ seed: "commit wait", bucket: { type: "register", clientStamps: true }, commitMs: 0.1, ...options });
    this.startAll(5000);
  }

  /** The stamp of a client whose copy of the clock is ahead by this time. */
  byClient(aheadMs = 0, context = EMPTY_CONTEXT): Change {
    const begunUs = this.clock.wallUs() + aheadMs * 1000;
    const callStamp = callStampOf(begunUs, ++this.actors, undefined, context);
    return { context, attempt: { begunUs, repeatedMs: undefined }, callStamp };
  }

  /** Returns how long the put has taken. */
  put(at: string, key: string, value: string, change: Change = {}): number {
    const op = { kind: "put", contentType: "", value: utf8(value), expiresAtMs: undefined } as const;
    const request = { bucket: "b", key: utf8(key), op, context: EMPTY_CONTEXT, level: "ONE", timeoutMs: 2000 } as const;
    const beganMs = this.clock.nowMs();
    assert.ok(this.write(at, { ...request, ...change }).ok);
    return this.clock.nowMs() - beganMs;
  }

  /** From now on, what n1 stores reaches the others only after the next write. */
  cutOffFirst(): void {
    this.network.partition([["n1"], ["n2", "n3"]]);
  }

  valueAfterHealing(key: string): string {
    this.network.heal();
    this.run(5000);
    const request = { bucket: "b", key: utf8(key), level: "ALL", timeoutMs: 2000 } as const;
    const outcome = this.read("n2", { ...request, hedge: DEFAULT_HEDGE, readRepair: true });
    assert.ok(outcome.ok);
    return outcome.view.contents.map(({ value }) => Buffer.from(value).toString()).join();
  }
}

const LATER: Readonly<Record<string, readonly [change: (scene: Scene) => Change, result: string]>> = {
  "a put that its node stamps": [() => ({}), "later"],
  "another client's put": [(scene) => scene.byClient(), "later"],
  "another client's delete at QUORUM": [
    (scene) => ({ ...scene.byClient(), op: { kind: "delete" }, level: "QUORUM" }),
    "",
  ],
  "a put with the stamp of the next millisecond": [({ clock }) => ({ stampUs: (clock.wallMs() + 1) * 1000 }), "later"],
};

for (const [name, [change, result]] of Object.entries(LATER)) {
  test(`${name} wins over an acknowledged put, however far that client's copy of the clock was ahead`, () => {
    const scene = new Scene();
    const leadsMs = [0, 0.3, 0.9, 2, 4.5, 12, 600];
    scene.cutOffFirst();
    for (const leadMs of leadsMs) {
      scene.put("n1", `k${leadMs}`, "first", scene.byClient(leadMs));
      scene.put("n2", `k${leadMs}`, "later", change(scene));
    }
    for (const leadMs of leadsMs) assert.equal(scene.valueAfterHealing(`k${leadMs}`), result, `${leadMs} ms`);
  });
}

test("of two puts that nodes stamp within one millisecond, the later wins", () => {
  const scene = new Scene();
  scene.cutOffFirst();
  for (const [first, later] of [
    ["n1", "n2"],
    ["n2", "n1"],
  ] as const) {
    for (let index = 0; index < 5; index++) {
      scene.put(first, `${first}/${index}`, "first");
      scene.put(later, `${first}/${index}`, "later");
    }
  }
  for (let index = 0; index < 10; index++)
    assert.equal(scene.valueAfterHealing(`n${1 + (index % 2)}/${index >> 1}`), "later");
});

test("a put that has gone above a stamp from the near future waits for that time", () => {
  const scene = new Scene();
  const seen = () => contextUpTo({ timeUs: scene.clock.wallUs() + 30_000, actor: 2n });
  scene.cutOffFirst();
  for (const [key, change] of Object.entries({
    client: () => scene.byClient(0, seen()),
    node: () => ({ context: seen() }),
  })) {
    scene.put("n1", key, "first", change());
    scene.put("n2", key, "later");
  }
  for (const key of ["client", "node"]) assert.equal(scene.valueAfterHealing(key), "later");
});

test("a node that has just restarted stamps its puts with the present time, and does not wait", () => {
  const scene = new Scene();
  scene.put("n1", "other", "raises the stored bound");
  scene.crash("n1");
  scene.start("n1");
  scene.run(300);
  scene.cutOffFirst();
  const changes: Record<string, Change> = {
    small: {},
    queued: { op: { kind: "put", contentType: "", value: new Uint8Array(200_000), expiresAtMs: undefined } },
  };
  for (const [key, change] of Object.entries(changes)) {
    assert.ok(scene.put("n1", key, "first", change) < 10);
    scene.put("n2", key, "later", scene.byClient());
  }
  for (const key of Object.keys(changes)) assert.equal(scene.valueAfterHealing(key), "later");
});

test("a stamp from the future does not make the puts of other keys wait, or win over later ones", () => {
  const scene = new Scene();
  scene.put("n3", "other", "ahead", { stampUs: scene.clock.wallUs() + 90_000, level: "ALL" });
  assert.ok(scene.put("n1", "with-id", "first", { id: changeIdOf("once", { kind: "delete" }), level: "QUORUM" }) < 10);
  scene.cutOffFirst();
  assert.ok(scene.put("n1", "k", "first") < 10);
  scene.put("n2", "k", "later", scene.byClient());
  assert.equal(scene.valueAfterHealing("k"), "later");
});

test("a node whose clock is behind follows the stamps of its peers, and does not wait for them", () => {
  const scene = new Scene({ clock: (index) => ({ offsetMs: index === 1 ? 50 : 0 }) });
  scene.put("n2", "other", "tells n1 the time", { level: "ALL" });
  scene.cutOffFirst();
  scene.put("n3", "k", "first", scene.byClient());
  assert.ok(scene.put("n1", "k", "later") < 10);
  assert.ok(scene.put("n1", "other", "later") < 10);
  assert.equal(scene.valueAfterHealing("k"), "later");
});
