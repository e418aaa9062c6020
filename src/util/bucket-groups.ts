/**
 * How a client learns what has changed among thousands of buckets, from any node and without being sent them all.
 *
 * The buckets fall into groups by the hash of their names. `/v1/cluster` returns a *tag* with a digest of each group. A
 * client passes on the tag that it knows, and gets only the buckets of the groups whose digests differ.
 */

import { asBuffer, utf8, wordAt } from "./bytes.js";
import { hash128 } from "./hash.js";

const SEED = 0x62756b74;
const DIGEST_CHARACTERS = 8;
/** The number of groups doubles while they have more buckets than this, until the tag has 2 KB. */
const GROUP_BUCKETS = 24;
const GROUPS_MAX = 256;

interface Named {
  readonly bucket: string;
}

/** A node's buckets, with their tag. */
export class BucketGroups<Bucket extends Named> {
  readonly tag: string;
  private readonly groups: Bucket[][];

  constructor(readonly all: readonly Bucket[]) {
    let count = 1;
    while (count < GROUPS_MAX && count * GROUP_BUCKETS < all.length) count *= 2;
    this.groups = Array.from({ length: count }, () => []);
    for (const each of all) this.groups[groupOf(each, count)]?.push(each);
    const digests = this.groups.map((group) => asBuffer(hash128(SEED, utf8(JSON.stringify(group)))));
    this.tag = digests.map((digest) => digest.toString("base64url").slice(0, DIGEST_CHARACTERS)).join("");
  }

  /** The buckets of the groups that differ from those of the tag `known`. */
  changedSince(known: string): Bucket[] {
    return this.groups.flatMap((group, index) => (isUnchanged(index, known, this.tag) ? [] : group));
  }
}

/** Those of the buckets with the tag `known` that a response with the tag `present` has left out. */
export function unchangedOf<Bucket extends Named>(
  buckets: readonly Bucket[],
  known: string,
  present: string,
): readonly Bucket[] {
  if (known === present) return buckets;
  return buckets.filter((each) => isUnchanged(groupOf(each, known.length / DIGEST_CHARACTERS), known, present));
}

function groupOf({ bucket }: Named, groups: number): number {
  return wordAt(hash128(SEED, utf8(bucket)), 0) % groups;
}

function isUnchanged(group: number, known: string, present: string): boolean {
  const from = group * DIGEST_CHARACTERS;
  return known.length === present.length && known.startsWith(present.slice(from, from + DIGEST_CHARACTERS), from);
}
