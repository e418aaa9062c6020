/** The price of yielding over a far link, in virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import type { BatchOutcome, BatchRequest } from "../../../src/core/coordinator/batching/batch.js";
import type { ListOutcome, ListPosition } from "../../../src/core/coordinator/listing/list.js";
import type { WriteRequest } from "../../../src/core/coordinator/requests.js";
import type { RangeOutcome } from "../../../src/core/coordinator/rows/range.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { RoundTrips } from "../../../src/core/membership/round-trips.js";
import { BackgroundRequest } from "../../../src/core/queue/background-queue.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";

const HOW = { bucket: "b", level: "QUORUM", timeoutMs: 10_000, hedge: DEFAULT_HEDGE, readRepair: true } as const;
const KEYS = Array.from({ length: 1000 }, (_, index) => utf8(`k${index}`));
const RATIO_MAX = 2.5;

/** Two nodes in two datacenters, so that a quorum needs both. */
class Scene {
  readonly cluster: SimCluster;
  private hasTraffic = false;

  constructor(roundTripMs: number, partitions = 2) {
    this.cluster = new SimCluster({
      seed: "far",
      nodes: 2,
      partitions,
      replication: 2,
      place: (index) => ({ datacenter: `dc${index + 1}`, rack: "r1" }),
      distanceMs: roundTripMs / 2,
      buckets: { rows: { type: "row", cells: "register" } },
      limits: { peerSilenceMsMax: 3000 },
    });
    this.cluster.startAll(10_000);
    this.readEachSecond();
  }

  private readEachSecond(): void {
    if (this.hasTraffic) this.cluster.member("n1").read({ ...HOW, key: utf8("k"), level: "ONE" }, () => {});
    this.cluster.clock.after(1000, () => this.readEachSecond());
  }

  setTraffic(hasTraffic: boolean): void {
    this.hasTraffic = hasTraffic;
    this.cluster.run(5000);
    assert.equal(this.cluster.member("n1").isBusy, hasTraffic);
  }

  /** How many times as long `work` takes beside one request a second. */
  ratioOf(work: () => unknown, prepare = () => {}): number {
    const [aloneMs = 0, besideMs = 0] = [false, true].map((hasTraffic) => {
      this.setTraffic(hasTraffic);
      prepare();
      const begunMs = this.cluster.clock.nowMs();
      work();
      return this.cluster.clock.nowMs() - begunMs;
    });
    return besideMs / aloneMs;
  }

  batch(request: BatchRequest): void {
    const { reads, writes } = this.cluster.outcomeOf<BatchOutcome>((done) =>
      this.cluster.member("n1").batch(request, done, new BackgroundRequest("a")),
    );
    assert.ok([...reads, ...writes].every(({ ok }) => ok));
  }

  store(more: (key: Uint8Array) => Partial<WriteRequest> = () => ({}), keys = KEYS): void {
    const op = { kind: "put", contentType: "text/plain", value: utf8("v"), expiresAtMs: undefined } as const;
    this.batch({ reads: [], writes: keys.map((key) => ({ ...HOW, key, op, context: EMPTY_CONTEXT, ...more(key) })) });
  }

  /** Lists all entries as an export or a rewind does, and returns the sizes of the pages. */
  walk(level: Level = "QUORUM", clientRoundTripMs = 0): number[] {
    const sizes: number[] = [];
    let after: ListPosition | undefined;
    for (let pages = 0; pages <= KEYS.length; pages++) {
      const request = { ...HOW, level, after, keysMax: 1000, wantsValues: true };
      // A client knows its distance from the second page on.
      const background = new BackgroundRequest("a", 0, true, after ? clientRoundTripMs : 0);
      const page = this.cluster.outcomeOf<ListOutcome>((done) =>
        this.cluster.member("n1").list(request, done, background),
      );
      assert.ok(page.ok);
      this.cluster.run(clientRoundTripMs);
      sizes.push(page.entries?.length ?? 0);
      if (page.next === undefined) return sizes;
      after = page.next;
    }
    assert.fail("the walk does not end");
  }

  readRow(): void {
    const request = { ...HOW, bucket: "rows", key: utf8("row"), from: undefined, to: undefined, cellsMax: 1000 };
    const page = this.cluster.outcomeOf<RangeOutcome>((done) =>
      this.cluster.member("n1").range(request, done, new BackgroundRequest("a")),
    );
    assert.equal(page.ok && page.cells.length, KEYS.length);
  }
}

for (const roundTripMs of [30, 80, 400])
  test(`with replicas ${roundTripMs} ms away, light traffic hardly slows the requests of bulk work`, (context) => {
    const scene = new Scene(roundTripMs);
    scene.store((sort) => ({ bucket: "rows", key: utf8("row"), sort }));
    const ratios = {
      writes: scene.ratioOf(() => scene.store()),
      walk: scene.ratioOf(() => scene.walk()),
      // A rewind reads the records that its walk has found to differ.
      reads: scene.ratioOf(() => scene.batch({ reads: KEYS.map((key) => ({ ...HOW, key })), writes: [] })),
      range: scene.ratioOf(() => scene.readRow()),
    };
    context.diagnostic(JSON.stringify(ratios));
    for (const [name, ratio] of Object.entries(ratios)) assert.ok(ratio <= RATIO_MAX, `${name}: ${ratio}`);
  });

test("large values still cross a far link in small slices", () => {
  const scene = new Scene(80);
  const op = { kind: "put", contentType: "text/plain", value: new Uint8Array(32_768), expiresAtMs: undefined } as const;
  assert.ok(scene.ratioOf(() => scene.store(() => ({ op }), KEYS.slice(0, 20))) > 2);
});

test("a far walk over many nearly empty partitions keeps its wide waves", () => {
  const scene = new Scene(80, 1024);
  scene.store(undefined, KEYS.slice(0, 20));
  assert.ok(scene.ratioOf(() => scene.walk()) <= RATIO_MAX);
});

test("far hints take as many round trips beside light traffic as without, and near ones keep their short steps", () => {
  const ratioAt = (roundTripMs: number) => {
    const scene = new Scene(roundTripMs);
    const { cluster } = scene;
    const left = () => cluster.member("n1").hints()[0]?.hints ?? 0;
    const beginDelivery = () => {
      cluster.crash("n2");
      cluster.run(5000);
      scene.store(() => ({ level: "ONE" }));
      cluster.runUntil(() => left() === KEYS.length);
      cluster.start("n2");
      cluster.runUntil(() => left() < KEYS.length);
    };
    return scene.ratioOf(() => cluster.runUntil(() => left() === 0), beginDelivery);
  };
  const [far, near] = [ratioAt(80), ratioAt(3)];
  assert.ok(far < 1.2 && near > 1.5, `${far} and ${near}`);
});

test("pages stay short where near replicas meet the level, unless the client is far", (context) => {
  for (const [roundTripMs, level] of [
    [0, "QUORUM"],
    [80, "LOCAL_QUORUM"],
  ] as const) {
    const scene = new Scene(roundTripMs);
    scene.store();
    scene.setTraffic(true);
    assert.ok(Math.max(...scene.walk(level, 9)) < 200);
    const ratio = scene.ratioOf(() => scene.walk(level, 80));
    context.diagnostic(`a far client: ${ratio}`);
    assert.ok(ratio <= RATIO_MAX);
  }
});

test("a spell of slow pings makes a peer far only if it is in another datacenter", () => {
  const roundTrips = new RoundTrips();
  for (const ms of [1, ...Array(60).fill(80)]) roundTrips.record("n2", ms);
  assert.deepEqual([roundTrips.leastMs("n2", true), roundTrips.leastMs("n2", false)], [1, 80]);
});

test("beside small requests, a normal batch reaches far replicas in slices, which do not wait for each other", () => {
  const roundTripMs = 80;
  const scene = new Scene(roundTripMs);
  scene.setTraffic(true);
  const { cluster } = scene;
  const startedMs = cluster.clock.nowMs();
  let outcome: BatchOutcome | undefined;
  cluster.member("n1").batch({ reads: KEYS.map((key) => ({ ...HOW, key })), writes: [] }, (ended) => {
    outcome = ended;
  });
  cluster.run(roundTripMs / 2);
  assert.equal(cluster.meter("n1").value("murmur_requests_queued"), 1);
  cluster.runUntil(() => outcome !== undefined);
  assert.ok(outcome?.reads.every(({ ok }) => ok));
  assert.ok(cluster.clock.nowMs() - startedMs < 3 * roundTripMs);
});
