/**
 * One node of the search (search.ts), made of the product's deciding functions. Each node sees itself as n1, so nodes
 * with the same file, disk and knowledge share one view, and each decision is computed once.
 */

import assert from "node:assert/strict";
import { Problem } from "../../../src/api/problem.js";
import { putFirstLayout } from "../../../src/core/cluster-log/first-layout.js";
import type { Holding } from "../../../src/core/cluster-log/next-command.js";
import { putStateRecord } from "../../../src/core/cluster-log/records.js";
import type { ClusterState, Command } from "../../../src/core/cluster-log/state.js";
import type { ClusterConfig } from "../../../src/core/config/cluster.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { PeerSettings } from "../../../src/core/membership/peer-settings.js";
import { conflictOf, parseSettings, settingsText } from "../../../src/core/membership/shared-settings.js";
import { type Buckets, bucketsOf } from "../../../src/core/node/buckets.js";
import { LiveConfig } from "../../../src/core/node/live-config.js";
import type { StoreEntry, Write } from "../../../src/core/ports.js";
import { BucketPurge } from "../../../src/core/repair/buckets/bucket-purge.js";
import { type StoredBucket, StoredBuckets } from "../../../src/core/replica/buckets/stored-buckets.js";
import { Replica } from "../../../src/core/replica/replica.js";
import {
  ALL_RECORDS,
  bucketIn,
  encodeRecord,
  encodeStorageKey,
  stateOfRecord,
} from "../../../src/core/replica/storage-keys.js";
import { storedNameOf } from "../../../src/core/ring/generations.js";
import { Ring } from "../../../src/core/ring/ring.js";
import { startRefusals } from "../../../src/server/data-directory.js";
import { creation } from "../../../src/server/layout/bucket-creation.js";
import { mayExist } from "../../../src/server/layout/bucket-keys.js";
import type { ClusterView } from "../../../src/server/layout/cluster-view.js";
import { SimClock } from "../../../src/sim/clock.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { compareBytes, utf8 } from "../../../src/util/bytes.js";

export const NAME = "carts";
const SETTINGS = { none: {}, siblings: { type: "siblings" }, agreed: { isAgreed: true }, fewer: { replication: 2 } };
export type Line = keyof typeof SETTINGS;
export const LINES = Object.keys(SETTINGS) as Line[];

const sample = new SimCluster({ seed: 1, nodes: 3, partitions: 4, buckets: SETTINGS });
export const { layout } = sample;
export const settingsOf = (line: Line) => ({ ...sample.config.defaults, ...SETTINGS[line] });
const STATES = sampleStates();

/** A real encoded state of each type. */
function sampleStates(): Map<string, Uint8Array> {
  sample.startAll(5000);
  const op = { kind: "put", contentType: "", value: utf8("value"), expiresAtMs: undefined } as const;
  for (const bucket of ["register", "siblings", "agreed"]) {
    assert.ok(
      sample.write("n1", { bucket, key: utf8("k"), op, context: EMPTY_CONTEXT, level: "QUORUM", timeoutMs: 1000 }).ok,
    );
  }
  sample.run(1000);
  const records = sample.storage("n1").scan(ALL_RECORDS.from, ALL_RECORDS.to, 10);
  return new Map(records.map(({ key, value }) => [bucketIn(key), stateOfRecord(key, value)]));
}

function fileWith(line: Line): ClusterConfig {
  const buckets = new Map([["cache", settingsOf("fewer")]]);
  return { ...sample.config, buckets: line === "none" ? buckets : buckets.set(NAME, settingsOf(line)) };
}

export interface Knowledge {
  readonly line: Line;
  readonly state: ClusterState | undefined;
  readonly notes: readonly StoredBucket[];
  /** What each peer has last announced, if anything, and whether it responds. */
  readonly peers: readonly { readonly announced: string | undefined; readonly isAlive: boolean }[];
}

export class NodeView {
  readonly live: LiveConfig;
  readonly ring: Ring;
  readonly buckets: Buckets;
  readonly announced: string;
  readonly isRefusedByPeer: boolean;
  /** The address and the type of a record that this node would write. */
  readonly record: StoredBucket;

  constructor(private readonly knowledge: Knowledge) {
    const { line, state, notes, peers } = knowledge;
    this.live = new LiveConfig(fileWith(line), layout, "n1", undefined);
    const { live } = this;
    this.ring = new Ring(layout, "n1", live.config, live.follow(state, notes));
    const peerSettings = new PeerSettings("n1", live.sharedSettings(), { info() {}, warn() {} }, () => {});
    this.announced = settingsText(peerSettings.own);
    const heard = peers.map(({ announced }) => (announced === undefined ? undefined : parseSettings(announced)));
    for (const [index, settings] of heard.entries()) peerSettings.learn(`n${index + 2}`, settings);
    this.isRefusedByPeer = heard.some((theirs) => theirs && conflictOf(peerSettings.own, theirs));

    const noted = new Map(notes.map((note) => [note.bucket, note]));
    this.buckets = bucketsOf({
      config: live.config,
      live,
      ring: this.ring,
      clock: sample.nodeClock("n1"),
      peerSettings,
      clusterState: () => state,
      logged: (name) => state?.buckets.get(name),
      notes: () => noted,
      isRetiring: () => false,
      isClosed: () => false,
      isReserved: () => false,
      isAlive: (node) => peers[Number(node[1]) - 2]?.isAlive ?? true,
      hasHadDrops: () => false,
    });
    const bucket = storedNameOf(state?.topology.drops, NAME);
    this.record = { bucket, type: this.buckets.latticeOf(bucket).name, placement: this.ring.placementOf(bucket) };
  }

  holding(bucket: string, isCertain: boolean): Holding {
    const stored = this.knowledge.notes.find((note) => note.bucket === bucket);
    return { stored, isCertain, inFile: this.live.definitionInFile(NAME) };
  }

  startRefusal(): string | undefined {
    return startRefusals(this.openDisk().storage, this.live.file, "n1")[0]?.sentence;
  }

  /** What an operator's order becomes. The reports have no lists of buckets, as if each list were above its bound. */
  decide(order: Line | "drop", holdings: readonly (Holding | undefined)[]): Command | undefined {
    const { buckets, live, record, ring } = this;
    const reports = holdings.flatMap((holding, index) =>
      holding
        ? [[`n${index + 1}`, { step: ring.topologyVersion, holdings: new Map([[record.bucket, holding]]) }] as const]
        : [],
    );
    const view = {
      state: this.knowledge.state,
      config: live.config,
      reports: new Map(reports),
    } as unknown as ClusterView;
    if (order === "drop") return mayExist(view, NAME) ? buckets.dropCommand(NAME) : undefined;
    const node = { isDropped: buckets.isVacant, unknownBucket: buckets.definitionRefusal };
    const command = creation(
      { node, reports: { clusterLog: () => undefined } } as never,
      view,
      NAME,
      settingsOf(order),
    );
    return command instanceof Problem ? undefined : command;
  }

  /**
   * Runs the real purge and the scrubber's check over these records. Returns the fate of each, and the notes after it.
   */
  purge(stored: readonly StoredBucket[], retired: readonly string[]) {
    const { ring, buckets, live, knowledge } = this;
    const { storage, notes } = this.openDisk();
    const records = stored.map(({ bucket, type, placement }, index) => {
      const key = encodeStorageKey({ bucket, placement, token: BigInt(index), key: utf8("k"), sort: utf8("") });
      return { key, value: encodeRecord(key, STATES.get(type) as Uint8Array) };
    });
    storage.commit(records, () => {});
    const fates = stored.map((): "kept" | "deleted" | "shelved" => "kept");
    const remove = (key: Uint8Array, fate: "deleted" | "shelved", onDone: () => void) => {
      fates[records.findIndex((record) => record.key === key)] = fate;
      storage.commit([{ key, value: undefined }], onDone);
    };

    const purge = new BucketPurge({
      storage,
      ring,
      buckets,
      limits: live.config.limits,
      replica: new Replica(
        { ...buckets, world: { clock: new SimClock() }, ownership: ring, notes } as never,
        undefined as never,
      ),
      hasClusterState: () => knowledge.state !== undefined,
      jobs: {
        add: () => ({ start() {}, wake() {} }),
        throttle: { timed: (work: () => void) => work(), stepSize: (_: string, usual: unknown) => usual },
      },
      directory: { spans: (_: string, from: Uint8Array, to: Uint8Array) => [{ from, to }] },
      merkle: {
        commit: (key: Uint8Array, _: unknown, __: unknown, onDone: () => void) => remove(key, "deleted", onDone),
      },
      shelf: { move: ({ key }: StoreEntry, onDone: () => void) => remove(key, "shelved", onDone) },
    } as never);
    purge.start();
    purge.onScrubbed(records);
    for (const bucket of retired) purge.retire(bucket, () => {});
    for (let isBusy = true; isBusy;) {
      const end = ({ kind }: { kind: string }) => {
        isBusy = kind === "busy";
      };
      purge.step({ waitedMs: 0, count() {}, end, commit: (_, next) => end(next()), tryCommit: assert.fail as never });
    }
    return { fates, notes: [...notes.all.values()] };
  }

  private openDisk() {
    let records: StoreEntry[] = [];
    const durable = (key: Uint8Array) => records.find((record) => compareBytes(record.key, key) === 0)?.value;
    const storage = {
      durable,
      latest: durable,
      scan: (from: Uint8Array, to: Uint8Array) =>
        records.filter(({ key }) => compareBytes(from, key) <= 0 && compareBytes(key, to) < 0),
      commit(writes: readonly Write[], onDone: () => void) {
        for (const { key, value } of writes) {
          records = records.filter((record) => compareBytes(record.key, key) !== 0).concat(value ? { key, value } : []);
        }
        records.sort((a, b) => compareBytes(a.key, b.key));
        onDone();
      },
    };
    const { state } = this.knowledge;
    storage.commit([putFirstLayout(layout), ...(state ? [putStateRecord({ state, bornStep: 1 })] : [])], () => {});
    const notes = new StoredBuckets({ storage, notesMax: 1 } as never);
    for (const note of this.knowledge.notes) notes.note(note);
    return { storage, notes };
  }
}
