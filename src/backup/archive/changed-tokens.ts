/**
 * Which keys of a bucket may differ between two times, by the files that the nodes have archived in between.
 *
 * A key is named by its token. So the cells of a row go together, as they must: a clear changes cells that nobody writes.
 */
import { isDeepStrictEqual } from "node:util";
import { storageKeyOfAgreement } from "../../core/replica/agreement/acceptor.js";
import { partsOfHintKey } from "../../core/replica/hint-index.js";
import { bucketIn, SPACE, tokenIn } from "../../core/replica/storage-keys.js";
import type { BackedUpBucket } from "../merged-backup/bucket.js";
import type { Coverage } from "../merged-backup/coverage.js";
import { type ArchiveFile, filesSince, readFile, runsIn } from "./files.js";
import type { Folded } from "./fold.js";

export interface BucketAtTime {
  readonly bucket: BackedUpBucket;
  readonly coverage: Coverage;
  /** By node. */
  readonly folded: ReadonlyMap<string, Folded>;
}

/** Why all keys must be compared. */
type Obstacle = "other-bucket" | "other-layout" | "lacking-replica" | "transactions" | "gap" | "too-many";

/** To look a key up in the backups costs about as much as to walk past so many records. */
const LOOKUP_RECORDS = 20;
/** So many lookups take no noticeable time, however small the store is. */
const FEW_TOKENS = 1000;
/** These take about 25 MiB. */
const TOKENS_MAX = 500_000;

/** `onFile` is awaited before each file is read. */
export async function changedTokens(
  earlier: BucketAtTime,
  later: BucketAtTime,
  onFile: () => Promise<void>,
): Promise<ReadonlySet<bigint> | Obstacle> {
  const obstacle = obstacleBetween(earlier, later);
  if (obstacle !== undefined) return obstacle;

  const records = Math.max(...[...later.folded.values()].map(({ recordsMax }) => recordsMax));
  const tokensMax = Math.min(TOKENS_MAX, Math.max(FEW_TOKENS, records / LOOKUP_RECORDS));
  const tokens = new Set<bigint>();
  for (const [node, folded] of later.folded) {
    const files = filesBetween(earlier.folded.get(node), folded);
    if (files === undefined) return "gap";
    for (const file of files) {
      await onFile();
      if (!addTokens(tokens, folded.nodeFolder, file, later.bucket.storedName)) return "gap";
      if (tokens.size > tokensMax) return "too-many";
    }
  }
  return tokens;
}

/** What can change the content of a key although no node has written any of its records. */
function obstacleBetween(earlier: BucketAtTime, later: BucketAtTime): Obstacle | undefined {
  const differIn = (aspect: (time: BucketAtTime) => unknown) => !isDeepStrictEqual(aspect(earlier), aspect(later));
  if (!earlier.bucket.isKnown || differIn(({ bucket }) => [bucket.storedName, bucket.placement, bucket.isKnown]))
    return "other-bucket";
  if (!isWhole(earlier) || !isWhole(later)) return "lacking-replica";
  if (differIn(({ coverage, folded }) => [coverage.layout.version, [...folded.keys()].sort()])) return "other-layout";

  // The commit of a transaction changes the values of keys that only have its lock.
  const hasTransactions = later.coverage.members.some(({ part }) => part.hasHadTransactions);
  return later.bucket.kind.isAgreed && hasTransactions ? "transactions" : undefined;
}

/** Whether each partition is read from all its replicas and no other node, and all of them had all its records. */
function isWhole({ coverage, bucket }: BucketAtTime): boolean {
  for (let partition = 0; partition < coverage.partitions; partition++) {
    const { replicas, ready, merged } = coverage.of(bucket.placement, partition);
    const isSound = (node: string) => ready.some(({ part, lacksRecords }) => part.node === node && !lacksRecords);
    if (merged.length !== replicas.length || !replicas.every(isSound)) return false;
  }
  return true;
}

/** Returns undefined unless one run leads from the earlier time to the later one. These may build on different backups. */
function filesBetween(earlier: Folded | undefined, { nodeFolder, lastFile }: Folded): ArchiveFile[] | undefined {
  if (earlier?.lastFile === undefined || earlier.lastFile.run !== lastFile?.run) return undefined;
  const files = filesSince(earlier.lastFile, runsIn(nodeFolder));
  const last = files.findIndex(({ number }) => number === lastFile.number);
  return last < 0 ? undefined : files.slice(1, last + 1);
}

/** Returns false if the file cannot be read. A later backup may have taken its place, so that is no error. */
function addTokens(tokens: Set<bigint>, nodeFolder: string, file: ArchiveFile, bucket: string): boolean {
  try {
    for (const { key } of readFile(nodeFolder, file).records) {
      const storageKey = storageKeyOf(key);
      if (storageKey !== undefined && bucketIn(storageKey) === bucket) tokens.add(tokenIn(storageKey));
    }
    return true;
  } catch {
    return false;
  }
}

/** A hint or a record of agreement may have a write that the key's own record lacks. */
function storageKeyOf(key: Uint8Array): Uint8Array | undefined {
  if (key[0] === SPACE.hints) return partsOfHintKey(key).storageKey;
  if (key[0] === SPACE.agreements) return storageKeyOfAgreement(key);
  return key[0] === SPACE.records ? key : undefined;
}
