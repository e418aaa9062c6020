/**
 * The cookie that a response sets for the writes of its request.
 *
 * Of two cookies with one name, a browser keeps the one that arrives last. So each cookie has a name of its own, and
 * only the writes of its request, which keeps many overlapping saves small. Proxies refuse requests with too many
 * cookies, so beyond a limit all responses set one cookie that stands for any writes. Either of two such will do.
 */

import { utf8 } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";
import type { Address } from "../contexts.js";
import type { SeenKeys } from "./seen-keys.js";
import { HASH_SEED } from "./token.js";
import type { SessionCookie } from "./types.js";

/** A browser whose tokens have this many characters, which are 15 saves of one register, gets no further names. */
const RECEIVED_CHARACTERS_MAX = 800;
const WRITTEN_KEYS_MAX = 3;
const VALUE_CHARACTERS_MAX = 150;
const NAME_CHARACTERS = 6;

export class CookieOfWrites {
  private readonly written: Address[] = [];

  constructor(
    private readonly keys: SeenKeys,
    private readonly received: readonly string[],
    private readonly ttlMs: number,
  ) {}

  onWritten(address: Address): void {
    const isSame = ({ bucket, key, sort }: Address) =>
      bucket === address.bucket && key === address.key && sort === address.sort;
    if (this.written.length <= WRITTEN_KEYS_MAX && !this.written.some(isSame)) this.written.push(address);
  }

  cookie(): SessionCookie | undefined {
    const { keys, written } = this;
    const hasAllKeys = written.length <= WRITTEN_KEYS_MAX;
    const value = keys.tokenOf(written);
    if (value === "" && hasAllKeys) return undefined;

    // Browsers count whole seconds.
    const maxAgeMs = 1000 * Math.ceil(this.ttlMs / 1000);
    const hasRoom = value.length <= VALUE_CHARACTERS_MAX && this.received.join("").length < RECEIVED_CHARACTERS_MAX;
    if (!hasAllKeys || !hasRoom) return { name: "murmur-all", value: keys.tokenOfAnyWrites(), maxAgeMs };
    const digest = Buffer.from(hash128(HASH_SEED, utf8(value))).toString("base64url");
    return { name: `murmur-${digest.slice(0, NAME_CHARACTERS)}`, value, maxAgeMs };
  }
}
