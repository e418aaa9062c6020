/**
 * The states that the two ends of a link between datacenters keep in memory, as the bases of patches (patches.ts).
 */

import { patched, patchOf } from "../../../util/byte-patch.js";
import { bytesToMapKey, equalBytes } from "../../../util/bytes.js";
import { MIB } from "../../config/limit.js";
import type { NodeId } from "../../ports.js";
import { unlessUnusable } from "../../replica/damage.js";
import { recordDigest } from "../../replica/storage-keys.js";

export interface PatchBase {
  readonly state: Uint8Array;
  /** The digest of the record with this state. */
  readonly digest: Uint8Array;
}

/** A patch may miss its base and cost a round trip, so it must be at most this share of its state. */
const PATCH_SHARE_MAX = 0.5;
const BYTES_MAX = 32 * MIB;
/** About what the objects of one base take. */
const OBJECT_BYTES = 400;

/** Returns undefined if the patch would save too little. */
export function shortPatchOf(base: PatchBase, state: Uint8Array): Uint8Array | undefined {
  return patchOf(base.state, state, PATCH_SHARE_MAX * state.length);
}

/** The result of a patch, or undefined if its record would not have this digest. */
export function rebuilt(
  storageKey: Uint8Array,
  base: Uint8Array,
  patch: Uint8Array,
  digest: Uint8Array,
): Uint8Array | undefined {
  const result = unlessUnusable(() => patched(base, patch), undefined);
  return result && equalBytes(recordDigest(storageKey, result), digest) ? result : undefined;
}

/** The last few bases of each record and peer, the latest first. The records that have gone longest without one are forgotten. */
export class PatchBases<Base extends PatchBase> {
  private readonly byName = new Map<string, readonly Base[]>();
  private bytes = 0;

  constructor(private readonly basesMax: number) {}

  of(peer: NodeId, storageKey: Uint8Array): readonly Base[] {
    return this.byName.get(nameOf(peer, storageKey)) ?? [];
  }

  /** The state must not be a view of a larger buffer. */
  add(peer: NodeId, storageKey: Uint8Array, base: Base): void {
    const name = nameOf(peer, storageKey);
    const bases = [base, ...(this.byName.get(name) ?? [])].slice(0, this.basesMax);
    this.forget(name);
    this.byName.set(name, bases);
    this.bytes += bytesOf(name, bases);
    for (const oldest of this.byName.keys()) {
      if (this.bytes <= BYTES_MAX) break;
      this.forget(oldest);
    }
  }

  private forget(name: string): void {
    this.bytes -= bytesOf(name, this.byName.get(name) ?? []);
    this.byName.delete(name);
  }
}

/** The name of a record on the link to a peer. */
export function nameOf(peer: NodeId, storageKey: Uint8Array): string {
  return `${peer} ${bytesToMapKey(storageKey)}`;
}

function bytesOf(name: string, bases: readonly PatchBase[]): number {
  return bases.reduce((sum, { state }) => sum + OBJECT_BYTES + name.length + state.length, 0);
}
