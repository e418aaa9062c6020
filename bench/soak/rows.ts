/** The loads of row buckets: queues, which their consumers trim, and time series, whose points expire. */
import type { Bucket } from "../../src/client/types/bucket-types.js";
import { fraction } from "../../src/util/seeded-random.js";
import { forAll, type Load, type LoadParts, namesOf, TEXT, type Versioned, zipfian } from "./load.js";
import { Registers } from "./model.js";
import { TTL_MS } from "./waits.js";

const QUEUES = 20;
const SERIES = 50;
const PAGE_CELLS = 20;

/** A key whose cells are numbered in the order of their puts. */
class NumberedRow {
  /** The number of the next new cell. */
  end = 0;
  /** The number of the first cell that no reader has taken. */
  taken = 0;
  /** The numbers of the cells that may have a value. */
  private known: number[] = [];

  constructor(
    private readonly bucket: Bucket,
    private readonly model: Registers,
    private readonly key: string,
  ) {}

  get oldest(): number {
    return this.known[0] ?? this.end;
  }

  append(): Promise<void> {
    this.known.push(this.end);
    const sort = sortOf(this.end++);
    return this.model.put(this.nameOf(sort), (version) => this.bucket.put(this.key, { version, text: TEXT }, { sort }));
  }

  read(from: number, to: number): Promise<void> {
    return this.model.read(this.namesIn(from, to), async () => {
      const found = new Map<string, number | undefined>();
      if (from === to) return found;
      for await (const cell of this.bucket.eachCell<Versioned>(this.key, { from: sortOf(from), to: sortOf(to) }))
        found.set(this.nameOf(cell.sort), cell.value?.version);
      return found;
    });
  }

  trim(to: number): Promise<void> {
    return this.model.delete(this.namesIn(0, to), () => this.bucket.clearCells(this.key, { to: sortOf(to) }));
  }

  forgetDead(): void {
    this.known = this.known.filter((number) => this.model.has(this.nameOf(sortOf(number))));
  }

  private namesIn(from: number, to: number): string[] {
    return this.known.filter((number) => from <= number && number < to).map((number) => this.nameOf(sortOf(number)));
  }

  private nameOf(sort: string): string {
    return `${this.key}/${sort}`;
  }
}

function sortOf(number: number): string {
  return String(number).padStart(12, "0");
}

export function queues({ db, checks, random }: LoadParts): Load {
  const model = new Registers("queues", checks);
  const rows = namesOf("queue", QUEUES).map((key) => new NumberedRow(db.bucket("queues"), model, key));
  const draw = zipfian(random, rows);
  return {
    async operate() {
      const row = draw();
      if (row.end - row.taken < 3 * PAGE_CELLS) return row.append();
      row.taken += PAGE_CELLS;
      const to = row.taken;
      // The consumer reads from the very beginning, so it would meet any trimmed cell that is back.
      await row.read(0, to);
      await row.trim(to);
      row.forgetDead();
    },
    // The mark of a trimmed queue counts as a live record.
    sweep: () => ({ queues: model.sweep() + rows.filter(({ taken }) => taken > 0).length }),
    audit: () => forAll(rows, (row) => row.read(0, row.end)),
  };
}

export function series({ db, checks, random }: LoadParts): Load {
  const model = new Registers("series", checks, TTL_MS);
  const rows = namesOf("sensor", SERIES).map((key) => new NumberedRow(db.bucket("series"), model, key));
  const draw = zipfian(random, rows);
  let turn = 0;
  return {
    operate() {
      const choice = fraction(random);
      if (choice < 0.9) return draw().append();
      // The series are read in turn, so that the points of rare ones are checked before they expire too.
      const row = rows[turn++ % rows.length] as NumberedRow;
      // A read of the oldest points passes all expired ones that are not collected yet.
      if (choice < 0.91) return row.read(0, Math.min(row.end, row.oldest + PAGE_CELLS));
      // The reads overlap, because the last puts may have been under way during the one before.
      const from = Math.max(0, row.taken - PAGE_CELLS / 4);
      row.taken = row.end;
      return row.read(from, row.end);
    },
    sweep() {
      const live = model.sweep();
      for (const row of rows) row.forgetDead();
      return { series: live };
    },
    audit: () => forAll(rows, (row) => row.read(0, row.end)),
  };
}
