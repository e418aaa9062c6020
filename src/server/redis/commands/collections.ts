/**
 * What the commands on hashes, sets and sorted sets have in common.
 */
import { EditedEntries, type EntryList, listOf } from "../../../core/crdt/redis/redis-entries.js";
import type { Collection, ReadonlyEntries } from "../../../core/crdt/redis/redis-value.js";
import { Glob } from "../../../util/glob.js";
import { integer, options, type Pairs, SYNTAX } from "../arguments.js";
import { type Args, EDITS, type KeyCommand, onKey, type Plan, READS, reading, type StepWork } from "../command.js";
import { checkPatterns } from "../patterns.js";
import { Refusal, type Reply, unsupported } from "../reply.js";

export function cardinalityOf(type: Collection): KeyCommand {
  return reading(2, (draft) => draft.entries(type).size);
}

export function removeFrom(type: Collection): KeyCommand {
  return onKey(-3, EDITS, (names) => (draft) => {
    return draft.edit({ kind: "remove", type, entries: names.map((name) => [name, undefined]) });
  });
}

export function cursorOf(text: string): number {
  if (!/^[0-9]{1,20}$/.test(text)) throw new Refusal("ERR invalid cursor");
  return Number(text);
}

/** Parses the option `COUNT` of a scan. */
export function countOf(given: readonly string[] | undefined): number {
  const count = integer(given?.[0] ?? "10");
  if (count < 1) throw SYNTAX;
  return count;
}

/** Steps with `prepare` run in time slices. */
function inSlices({ steps }: Plan): Plan {
  return { steps: steps.map((step) => ({ ...step, prepare: async () => {} })) };
}

/** A match with a pattern of up to so many bytes takes one step for each character. */
const SHORT_PATTERN_BYTES = 31;

/** Redis returns a collection within these bounds in one page, and some applications never ask for a second. */
const ONE_PAGE = { entriesMax: 128, bytesMax: 64 } as const;

/** A collection that was decoded whole comes in one page too, because each further page would decode it again. */
function scanPage(entries: ReadonlyEntries, cursor: number, count: number): { entries: Pairs; next: number } {
  const isShort = (entry: Pairs[0]) => entry.every(({ length }) => length <= ONE_PAGE.bytesMax);
  const isSmall = entries.size <= ONE_PAGE.entriesMax && [...entries].every(isShort);
  return entries instanceof EditedEntries && !isSmall
    ? entries.scan(cursor, count)
    : { entries: [...entries], next: 0 };
}

/** Declares HSCAN, SSCAN or ZSCAN. */
export function scanOf(type: Collection, wordsOf: (entry: Pairs[0]) => readonly string[]): KeyCommand {
  return {
    arity: -3,
    plan([key, given, ...rest]) {
      const cursor = cursorOf(given);
      const { MATCH: [pattern] = ["*"], COUNT } = options(rest, { MATCH: 1, COUNT: 1 });
      const count = countOf(COUNT);
      checkPatterns([pattern]);
      const work: StepWork = (draft) => {
        const glob = new Glob(pattern);
        const { entries, next } = scanPage(draft.entries(type), cursor, count);
        return [String(next), entries.filter(([name]) => glob.matches(name)).flatMap(wordsOf)];
      };
      const plan = { steps: [{ key, use: READS, work }] };
      return pattern.length > SHORT_PATTERN_BYTES ? inSlices(plan) : plan;
    },
  };
}

/** At most `count` different entries, at random. It shuffles their positions, and keeps only those that have moved. */
export function sample(all: ReadonlyEntries, count: number): Pairs {
  const entries = listOf(all);
  const moved = new Map<number, number>();
  return Array.from({ length: Math.min(count, entries.length) }, (_, place) => {
    const other = place + Math.floor(Math.random() * (entries.length - place));
    const position = moved.get(other) ?? other;
    moved.set(other, moved.get(place) ?? place);
    return entries.at(position) as Pairs[0];
  });
}

/** The largest reply with repeated entries, which the size of the key does not bound. */
const REPEATED_BYTES_MAX = 16 * 1024 * 1024;
const FEW_REPEATS = 100;

function sampleWithRepeats(entries: EntryList, count: number): Pairs {
  const drawn: Pairs = [];
  for (let bytes = 0; drawn.length < count && entries.length > 0;) {
    const entry = entries.at(Math.floor(Math.random() * entries.length)) as Pairs[0];
    bytes += entry[0].length + entry[1].length + 64;
    if (bytes > REPEATED_BYTES_MAX)
      throw unsupported(`repeated entries have at most ${REPEATED_BYTES_MAX} bytes: ask for fewer`);
    drawn.push(entry);
  }
  return drawn;
}

/**
 * Declares a command that returns random entries, which may repeat if the count is negative. With `option` the reply
 * has their values too.
 */
export function randomOf(type: Collection, option?: { name: string; reply: (entries: Pairs) => Reply }): KeyCommand {
  const { arity, plan } = onKey(-2, READS, (args: Args) => {
    if (args.length === 0) return (draft) => sample(draft.entries(type), 1)[0]?.[0] ?? null;
    const count = integer(args[0]);
    const hasOption = args.length === 2 && args[1].toUpperCase() === option?.name;
    if (args.length > 1 && !hasOption) throw SYNTAX;
    if (count < -Number.MAX_SAFE_INTEGER) throw new Refusal("ERR value is out of range");
    return (draft) => {
      const entries = draft.entries(type);
      const drawn = count < 0 ? sampleWithRepeats(listOf(entries), -count) : sample(entries, count);
      return hasOption && option ? option.reply(drawn) : drawn.map(([name]) => name);
    };
  });
  // Without slices, all long replies of a pipeline would be made before one is sent.
  return {
    arity,
    plan: (args, name) => (Number(args[1]) < -FEW_REPEATS ? inSlices(plan(args, name)) : plan(args, name)),
  };
}

/** Parses the count of a pop, or returns undefined if none was given. */
export function popCount([count, ...rest]: readonly string[]): number | undefined {
  if (rest.length > 0) throw SYNTAX;
  if (count === undefined || /^(0|[1-9][0-9]{0,17})$/.test(count)) return count === undefined ? count : Number(count);
  throw new Refusal("ERR value is out of range, must be positive");
}
