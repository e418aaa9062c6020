/**
 * The cookie that a response sets for the writes of its request.
 *
 * Proxies refuse requests with too many cookies, and overlapping requests cannot know of each other's. So the names are
 * a fixed set: one for each group of keys (token.ts), and one for all keys. Of two cookies with one name, a browser
 * keeps the one that arrives last. So a cookie says only that its keys are read at QUORUM, and either of the two will do.
 */

import type { Address } from "../types/address.js";
import { hashOf, type SeenKeys } from "./seen-keys.js";
import { encodeGroupToken, groupOf } from "./token.js";
import type { SessionCookie } from "./types.js";

export class CookieOfWrites {
  private readonly writtenGroups = new Set<number>();

  constructor(
    private readonly keys: SeenKeys,
    private readonly ttlMs: number,
  ) {}

  onWritten(address: Address): void {
    this.writtenGroups.add(groupOf(hashOf(address)));
  }

  cookie(): SessionCookie | undefined {
    const { keys, writtenGroups } = this;
    const [group] = writtenGroups;
    if (group === undefined) return undefined;

    // Browsers count whole seconds.
    const maxAgeMs = 1000 * Math.ceil(this.ttlMs / 1000);
    if (writtenGroups.size > 1) return { name: "murmur-all", value: keys.tokenOfAnyWrites(), maxAgeMs };
    return { name: `murmur-${group}`, value: encodeGroupToken(group, keys.untilMs), maxAgeMs };
  }
}
