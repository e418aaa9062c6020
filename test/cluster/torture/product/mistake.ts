/** What a rewind with `--until` must do to each record, judged by the exports of its two times and of the present. */
import { entriesOf, type Item, itemsOfExport, slotOf } from "./entries.js";

/** The items of each key, or of each cell of a row, by its scope in the model. */
type Records = ReadonlyMap<string, readonly Item[]>;

export interface Mistake {
  readonly wanted: Records;
  readonly damaged: Records;
}

export function recordsOf(exported: string): Records {
  const records = new Map<string, Item[]>();
  for (const item of itemsOfExport(exported)) {
    const record = slotOf(item.key, item.sort);
    records.getOrInsert(record, []).push(item);
  }
  return records;
}

/** The records that must get their wanted content, and those that must be listed and left. All others stay too. */
export function outcomeOf({ wanted, damaged }: Mistake, present: Records): { corrected: string[]; left: string[] } {
  const differs = (one: Records, other: Records) => (record: string) =>
    contentOf(one, record) !== contentOf(other, record);
  const hasChangedSince = differs(damaged, present);
  const due = [...new Set([...wanted.keys(), ...damaged.keys()])]
    .filter(differs(wanted, damaged))
    .filter(differs(wanted, present));
  return { corrected: due.filter((record) => !hasChangedSince(record)), left: due.filter(hasChangedSince) };
}

/** To its undo, the corrections of a rewind are the mistake. */
export function reversed({ wanted, damaged }: Mistake, corrected: readonly string[]): Mistake {
  const only = (records: Records) => new Map([...records].filter(([record]) => corrected.includes(record)));
  return { wanted: only(damaged), damaged: only(wanted) };
}

/** Each sibling counts. The expiry does not, because a rewind keeps it only within seconds. */
function contentOf(records: Records, record: string): string {
  const entries = (records.get(record) ?? []).flatMap((item) => [...entriesOf([item])]);
  return [...new Set(entries.map(([slot, { value }]) => `${slot}${value}`))].sort().join();
}
