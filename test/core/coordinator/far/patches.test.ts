/** The large states of updates cross between regions as patches. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { PatchExpansion } from "../../../../src/core/coordinator/far/patch-expansion.js";
import type { WriteRequest } from "../../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../../src/core/coordinator/update.js";
import { recordDigest } from "../../../../src/core/replica/storage-keys.js";
import type { SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { patchOf } from "../../../../src/util/byte-patch.js";
import { lastingCopy, utf8 } from "../../../../src/util/bytes.js";
import { messageIn } from "../datacenter-cluster.js";
import { succeeded, ThreeRegions } from "./three-regions.js";

const IDS = 2000;
const FEW_KILOBYTES = 3000;

/** A counter that expires, as in the recipe for usage, with an idempotency key for each increment. */
class Usage extends ThreeRegions {
  private count = 0;

  /** Only writes may bring the replicas together. */
  constructor(ids: number, options: Partial<SimClusterOptions> = {}) {
    super({ partitions: 4, limits: { hintRowsMax: 0, syncIntervalMs: 3_600_000 }, ...options });
    while (this.count < ids) {
      const further = Array.from({ length: 99 }, () => this.increment());
      const first = this.increment();
      succeeded(this.write("n1", { ...first, further: further.map(({ op, id }) => ({ op, id })) }));
    }
    this.run(3000);
  }

  increment(more: Partial<WriteRequest> = {}): WriteRequest {
    const op = { kind: "add", by: 1, expiry: { atMs: 2 ** 45, isDefault: false } } as const;
    const id = changeIdOf(`call ${this.count++}`, op);
    return this.requestOf("counter", "usage", op, { id, level: "LOCAL_QUORUM", ...more });
  }

  assertAllCounted(): void {
    this.run(1000);
    for (const node of this.replicasOf("counter", "usage"))
      assert.equal(this.valueAt(node, "counter", "usage", "ONE"), `{"value":${this.count}}`, node);
  }
}

test("an increment sends a few kilobytes from any node and at any level, however many idempotency keys there are", () => {
  const usage = new Usage(IDS, { nodes: 12 });
  // The first increment of a store adds its actor to the table of stamps, which changes every id.
  for (const node of usage.ids) usage.bytesOf(() => usage.write(node, usage.increment()));
  for (const level of ["LOCAL_QUORUM", "QUORUM"] as const) {
    for (const node of usage.ids) {
      const bytes = usage.bytesOf(() => succeeded(usage.write(node, usage.increment({ level }))));
      assert.ok(bytes < FEW_KILOBYTES, `${bytes} bytes from ${node} at ${level}`);
    }
  }
  usage.assertAllCounted();
});

for (const level of ["LOCAL_QUORUM", "QUORUM"] as const) {
  test(`increments at ${level} in all regions at once send a few kilobytes each`, () => {
    const usage = new Usage(IDS / 2);
    const addEverywhere = (rounds: number) => {
      for (let round = 0; round < rounds; round++) {
        for (const node of ["n1", "n2", "n3"]) usage.member(node).write(usage.increment({ level }), succeeded);
        usage.run(100);
      }
    };
    addEverywhere(12);
    const bytes = usage.bytesOf(() => addEverywhere(10));
    assert.ok(bytes / 30 < 2 * FEW_KILOBYTES, `${bytes / 30} bytes for each increment`);
    usage.assertAllCounted();
  });
}

test("a burst of increments sends a few kilobytes each, before any base is confirmed and while anti-entropy runs", () => {
  const usage = new Usage(IDS / 2, { limits: { syncIntervalMs: 500, settleMs: 500 } });
  // The counter has grown so quickly that the last confirmed base lacks most of its idempotency keys.
  const bytes = usage.bytesOf(() => {
    for (let count = 0; count < 20; count++) succeeded(usage.write("n1", usage.increment()));
  });
  assert.ok(bytes / 20 < FEW_KILOBYTES, `${bytes / 20} bytes for each increment`);
  usage.assertAllCounted();
});

test("a write with no time for a second round trip risks no patch", () => {
  const usage = new Usage(100);
  usage.lose(({ kind }) => kind === "sync-shared");
  usage.isolate("ap");
  succeeded(usage.write("n4", usage.increment({ id: undefined })));
  usage.run(300);
  usage.network.heal();
  usage.run(1000);
  // The replicas in ap are 140 ms away, and their record is not the one that this increment changes.
  succeeded(usage.write("n1", usage.increment({ level: "ALL", id: undefined, timeoutMs: 260 })));
  usage.assertAllCounted();
});

test("a replica that has neither base is sent the whole state, and counts only then", () => {
  const usage = new Usage(100);
  usage.crash("n2");
  succeeded(usage.write("n1", usage.increment()));
  usage.run(3000);
  // Anti-entropy must not do the work of the write.
  usage.lose(({ kind }) => kind === "sync-shared");
  usage.start("n2");
  usage.run(5000);
  const everywhere = usage.increment({ level: "ALL", id: undefined });
  const crossings = usage.crossingsOf(() => succeeded(usage.write("n1", everywhere)));
  const messages = crossings.map((crossing) => messageIn(crossing).message);
  const hasLackedBase = messages.some((message) => message.kind === "merge-reply" && message.results.length === 0);
  assert.ok(hasLackedBase);
  usage.assertAllCounted();
});

test("an element that is added to a large set crosses as a patch too", () => {
  const cluster = new ThreeRegions({ partitions: 4 });
  const adding = (add: readonly string[]) => ({ kind: "edit-set", add, remove: [], expiry: undefined }) as const;
  cluster.change("n1", "set", "tags", adding(Array.from({ length: 2000 }, (_, index) => `tag number ${index}`)));
  cluster.run(1000);
  const bytes = cluster.bytesOf(() => cluster.change("n1", "set", "tags", adding(["tag number 1000 and a half"])));
  assert.ok(bytes < FEW_KILOBYTES, `${bytes} bytes`);
  assert.match(cluster.valueAt("n3", "set", "tags", "ONE") ?? "", /and a half/);
});

test("beside a member of the previous release, states cross whole", () => {
  const usage = new Usage(100, { isUpgraded: (node) => node !== "n9" });
  const messages = usage.crossingsOf(() => usage.write("n1", usage.increment())).map((each) => messageIn(each).message);
  const entries = messages.flatMap((message) => (message.kind === "relay" ? message.entries : []));
  assert.deepEqual(
    entries.map(({ patch, isKept }) => patch ?? isKept),
    [undefined, undefined],
  );
});

test("a patch whose result has another digest, or that is malformed, is not merged", () => {
  const storageKey = utf8("key");
  const [base, state] = [utf8(`${"a".repeat(100)}1`), utf8(`${"a".repeat(100)}2`)];
  const digestOf = (bytes: Uint8Array) => lastingCopy(recordDigest(storageKey, bytes));
  const expansion = new PatchExpansion({ latestRecord: () => undefined });
  expansion.expanded("n1", [{ storageKey, state: base, createdAtUs: 1, isKept: true }]);
  const expand = (from: string, bytes: Uint8Array, result: Uint8Array) => {
    const entry = { storageKey, state: bytes, createdAtUs: 1, patch: { base: digestOf(base), result } };
    return expansion.expanded(from, [entry]).map((whole) => Buffer.from(whole.state).toString());
  };
  const patch = patchOf(base, state, 50) as Uint8Array;
  assert.deepEqual(expand("n1", patch, digestOf(state)), [`${"a".repeat(100)}2`]);
  assert.deepEqual(expand("n1", patch, digestOf(base)), []);
  assert.deepEqual(expand("n1", Uint8Array.of(0, 0, 127), digestOf(state)), []);
  assert.deepEqual(expand("n2", patch, digestOf(state)), []);
});
