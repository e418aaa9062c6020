/**
 * The cookie that a response sets for the writes of its request.
 *
 * Proxies refuse requests with too many cookies, and overlapping requests cannot know of each other's. So the names are
 * a fixed set: one for each group of keys (token.ts), and one for all keys. Of two cookies with one name, a browser
 * keeps the one that arrives last. So a cookie says only that its keys are read at a quorum, and either of the two will do.
 * For that, the cookies of writes at other majorities, as in another datacenter, have other names.
 * So have those from another division of the buckets (used-majorities.ts).
 */

import { utf8, wordAt } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";
import type { Address } from "../types/address.js";
import { hashOf, type SeenKeys } from "./seen-keys.js";
import { encodeGroupToken, groupOf, HASH_SEED } from "./token.js";
import type { SessionCookie } from "./types.js";
import { areUsual, type Majority, UsedMajorities } from "./used-majorities.js";

export class CookieOfWrites {
  private readonly writtenGroups = new Set<number>();
  /** Those of this request alone. None is forgotten, because the cookie gets its time when it is made. */
  private readonly majorities = new UsedMajorities(() => 0);

  constructor(
    private readonly keys: SeenKeys,
    private readonly ttlMs: number,
  ) {}

  onWritten(address: Address, majorities: readonly Majority[]): void {
    this.majorities.add(majorities, Number.MAX_SAFE_INTEGER);
    this.writtenGroups.add(groupOf(hashOf(address)));
  }

  cookie(): SessionCookie | undefined {
    const { keys, writtenGroups } = this;
    const [group] = writtenGroups;
    if (group === undefined) return undefined;

    // Browsers count whole seconds.
    const maxAgeMs = 1000 * Math.ceil(this.ttlMs / 1000);
    const { untilMs } = keys;
    // The whole session has one mark for all further divisions of the buckets, so they do not each add names.
    const majorities = this.majorities.live.map((own) => ({ ...(keys.majorities.entryOf(own) ?? own), untilMs }));
    const suffix = suffixOf(majorities);
    if (writtenGroups.size > 1)
      return { name: `murmur-all${suffix}`, value: keys.tokenOfAnyWrites(majorities), maxAgeMs };
    return { name: `murmur-${group}${suffix}`, value: encodeGroupToken(group, untilMs, majorities), maxAgeMs };
  }
}

function suffixOf(majorities: readonly Majority[]): string {
  if (areUsual(majorities)) return "";
  const names = majorities.map(({ name, isOfLocalBuckets, division }) => `${isOfLocalBuckets} ${division} ${name}`);
  return `-${wordAt(hash128(HASH_SEED, utf8(names.sort().join())), 0).toString(36)}`;
}
