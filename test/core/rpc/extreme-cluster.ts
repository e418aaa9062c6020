/** A simulated cluster at work, in which fields of the frames between nodes get extreme values on their way. */
import { type BucketConfig, DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { changeIdOf } from "../../../src/core/coordinator/update.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import type { Node } from "../../../src/core/node/node.js";
import { readMessage, writeMessage } from "../../../src/core/rpc/codec.js";
import type { Message } from "../../../src/core/rpc/messages.js";
import { SimRandom } from "../../../src/sim/random.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { MalformedBytes, Reader, utf8, Writer } from "../../../src/util/bytes.js";
import { below, happens, pick, type Random } from "../../../src/util/seeded-random.js";
import { KINDS } from "./any-message.js";
import { Extremes, U32 } from "./extremes.js";

const PUT: Op = { kind: "put", contentType: "text/plain", value: utf8("Ada"), expiresAtMs: undefined };
const ADD = { kind: "add", by: 1 } as const;
const EDIT = { kind: "edit-set", add: ["red"], remove: ["blue"] } as const;
const MAP = { kind: "edit-map", set: [["name", "1"]], counters: [["logins", ADD]], sets: [["tags", EDIT]] } as const;
/** By bucket. */
const OPS: Readonly<Record<string, Op>> = {
  b: PUT,
  agreed: PUT,
  siblings: PUT,
  row: PUT,
  counter: ADD,
  set: EDIT,
  "row of counter": ADD,
  map: { ...MAP, maps: [["home", { ...MAP, maps: [], remove: [] }]], remove: ["age"] },
};

/** So short that tombstones are collected, and a new disk takes part in agreements, within a run. */
const LIMITS = { clockSkewMsMax: 200, writeAgeMsMax: 1000, tombstoneCollectionIntervalMs: 100, syncIntervalMs: 500 };
const STEPS = 240;
const STEP_MS = 25;
/** Of the frames of the kinds that are changed in a run. */
const CHANGED_SHARE = 0.3;

/** Throws what a node throws. Calls `onChanged` with each message that is changed, before it arrives. */
export function runWithExtremes(seed: number, onChanged: (message: Message) => void): void {
  const random = new SimRandom(seed);
  const twoDatacenters = {
    nodes: 5,
    replication: { dc0: 2, dc1: 2 },
    place: (index: number) => ({ datacenter: `dc${index % 2}`, rack: `r${index}` }),
  };
  const cluster = new SimCluster({
    seed,
    partitions: 4,
    types: Object.keys(OPS).slice(2),
    limits: LIMITS,
    bucket: { feed: seed % 2 === 1 },
    ...(seed % 3 === 0 ? twoDatacenters : { nodes: 4 }),
  });
  (cluster.config.buckets as Map<string, BucketConfig>).set("agreed", { ...cluster.config.defaults, isAgreed: true });
  cluster.startAll();
  changeFrames(cluster, random, onChanged);
  for (let step = 0; step < STEPS; step++) {
    // An absent node brings hints and indirect pings, and its empty disk brings syncs.
    if (step === STEPS / 6) cluster.crash("n3");
    if (step === STEPS / 2) {
      if (seed % 2 === 0) cluster.wipe("n3");
      cluster.start("n3");
    }
    request(cluster, random);
    cluster.run(STEP_MS);
  }
  // What the nodes have stored must not end them either.
  for (const id of cluster.ids) cluster.crash(id, "kept");
  cluster.startAll();
}

/** Only some kinds are changed in one run: a cluster in which nothing works does not get far. */
function changeFrames({ network }: SimCluster, random: Random, onChanged: (message: Message) => void): void {
  const extremes = new Extremes(random);
  const kinds = KINDS.filter(() => happens(random, 0.3));
  const change = (frame: Uint8Array): Uint8Array[] => {
    const reader = new Reader(frame);
    const id = reader.u32();
    const layoutVersion = reader.u32();
    const remainingMs = reader.u32();
    const sent = readMessage(reader);
    const frameOf = (message: Message) => {
      const header = [id, layoutVersion, remainingMs].map((value) =>
        happens(random, 0.03) ? pick(random, U32) : value,
      );
      const writer = new Writer().words(Uint32Array.from(header));
      writeMessage(writer, message);
      onChanged(message);
      return writer.finish();
    };
    if (kinds.includes(sent.kind) && happens(random, CHANGED_SHARE)) return [frameOf(extremes.changed(sent))];
    return happens(random, 0.02) ? [frameOf(extremes.invented(pick(random, KINDS))), frame] : [frame];
  };
  const changeUnlessMalformed = (frame: Uint8Array) => {
    try {
      return change(frame);
    } catch (error) {
      // The stamp after the highest one is beyond 2^53. The receiver drops such a frame.
      if (error instanceof MalformedBytes) return [frame];
      throw error;
    }
  };
  const depart = network.depart.bind(network);
  network.depart = (from, to, frames) => depart(from, to, frames.flatMap(changeUnlessMalformed));
}

/** Takes a cursor of a bucket's feed, and waits for the first changes behind it. */
function follow(member: Node, bucket: string): void {
  const asked = { bucket, limit: 3, waitMs: 1000, timeoutMs: 1000, hedge: DEFAULT_HEDGE };
  member.changes({ ...asked, after: undefined }, (first) => {
    if (first.ok) member.changes({ ...asked, after: first.next }, () => {});
  });
}

/** Begins a request of a client, whatever its outcome will be. */
function request(cluster: SimCluster, random: Random): void {
  const running = cluster.ids.filter((id) => cluster.runs(id));
  const member = cluster.member(pick(random, running));
  const [bucket, op] = pick(random, Object.entries(OPS));
  const isRow = bucket.startsWith("row");
  const address = {
    bucket,
    key: utf8(`key ${below(random, 3)}`),
    sort: isRow ? utf8(`${below(random, 3)}`) : undefined,
  };
  const asked = { ...address, level: "QUORUM", timeoutMs: 1000, hedge: DEFAULT_HEDGE, readRepair: true } as const;
  const id = happens(random, 0.3) ? changeIdOf(String(random.u32()), op) : undefined;
  const write = { ...asked, op, id, context: EMPTY_CONTEXT };
  const done = () => {};
  pick(random, [
    () => member.write(write, done),
    () => member.write(write, done),
    () => member.write({ ...write, op: { kind: "delete" }, id: undefined }, done),
    () => member.read(asked, done),
    () => member.batch({ reads: [asked, asked], writes: [write] }, done),
    () => member.list({ ...asked, after: undefined, keysMax: 2 }, done),
    () => member.range({ ...asked, bucket: "row", from: undefined, to: undefined, cellsMax: 2 }, done),
    () => follow(member, bucket),
    () => member.tokens().revoke(String(below(random, 20)), done),
  ])();
}
