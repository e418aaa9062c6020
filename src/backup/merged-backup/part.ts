/**
 * The backup of one node, opened to read states from it. A state may lie in three places: in its key's record, in a
 * record of agreement, which has an acknowledged change first, and in a hint, which alone has a write at ANY.
 */
import type { Actor } from "../../core/crdt/stamp.js";
import { FORMER_BOUND_US, type IncarnationHistory, incarnationsIn } from "../../core/membership/peer-incarnations.js";
import { INCARNATIONS_KEY } from "../../core/node/wiring.js";
import { type NodeId, StorageDamage } from "../../core/ports.js";
import { acceptedStateIn, agreementKeyOf, storageKeyOfAgreement } from "../../core/replica/agreement/acceptor.js";
import { type StoredBucket, storedBuckets } from "../../core/replica/buckets/stored-buckets.js";
import { hintKey, hintOfRecord, partsOfHintKey } from "../../core/replica/hint-index.js";
import { lastReadyActorIn, lastReadyIn } from "../../core/replica/readiness.js";
import {
  ALL_RECORDS,
  bucketIn,
  isSoundRecord,
  keyIn,
  positionAfter,
  readOwnRecord,
  SPACE,
  stateOfRecord,
} from "../../core/replica/storage-keys.js";
import { equalBytes, hasBit, NO_BYTES } from "../../util/bytes.js";
import { OpenChain, withBackup } from "../backup-entries.js";
import {
  type BackedUpFile,
  type BackedUpIncarnation,
  type Backup,
  filesOf,
  msOfTime,
  type NodeBackup,
} from "../backup-folder.js";
import { type Part, readPart } from "../backup-parts.js";

/** The records of one bucket with `from` <= storage key < `to`. They lie in one partition. */
export interface Span {
  readonly bucket: string;
  readonly from: Uint8Array;
  readonly to: Uint8Array;
  /** If this is set, only the keys that begin with these bytes count. */
  readonly prefix?: Uint8Array | undefined;
}

/** One encoded state of a record. */
export interface Copy {
  readonly storageKey: Uint8Array;
  readonly state: Uint8Array;
}

/** How one of the three places stores the state of a record. */
interface Place {
  keyOf(storageKey: Uint8Array): Uint8Array;
  storageKeyOf(key: Uint8Array): Uint8Array;
  stateOf(key: Uint8Array, record: Uint8Array): Uint8Array | undefined;
}

const RECORDS: Place = { keyOf: (storageKey) => storageKey, storageKeyOf: (key) => key, stateOf: stateOfRecord };
const AGREEMENTS: Place = {
  keyOf: agreementKeyOf,
  storageKeyOf: storageKeyOfAgreement,
  stateOf: (key, record) => acceptedStateIn(stateOfRecord(key, record)),
};

export function hasKeyPrefix(storageKey: Uint8Array, prefix: Uint8Array | undefined): boolean {
  return prefix === undefined || equalBytes(keyIn(storageKey).subarray(0, prefix.length), prefix);
}

export class OpenPart {
  readonly part: Part;
  readonly timeMs: number;
  readonly file: BackedUpFile | undefined;
  /** Whether the store had damaged records, which the backup has left out. */
  readonly lacksRecords: boolean;
  readonly buckets: readonly StoredBucket[];
  private readonly names: ReadonlySet<string>;
  private readonly ready: readonly Uint8Array[];
  private readonly chain: OpenChain;
  private readonly hintTargets: NodeId[] = [];
  private readonly readyActor: Actor | undefined;
  private readonly peers: ReadonlyMap<NodeId, IncarnationHistory>;
  private readonly incarnation: BackedUpIncarnation | undefined;

  constructor(dir: string, node: NodeId, { time, nodes, file }: Backup) {
    const backup = nodes[node] as NodeBackup;
    const files = filesOf(dir, node, backup);
    this.timeMs = msOfTime(time);
    this.file = file;
    this.lacksRecords = backup.damaged > 0;
    this.incarnation = backup.incarnation;
    this.readyActor = withBackup(files, lastReadyActorIn);
    this.peers = incarnationsIn(withBackup(files, (storage) => readOwnRecord(storage, INCARNATIONS_KEY)));
    this.part = readPart(node, time, files);
    this.buckets = withBackup(files, storedBuckets);
    this.names = new Set(this.buckets.map(({ bucket }) => bucket));
    this.ready = withBackup(files, lastReadyIn);
    this.chain = new OpenChain(files);
    try {
      this.findHintTargets();
    } catch (error) {
      this.close();
      throw error;
    }
  }

  wasReady(placement: number, partition: number): boolean {
    return hasBit(this.ready[placement] ?? NO_BYTES, partition);
  }

  /**
   * Whether a bucket was converted without some members, and this part has all plain records that counted at the switch,
   * in the partitions in which it was ready.
   */
  knowsPlainRecordsOf(bucket: string): boolean {
    return !this.lacksRecords && this.part.passedSwitches.has(bucket);
  }

  /** Whether the store was an old copy, by its own records or by what one of these parts remembers of it. */
  wasCopy(others: readonly OpenPart[]): boolean {
    const { incarnation, readyActor, timeMs } = this;
    if (incarnation?.isCopy) return true;
    // Without a bound of its own, a store is recognized only by an incarnation that has ended.
    const ownUs = incarnation?.boundUs ?? FORMER_BOUND_US - 1;
    return others.some((other) => {
      const boundUs = readyActor === undefined ? 0 : (other.peers.get(this.part.node)?.boundOf(readyActor) ?? 0);
      // A later part may remember what this store did after its backup.
      return boundUs > ownUs && (other.timeMs <= timeMs || boundUs < timeMs * 1000);
    });
  }

  /** What the node had as a replica. Each sequence is in the order of the storage keys. */
  ownCopies(span: Span, onDamage: () => void): Generator<Copy>[] {
    return [RECORDS, AGREEMENTS].map((place) => this.copies(place, span, onDamage));
  }

  /** What the node kept for others since the given time. */
  hintedCopies(span: Span, sinceMs: number, onDamage: () => void): Generator<Copy>[] {
    const storageKeyOf = (key: Uint8Array) => partsOfHintKey(key).storageKey;
    const stateOf = (key: Uint8Array, record: Uint8Array) => {
      const { createdAtUs, state } = hintOfRecord(key, record);
      return createdAtUs < sinceMs * 1000 ? undefined : state;
    };
    return this.hintTargets.map((target) =>
      this.copies({ keyOf: (storageKey) => hintKey(target, storageKey), storageKeyOf, stateOf }, span, onDamage),
    );
  }

  close(): void {
    this.chain.close();
  }

  /** A damaged record costs only itself. A page that SQLite cannot read ends the sequence. */
  private *copies({ keyOf, storageKeyOf, stateOf }: Place, span: Span, onDamage: () => void): Generator<Copy> {
    const noteDamage = (error: unknown) => {
      if (!(error instanceof StorageDamage)) throw error;
      onDamage();
    };
    try {
      for (const { key, value } of this.chain.records(keyOf(span.from), keyOf(span.to))) {
        const storageKey = storageKeyOf(key);
        const bucket = bucketIn(storageKey);
        // A name that the store has not noted may be the wanted one with a flipped bit, so its record is checked too.
        if (bucket !== span.bucket && this.names.has(bucket)) continue;
        try {
          const state = stateOf(key, value);
          // The prefix is tested after the checksum, or a damaged key would look like a deleted one.
          if (state !== undefined && bucket === span.bucket && hasKeyPrefix(storageKey, span.prefix))
            yield { storageKey, state };
        } catch (error) {
          noteDamage(error);
        }
      }
    } catch (error) {
      noteDamage(error);
    }
  }

  private findHintTargets(): void {
    for (let from: Uint8Array = Uint8Array.of(SPACE.hints); ;) {
      const [first] = this.chain.records(from, Uint8Array.of(SPACE.hints + 1));
      if (first === undefined) return;
      if (!isSoundRecord(first.key, first.value)) {
        from = positionAfter(first.key);
        continue;
      }
      const { target } = partsOfHintKey(first.key);
      this.hintTargets.push(target);
      from = hintKey(target, ALL_RECORDS.to);
    }
  }
}
