/**
 * The replica's side of patches.ts: rebuilds the states of a write that has come as patches, and keeps bases for the next.
 */

import { equalBytes, lastingCopy } from "../../../util/bytes.js";
import type { NodeId } from "../../ports.js";
import type { Replica } from "../../replica/replica.js";
import { digestOfRecord, isStorageKey, recordDigest } from "../../replica/storage-keys.js";
import type { Entry, MessageOf } from "../../rpc/messages.js";
import { type PatchBase, PatchBases, rebuilt, shortPatchOf } from "./patch-bases.js";

type ReadReply = MessageOf<"conditional-read-reply">;

/** These are the base in use, the next one, and the one before for a write that was overtaken. */
const BASES_PER_SENDER = 3;

export class PatchExpansion {
  private readonly bases = new PatchBases<PatchBase>(BASES_PER_SENDER);

  constructor(private readonly replica: Pick<Replica, "latestRecord">) {}

  /** The entries with their whole states, or none at all if one of them cannot be rebuilt. */
  expanded(from: NodeId, entries: readonly Entry[]): readonly Entry[] {
    if (entries.every(isPlain)) return entries;
    const whole: Entry[] = [];
    for (const entry of entries) {
      const state = this.stateOf(from, entry);
      if (state === undefined) return [];
      whole.push({ ...entry, state, patch: undefined });
    }
    for (const entry of whole) if (entry.isKept) this.keep(from, entry);
    return whole;
  }

  /** The reply to a read, with its state as a patch if this replica keeps the base that the read has named. */
  asPatch(from: NodeId, { records: [record], base }: MessageOf<"conditional-read">, reply: ReadReply): ReadReply {
    const [response] = reply.responses;
    if (base === undefined || record === undefined || response?.state === undefined) return reply;
    const kept = this.keptWith(from, record.storageKey, base);
    const patch = kept && shortPatchOf(kept, response.state);
    if (patch === undefined) return reply;
    const patched = lastingCopy(recordDigest(record.storageKey, response.state));
    return { ...reply, responses: [{ ...response, state: patch }], patched };
  }

  private stateOf(from: NodeId, { storageKey, state, patch }: Entry): Uint8Array | undefined {
    if (patch === undefined) return state;
    const base = this.baseWith(from, storageKey, patch.base);
    return base && rebuilt(storageKey, base, state, patch.result);
  }

  private baseWith(from: NodeId, storageKey: Uint8Array, digest: Uint8Array): Uint8Array | undefined {
    const kept = this.keptWith(from, storageKey, digest);
    if (kept !== undefined || !isStorageKey(storageKey)) return kept?.state;
    const stored = this.replica.latestRecord(storageKey);
    return stored?.record && equalBytes(digestOfRecord(stored.record), digest) ? stored.state : undefined;
  }

  private keptWith(from: NodeId, storageKey: Uint8Array, digest: Uint8Array): PatchBase | undefined {
    return this.bases.of(from, storageKey).find((base) => equalBytes(base.digest, digest));
  }

  private keep(from: NodeId, { storageKey, state }: Entry): void {
    const digest = lastingCopy(recordDigest(storageKey, state));
    const isNew = this.keptWith(from, storageKey, digest) === undefined;
    if (isNew) this.bases.add(from, storageKey, { state: lastingCopy(state), digest });
  }
}

function isPlain({ patch, isKept }: Entry): boolean {
  return patch === undefined && isKept === undefined;
}
