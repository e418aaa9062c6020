/** A copy of a bucket that a reader of its feed keeps. Its cursor outlives drops and restores, after which it must expire. */
import { type Doors, errorOf } from "./doors.js";
import { entriesOf, type Item, itemsOfResult, slotOf } from "./entries.js";
import type { Entries } from "./model.js";

/** A loop over a feed waits through an outage, so each one gets a limit. */
const FOLLOW_MS_MAX = 5000;

export class Mirror {
  private readonly items = new Map<string, Item[]>();
  private cursor = "start";

  constructor(private readonly bucket: string) {}

  get entries(): Entries {
    return entriesOf([...this.items.values()].flat());
  }

  /** Applies the changes since the last call. */
  catchUp(doors: Doors): Promise<void> {
    const limit = new AbortController();
    setTimeout(
      () => limit.abort(errorOf({ code: "timeout", detail: "the feed has not caught up" })),
      FOLLOW_MS_MAX,
    ).unref();
    return doors.client("changes", async (db) => {
      const options = { after: this.cursor, follow: false, signal: limit.signal };
      for await (const change of db.bucket(this.bucket).changes(options)) {
        if (change.kind === "reset") this.items.clear();
        if (change.kind === "put") {
          this.items.set(slotOf(change.key, change.sort), itemsOfResult(change.key, change.sort, change));
        }
        if (change.kind === "delete") this.items.delete(slotOf(change.key, change.sort));
        // The workloads clear only whole rows.
        if (change.kind === "clear") {
          for (const slot of this.items.keys()) if (slot.startsWith(slotOf(change.key))) this.items.delete(slot);
        }
        this.cursor = change.cursor;
      }
    });
  }
}
