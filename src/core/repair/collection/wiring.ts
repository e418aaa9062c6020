/**
 * The wiring of tombstone collection: the schedule, the walk that fills it, and the job that works it off.
 */

import type { Merkle } from "../../replica/merkle/tree.js";
import { Schedule, type ScheduleDeps } from "./schedule.js";
import { ScheduleWalk, type ScheduleWalkDeps } from "./schedule-walk.js";
import { TombstoneCollection, type TombstoneCollectionDeps } from "./tombstone-collection.js";

export interface CollectionDeps {
  readonly schedule: Schedule;
  readonly scheduleWalk: ScheduleWalk;
  readonly tombstoneCollection: TombstoneCollection;
}

type Needed = Omit<ScheduleDeps & ScheduleWalkDeps & TombstoneCollectionDeps, "schedule">;

export function openCollection(deps: Needed & { readonly merkle: Pick<Merkle, "deriveWith"> }): CollectionDeps {
  const schedule = new Schedule(deps);
  deps.merkle.deriveWith(schedule);
  const all = { ...deps, schedule };
  return { schedule, scheduleWalk: new ScheduleWalk(all), tombstoneCollection: new TombstoneCollection(all) };
}
