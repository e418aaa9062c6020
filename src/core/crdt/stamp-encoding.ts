/**
 * Compact encoding of many stamps: a table of actors and the earliest time, then each stamp as the number of its actor
 * and its distance from that time.
 *
 * A state repeats few actors, and its changes are close in time, so a stamp
 * takes about six bytes instead of sixteen. Canonical: the actors in the table
 * ascend, and every actor and the earliest time are in use.
 */
import { MalformedBytes, type Reader, type Writer } from "../../util/bytes.js";
import { type Context, covers } from "./causal-context.js";
import { type Actor, compareStamps, type Stamp } from "./stamp.js";

const ACTOR_BYTES = 8;

export interface StampTable {
  /** The actors, ascending. */
  readonly actors: readonly Actor[];
  readonly earliestUs: number;
}

const compareActors = (a: Actor, b: Actor) => (a < b ? -1 : 1);

export function isSameTable(ours: StampTable, theirs: StampTable): boolean {
  const isSame = ours.actors.length === theirs.actors.length && ours.earliestUs === theirs.earliestUs;
  return isSame && ours.actors.every((actor, number) => actor === theirs.actors[number]);
}

/** The table in which the stamps of both can be written. */
export function joinTables(ours: StampTable, theirs: StampTable): StampTable {
  const actors = [...new Set([...ours.actors, ...theirs.actors])].sort(compareActors);
  return { actors, earliestUs: Math.min(ours.earliestUs, theirs.earliestUs) };
}

/** Writes stamps. First `note` every stamp, then write the table, then the stamps. */
export class StampPacker {
  private readonly numbers = new Map<Actor, number>();
  earliestUs: number = Number.MAX_SAFE_INTEGER;
  private lastActor: Actor | undefined;

  note({ timeUs, actor }: Stamp): void {
    if (actor !== this.lastActor) this.numbers.set(actor, 0);
    this.lastActor = actor;
    this.noteTime(timeUs);
  }

  noteContext({ vector, dots }: Context): void {
    for (const stamp of vector) this.note(stamp);
    for (const dot of dots) this.note(dot);
  }

  noteTime(timeUs: number): void {
    if (timeUs < this.earliestUs) this.earliestUs = timeUs;
  }

  hasActor(actor: Actor): boolean {
    return this.numbers.has(actor);
  }

  /** The table for the stamps that were noted. */
  table(): StampTable {
    return { actors: [...this.numbers.keys()].sort(compareActors), earliestUs: this.earliestUs };
  }

  writeTable(writer: Writer): void {
    const { actors } = this.table();
    writer.varint(actors.length);
    actors.forEach((actor, number) => {
      writer.u64(actor);
      this.numbers.set(actor, number);
    });
    writer.u53(this.earliestUs);
  }

  write(writer: Writer, { timeUs, actor }: Stamp): void {
    writer.varint(this.numbers.get(actor) as number).varint(timeUs - this.earliestUs);
  }

  writeContext(writer: Writer, { vector, dots }: Context): void {
    writer.varint(vector.length);
    for (const stamp of vector) this.write(writer, stamp);
    writer.varint(dots.length);
    for (const dot of dots) this.write(writer, dot);
  }
}

/** Reads stamps that a StampPacker wrote, in the same order. */
export class StampUnpacker implements StampTable {
  readonly actors: Actor[] = [];
  readonly earliestUs: number;
  private readonly isUsed: boolean[];
  private isEarliestUsed = false;

  constructor(private readonly reader: Reader) {
    const count = reader.varint();
    if (count > reader.remaining / ACTOR_BYTES) throw new MalformedBytes("more actors than bytes");
    for (let number = 0; number < count; number++) {
      const actor = reader.u64();
      const last = this.actors[number - 1];
      if (last !== undefined && last >= actor) throw new MalformedBytes("actors out of order");
      this.actors.push(actor);
    }
    this.isUsed = this.actors.map(() => false);
    this.earliestUs = reader.u53();
  }

  read(): Stamp {
    const number = this.reader.varint();
    const actor = this.actors[number];
    if (actor === undefined) throw new MalformedBytes("an actor that is not in the table");
    this.isUsed[number] = true;
    const distanceUs = this.reader.varint();
    if (distanceUs === 0) this.isEarliestUsed = true;
    const timeUs = this.earliestUs + distanceUs;
    if (!Number.isSafeInteger(timeUs)) throw new MalformedBytes("a time beyond 2^53");
    return { timeUs, actor };
  }

  readContext(): Context {
    const vector = this.readAscending((last, stamp) => last.actor < stamp.actor);
    const dots = this.readAscending((last, dot) => compareStamps(last, dot) < 0);
    const upTo: Context = { vector, dots: [] };
    if (dots.some((dot) => covers(upTo, dot))) throw new MalformedBytes("a dot that its vector covers");
    return { vector, dots };
  }

  /** Notes that a stamp which was not read here has the earliest time. */
  noteEarliestUsed(): void {
    this.isEarliestUsed = true;
  }

  /** Fails unless everything was read and the whole table was used. */
  end(): void {
    this.reader.end();
    this.endOfStamps();
  }

  /** Fails unless the whole table was used. */
  endOfStamps(): void {
    if (!this.isEarliestUsed || this.isUsed.includes(false))
      throw new MalformedBytes("a table of stamps that never come");
  }

  private readAscending(isInOrder: (last: Stamp, next: Stamp) => boolean): Stamp[] {
    const stamps: Stamp[] = [];
    for (let left = this.reader.varint(); left > 0; left--) {
      const stamp = this.read();
      const last = stamps.at(-1);
      if (last !== undefined && !isInOrder(last, stamp)) throw new MalformedBytes("stamps out of order");
      stamps.push(stamp);
    }
    return stamps;
  }
}
