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

export function writeStampTable(writer: Writer, { actors, earliestUs }: StampTable): void {
  writer.varint(actors.length);
  for (const actor of actors) writer.u64(actor);
  writer.u53(earliestUs);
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
    const table = this.table();
    for (const [number, actor] of table.actors.entries()) this.numbers.set(actor, number);
    writeStampTable(writer, table);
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
  /** The number of the last stamp's actor. */
  private number = 0;
  private covering: Context | undefined;
  /** For each actor, the time up to which the vector of `covering` covers it. */
  private coveredUs: readonly number[] = [];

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
    return { timeUs: this.readTime(), actor: this.lastActor };
  }

  get lastActor(): Actor {
    return this.actors[this.number] as Actor;
  }

  /** Reads a stamp without making an object of it. Its actor is `lastActor`. */
  readTime(): number {
    const number = this.reader.varint();
    if (number >= this.actors.length) throw new MalformedBytes("an actor that is not in the table");
    this.number = number;
    this.isUsed[number] = true;
    const distanceUs = this.reader.varint();
    if (distanceUs === 0) this.isEarliestUsed = true;
    const timeUs = this.earliestUs + distanceUs;
    if (timeUs > Number.MAX_SAFE_INTEGER) throw new MalformedBytes("a time beyond 2^53");
    return timeUs;
  }

  /** Whether `context` covers the stamp that was read last. For many stamps this is quicker than `covers`. */
  isCovered(last: Stamp, context: Context): boolean {
    if (context !== this.covering) {
      const times = new Map(context.vector.map(({ actor, timeUs }) => [actor, timeUs]));
      this.coveredUs = this.actors.map((actor) => times.get(actor) ?? -1);
      this.covering = context;
    }
    return last.timeUs <= (this.coveredUs[this.number] as number) || covers(context, last);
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
