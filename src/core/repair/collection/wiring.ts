/**
 * The wiring of tombstone collection: the schedule, the walk that fills it, and the job that works it off.
 */

import type { Merkle } from "../../replica/merkle/tree.js";
import { Schedule, type ScheduleParts } from "./schedule.js";
import { ScheduleWalk, type ScheduleWalkParts } from "./schedule-walk.js";
import { TombstoneCollection, type TombstoneCollectionParts } from "./tombstone-collection.js";

export interface CollectionParts {
  readonly schedule: Schedule;
  readonly scheduleWalk: ScheduleWalk;
  readonly tombstoneCollection: TombstoneCollection;
}

type Needed = Omit<ScheduleParts & ScheduleWalkParts & TombstoneCollectionParts, "schedule">;

export function openCollection(parts: Needed & { readonly merkle: Pick<Merkle, "deriveWith"> }): CollectionParts {
  const schedule = new Schedule(parts);
  parts.merkle.deriveWith(schedule);
  const all = { ...parts, schedule };
  return { schedule, scheduleWalk: new ScheduleWalk(all), tombstoneCollection: new TombstoneCollection(all) };
}
