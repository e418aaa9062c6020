/**
 * What a client's request is about, and which calls to replicas belong to it (coordinator/diagnostics/late-calls.ts).
 */

import { NO_BYTES } from "../../util/bytes.js";
import { tokenOf } from "../../util/hash.js";
import { ticketKeyOf } from "../agreement/tickets/request-ticket.js";
import type { CallFilter } from "../coordinator/diagnostics/late-calls.js";
import type { ReadRequest } from "../coordinator/requests.js";
import { encodeStorageKey, orderedToken } from "../replica/storage-keys.js";
import { storedNameOf } from "../ring/generations.js";
import type { Ring } from "../ring/ring.js";

/** The calls of requests that name no keys. Those that find keys may go on to read them. */
const KINDS = {
  list: ["scan", "read"],
  range: ["range", "reverse-range"],
  find: ["find", "read"],
  changes: ["journal-read", "scan", "read"],
  publish: ["publish"],
} as const;

export type NamedKey = Pick<ReadRequest, "bucket" | "key" | "sort">;

export type RequestScope =
  { readonly keys: readonly NamedKey[] } | { readonly work: keyof typeof KINDS; readonly bucket?: string | undefined };

/** So many keys of a request are looked up. They reach all nodes, and more would make a busy node busier. */
const KEYS_MAX = 256;

export function callFilterOf(scope: RequestScope, ring: Ring): CallFilter {
  const { drops } = ring.topology;
  if ("work" in scope) {
    return {
      storageKeys: [],
      tickets: [],
      kinds: KINDS[scope.work],
      bucket: scope.bucket && storedNameOf(drops, scope.bucket),
    };
  }
  const storageKeyOf = ({ bucket: name, key, sort = NO_BYTES }: NamedKey): Uint8Array => {
    const bucket = storedNameOf(drops, name);
    return encodeStorageKey({
      placement: ring.placementOf(bucket),
      token: orderedToken(tokenOf(key)),
      bucket,
      key,
      sort,
    });
  };
  const storageKeys = scope.keys.slice(0, KEYS_MAX).map(storageKeyOf);
  return {
    storageKeys,
    tickets: storageKeys.map((storageKey) => ticketKeyOf(storageKey, false).name),
    kinds: [],
    bucket: undefined,
  };
}
