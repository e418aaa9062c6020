/**
 * Logs damaged records: the first one with its key and file, then one summary a minute, because a failing disk damages
 * thousands.
 */

import { asBuffer, bytesToMapKey } from "../../util/bytes.js";
import type { Cancel, Clock, Log, Storage } from "../ports.js";
import { bucketIn, keyIn, partitionIn } from "../replica/storage-keys.js";
import { publicNameOf } from "../ring/generations.js";

const INTERVAL_MS = 60_000;

interface DamageLogDeps {
  readonly clock: Clock;
  readonly log: Log;
  readonly storage: Pick<Storage, "file">;
  readonly ring: { readonly partitions: number };
}

export class DamageLog {
  /** The records that were found since the last line, by map key, with their buckets. */
  private found = new Map<string, string>();
  private replaced = 0;
  /** Cancels the next summary. It is undefined while none is due. */
  private cancelSum: Cancel | undefined;

  constructor(private readonly deps: DamageLogDeps) {}

  add(storageKey: Uint8Array): void {
    const bucket = publicNameOf(bucketIn(storageKey));
    this.found.set(bytesToMapKey(storageKey), bucket);
    if (this.cancelSum !== undefined) return;
    const sentence = `a stored record of bucket ${bucket} is damaged; the copies of the other replicas replace it`;
    this.deps.log.warn(sentence, this.placeOf(storageKey));
    this.sumUpLater();
  }

  /** Each such record gets its own line, because nothing else tells the operator which keys to write again. */
  onGivenUp(storageKey: Uint8Array): void {
    const sentence =
      "a damaged record is replaced while too few other replicas are ready, so its last writes may be lost";
    this.deps.log.warn(sentence, this.placeOf(storageKey));
  }

  onReplaced(): void {
    this.replaced++;
  }

  stop(): void {
    this.cancelSum?.();
  }

  private placeOf(storageKey: Uint8Array) {
    const { ring, storage } = this.deps;
    return {
      bucket: publicNameOf(bucketIn(storageKey)),
      key: asBuffer(keyIn(storageKey)).toString(),
      partition: partitionIn(storageKey, ring.partitions),
      file: storage.file,
    };
  }

  private sumUpLater(): void {
    this.cancelSum = this.deps.clock.after(INTERVAL_MS, () => this.sumUp());
  }

  private sumUp(): void {
    const { found, replaced } = this;
    this.cancelSum = undefined;
    if (found.size === 0 && replaced === 0) return;
    this.found = new Map();
    this.replaced = 0;
    const buckets = [...new Set(found.values())].sort().join(", ");
    const sentence = `in the last minute ${found.size} damaged records were found, and ${replaced} were replaced`;
    this.deps.log.warn(sentence, { buckets, file: this.deps.storage.file });
    this.sumUpLater();
  }
}
