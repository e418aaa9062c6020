/**
 * Keeps writes out of a bucket between the question whether it has keys, and the creation that relies on the answer.
 *
 * A command has an effect only at the revision on which it was decided. So a node that has answered stores nothing of
 * the bucket until it knows a later revision, even after a restart. Then the bucket is either created, or that creation
 * can never be. If the creator dies, the node ends the revision itself, with a command that changes nothing.
 */

import type { Clock, Storage } from "../ports.js";
import { publicNameOf } from "../ring/generations.js";
import { putReservations, readReservations } from "./records.js";
import type { ClusterState, Command } from "./state.js";

export interface Reservation extends Pick<ClusterState, "logId" | "revision"> {
  /** The stored name of the bucket before its creation. */
  readonly bucket: string;
}

/** The command that ends a revision without this creation. The previous release knows it too. */
export function commandToGiveUp({ bucket }: Pick<Reservation, "bucket">): Command {
  return { kind: "alter", changes: [], givenUp: publicNameOf(bucket) };
}

export class Reservations {
  private held: readonly (Reservation & { readonly sinceMs: number })[];

  constructor(
    private readonly world: { readonly storage: Storage; readonly clock: Clock },
    state: ClusterState | undefined,
  ) {
    const sinceMs = world.clock.nowMs();
    this.held = readReservations(world.storage).flatMap((each) => (isOpen(each, state) ? { ...each, sinceMs } : []));
  }

  has(bucket: string): boolean {
    return this.held.length > 0 && this.held.some((each) => each.bucket === bucket);
  }

  /** `onDone` comes after all earlier commits. It tells whether this node can vouch that it stores no further write. */
  add(reservation: Reservation, state: ClusterState | undefined, onDone: (isSafe: boolean) => void): void {
    if (!isOpen(reservation, state)) return onDone(reservation.logId === state?.logId);

    const { bucket, logId, revision } = reservation;
    const others = this.held.filter((each) => each.bucket !== bucket || each.revision !== revision);
    this.held = [...others, { bucket, logId, revision, sinceMs: this.world.clock.nowMs() }];
    const record = putReservations(this.held.map(({ sinceMs: _, ...each }) => each));
    this.world.storage.commit([record], (error) => onDone(error === undefined));
  }

  /** The node obeys this state now. The record stays as it is, since the stored state shows what is over. */
  onState(state: ClusterState): void {
    this.held = this.held.filter((each) => isOpen(each, state));
  }

  olderThan(ageMs: number): Reservation | undefined {
    return this.held.find(({ sinceMs }) => this.world.clock.nowMs() - sinceMs > ageMs);
  }
}

/** Whether the creation may still be made, as far as this state tells. */
function isOpen({ logId, revision }: Reservation, state: ClusterState | undefined): boolean {
  return state?.logId === logId && state.revision <= revision;
}
