/**
 * Puts a new state together from a few decoded entries, and from runs of entries that are copied from packed states
 * (packed-state.ts).
 */
import { Writer } from "../../../util/bytes.js";
import { StampPacker, type StampTable } from "../stamp-encoding.js";
import { type Named, PackedState, type Packing, type WithContext } from "./packed-state.js";

/** The entries of a packed state from the index `from` up to `to`, which is not included. All of them are plain. */
interface Run<State extends WithContext, Entry extends Named> {
  readonly source: PackedState<State, Entry>;
  readonly from: number;
  to: number;
}

/**
 * The entries of a new state that stay in their bytes.
 *
 * A list within an entry can have a rest of its own. Then at least one entry of that list that stays must be decoded, as
 * a *witness*. Without one, the type's lattice would take the list for empty, and drop the entry around it.
 */
export class Rest<State extends WithContext, Entry extends Named> {
  /** The runs, in the order of their names. */
  readonly runs: Run<State, Entry>[] = [];
  /** The rests of the lists within decoded entries, by the names of these entries. */
  readonly within = new Map<string, Rest<State, Entry>>();

  constructor(readonly packing: Packing<State, Entry>) {}

  /** The rest that has all entries but those of these indexes, which ascend and include the irregular ones. */
  static without<State extends WithContext, Entry extends Named>(
    source: PackedState<State, Entry>,
    indexes: readonly number[],
  ): Rest<State, Entry> {
    const rest = new Rest(source.packing);
    let from = 0;
    for (const to of [...indexes, source.count]) {
      if (from < to) rest.add(source, from, to);
      from = to + 1;
    }
    return rest;
  }

  get isEmpty(): boolean {
    return this.runs.length === 0 && this.within.size === 0;
  }

  /** The number of entries in the runs. */
  get count(): number {
    return this.runs.reduce((count, { from, to }) => count + to - from, 0);
  }

  /** The runs of this list, and of all lists within it. */
  get allRuns(): Run<State, Entry>[] {
    return this.runs.concat([...this.within.values()].flatMap(({ allRuns }) => allRuns));
  }

  /** Appends entries, whose names come after those of all earlier ones. */
  add(source: PackedState<State, Entry>, from: number, to: number): void {
    const last = this.runs.at(-1);
    if (last?.source === source && last.to === from) last.to = to;
    else this.runs.push({ source, from, to });
  }

  addWithin(name: string, rest: Rest<State, Entry>): void {
    if (!rest.isEmpty) this.within.set(name, rest);
  }
}

/** The room for decoded entries when a state is assembled: most changes add less. */
const SPARE_BYTES = 256;
const SPARE_BYTES_PER_ENTRY = 64;

/**
 * The state that has the entries of `part` and those of `rest`, which has no name of `part`. Its bytes are exactly those
 * that the type's whole encoding gives.
 */
export function assemble<State extends WithContext, Entry extends Named>(
  part: State,
  rest: Rest<State, Entry>,
): State | PackedState<State, Entry> {
  if (rest.isEmpty) return part;
  const { packing } = rest;
  const entries = packing.entriesOf(part);
  const stamps = new StampPacker();
  // The context has the actors of all plain entries.
  stamps.noteContext(part.context);
  packing.note(stamps, entries);
  const { allRuns } = rest;
  // Mostly an entry with the earliest time stays, and then no run has to be searched for an earlier one.
  for (const { source, from, to } of allRuns) {
    const { earliestAt } = source.index;
    if (earliestAt >= from && earliestAt < to) stamps.noteTime(source.table.earliestUs);
  }
  let bytes = SPARE_BYTES + SPARE_BYTES_PER_ENTRY * entries.length;
  for (const { source, from, to } of allRuns) {
    stamps.noteTime(source.earliestIn(from, to, stamps.earliestUs));
    bytes += (source.offsets[to] as number) - (source.offsets[from] as number);
  }
  const writer = new Writer(bytes);
  packing.writeHead(writer, stamps, part, entries.length + rest.count);
  writeList({ writer, stamps, table: stamps.table() }, entries, rest);
  return new PackedState(packing, writer.finish()).resembling(rest.runs[0]?.source);
}

interface Output {
  readonly writer: Writer;
  readonly stamps: StampPacker;
  readonly table: StampTable;
}

/** Writes decoded entries and runs in the order of their names. */
function writeList<State extends WithContext, Entry extends Named>(
  output: Output,
  entries: readonly Entry[],
  { packing, runs, within }: Rest<State, Entry>,
): void {
  const { writer, stamps, table } = output;
  const write = (entry: Entry) => {
    const rest = within.get(entry.name);
    if (rest === undefined || packing.nesting === undefined) return packing.write(writer, stamps, entry);
    const inner = packing.nesting.writeStart(writer, stamps, entry);
    writer.varint(inner.length + rest.count);
    writeList(output, inner, rest);
  };
  let next = 0;
  for (const { source, from, to } of runs) {
    let copiedTo = from;
    for (let entry = entries[next]; entry !== undefined; entry = entries[++next]) {
      const place = source.placeOf(entry.name, copiedTo, to);
      if (place === to) break;
      if (place > copiedTo) source.copy(writer, table, copiedTo, place);
      write(entry);
      copiedTo = place;
    }
    source.copy(writer, table, copiedTo, to);
  }
  for (const entry of entries.slice(next)) write(entry);
}
