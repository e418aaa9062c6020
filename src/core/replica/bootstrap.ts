/**
 * The bootstrap of a new cluster (`--new-cluster`): the operator says that it has never stored anything, so a node is
 * ready though others are not up.
 *
 * The flag often stays in the command that starts a node. After a disk was replaced, an empty node would then be ready,
 * and report "absent" for acknowledged writes. So it takes effect only after the peers that are up have had
 * `startSettleMs` to object. It has no effect if this node has records, or a peer remembers an earlier incarnation of
 * it.
 */

import type { Limits } from "../config/limits.js";
import type { Actor } from "../crdt/stamp.js";
import type { Cancel, World } from "../ports.js";
import type { EmptyDisk } from "./empty-disk.js";
import type { HybridClock } from "./hybrid-clock.js";
import type { Readiness } from "./readiness.js";
import { holdsRecords } from "./storage-keys.js";

interface BootstrapDeps {
  readonly world: Pick<World, "storage" | "clock" | "log">;
  readonly limits: Limits;
  readonly hybridClock: Pick<HybridClock, "actor" | "renew">;
  readonly readiness: Pick<Readiness, "makeAllReady">;
  readonly emptyDisk: Pick<EmptyDisk, "isReplaced" | "withdraw">;
  /** Whether each peer that is up has said what it remembers of this node. */
  readonly haveAllResponded: () => boolean;
}

export class Bootstrap {
  /** The incarnation in which the flag was accepted. */
  private believedAs: Actor | undefined;
  /** Whether this node is ready because of the flag. */
  private isGranted = false;
  private cancelGrant: Cancel | undefined;

  constructor(private readonly deps: BootstrapDeps) {}

  /** The node was started with `--new-cluster`. */
  begin(): void {
    const { world, hybridClock, emptyDisk } = this.deps;
    if (emptyDisk.isReplaced || holdsRecords(world.storage)) {
      const cause = emptyDisk.isReplaced ? "its peers remember an earlier store of it" : "it has stored data";
      world.log.info(`--new-cluster is ignored, because this node is not new: ${cause}`);
      return;
    }
    this.believedAs = hybridClock.actor;
    this.grantLater();
  }

  /** A peer knows this node by this incarnation. */
  onKnownAs(actor: Actor): void {
    const present = this.deps.hybridClock.actor;
    if (actor !== present && this.believedAs === present) this.onObjected();
  }

  /** A peer remembers an earlier store of this node. An earlier process may have accepted the flag. */
  onObjected(): void {
    const { hybridClock, emptyDisk } = this.deps;
    const isGranted = this.isGranted && this.believedAs === hybridClock.actor;
    this.believedAs = undefined;
    this.cancelGrant?.();
    if (emptyDisk.withdraw() || isGranted)
      hybridClock.renew("the node was started with --new-cluster, but its peers remember an earlier store of it");
  }

  stop(): void {
    this.cancelGrant?.();
  }

  private grantLater(): void {
    const { world, limits, hybridClock, readiness } = this.deps;
    this.cancelGrant = world.clock.after(limits.startSettleMs, () => {
      if (this.believedAs !== hybridClock.actor) return;
      if (!this.deps.haveAllResponded()) return this.grantLater();
      this.isGranted = true;
      readiness.makeAllReady();
    });
  }
}
