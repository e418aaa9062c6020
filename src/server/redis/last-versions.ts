/**
 * The versions that this node has seen last of exact keys, as a coordinator or as a replica, so that a plain SET need not
 * read its key first.
 *
 * A SET needs no old value, but it must not replace one that was written after its client gave up
 * (core/coordinator/passed-write.ts). So it stays conditional. If the version from here is outdated, the write is refused,
 * and the SET reads the key after all.
 */
import { contextOf } from "../../core/crdt/agreement/agreed.js";
import { type Context, highestTimeUs } from "../../core/crdt/causal-context.js";
import type { NodeApi } from "../../core/node/node-api.js";
import type { Target } from "./keyspace.js";

/** When so many keys are known, all are forgotten. A cache or a session store sets a key soon after it has read it. */
const KEYS_MAX = 10_000;
/** Stands for a key that other nodes write too. This node's own writes then say little about its next version. */
const SHARED = "shared";

export class LastVersions {
  private readonly byId = new Map<string, Context | typeof SHARED>();

  constructor(private readonly node: Pick<NodeApi, "probableVersionOf">) {}

  of({ id, bucket, key }: Target): Context | undefined {
    const known = this.byId.get(id);
    if (known === SHARED) return undefined;
    // The record follows the writes of other nodes, but may get this node's own write only after the response.
    const stored = this.node.probableVersionOf({ bucket, key });
    const isLater = stored !== undefined && (known === undefined || stored.timeUs > highestTimeUs(known));
    return isLater ? contextOf(stored) : known;
  }

  onRead(id: string, context: Context): void {
    this.note(id, context);
  }

  onWritten(id: string, context: Context): void {
    if (this.byId.get(id) !== SHARED) this.note(id, context);
  }

  onOutdated(id: string): void {
    this.note(id, SHARED);
  }

  private note(id: string, known: Context | typeof SHARED): void {
    if (this.byId.size >= KEYS_MAX) this.byId.clear();
    this.byId.set(id, known);
  }
}
