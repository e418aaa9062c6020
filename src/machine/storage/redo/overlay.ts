/**
 * The entries of a table as they are after some writes that it lacks. Tools read a store with its redo log in this way,
 * and so does a node while SQLite cannot commit.
 */
import type { ScanOrder, StoreEntry, Write } from "../../../core/ports.js";
import { positionAfter } from "../../../core/replica/storage-keys.js";
import { compareBytes } from "../../../util/bytes.js";
import type { Entries } from "../table.js";
import { WriteTable } from "../write-table.js";

export class Overlay implements Entries {
  /** The last write of each key, in the order of the keys. */
  readonly writes: readonly Write[];
  private readonly byKey = new WriteTable();

  constructor(
    private readonly table: Entries,
    writes: readonly Write[],
  ) {
    for (const write of writes) this.byKey.put(write);
    this.writes = this.byKey.writes.toSorted((a, b) => compareBytes(a.key, b.key));
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const write = this.byKey.get(key);
    return write === undefined ? this.table.get(key) : write.value;
  }

  scan(from: Uint8Array, to: Uint8Array, rowsMax: number, bytesMax: number, order?: ScanOrder): StoreEntry[] {
    const rows: StoreEntry[] = [];
    if (rowsMax === 0) return rows;
    let bytes = 0;
    for (const row of this.merged(from, to, { rowsMax, bytesMax, order })) {
      rows.push(row);
      bytes += row.value.length;
      if (rows.length === rowsMax || bytes >= bytesMax) break;
    }
    return rows;
  }

  private *merged(from: Uint8Array, to: Uint8Array, step: ScanStep): Generator<StoreEntry> {
    const direction = step.order === "descending" ? -1 : 1;
    const [first, end] = [this.indexOf(from), this.indexOf(to)];
    let index = direction > 0 ? first : end - 1;
    const { writes } = this;

    function* writtenUpTo(key: Uint8Array | undefined): Generator<StoreEntry> {
      for (; index >= first && index < end; index += direction) {
        const write = writes[index] as Write;
        if (key !== undefined && direction * compareBytes(write.key, key) > 0) return;
        if (write.value !== undefined) yield { key: write.key, value: write.value };
      }
    }

    for (const row of rowsOf(this.table, from, to, step)) {
      yield* writtenUpTo(row.key);
      if (this.byKey.get(row.key) === undefined) yield row;
    }
    yield* writtenUpTo(undefined);
  }

  /** The index of the first write whose key is not below this one. */
  private indexOf(key: Uint8Array): number {
    let low = 0;
    for (let high = this.writes.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (compareBytes((this.writes[middle] as Write).key, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

interface ScanStep {
  readonly rowsMax: number;
  readonly bytesMax: number;
  readonly order: ScanOrder | undefined;
}

/** One scan of the table may not be enough, because the writes may have deleted or shortened its rows. */
function* rowsOf(table: Entries, from: Uint8Array, to: Uint8Array, step: ScanStep): Generator<StoreEntry> {
  for (let range = { from, to }; ;) {
    const rows = table.scan(range.from, range.to, step.rowsMax, step.bytesMax, step.order);
    const last = rows.at(-1);
    if (last === undefined) return;
    yield* rows;
    range = step.order === "descending" ? { from, to: last.key } : { from: positionAfter(last.key), to };
  }
}
