/**
 * The types of the entries in the command table (commands/table.ts), and the functions that make such entries.
 *
 * A command on keys only plans: it checks its arguments, and says what to do with each key. key-queue.ts does that, so
 * the same entry serves merged and agreed buckets, pipelines and transactions.
 */

import type { CommandTimes } from "./arrivals.js";
import type { DeferredReply, Draft } from "./draft.js";
import type { Target } from "./keyspace.js";
import type { Levels } from "./levels.js";
import { LongWork } from "./long-work.js";
import { FailureRefusal } from "./node-requests.js";
import {
  asRefusal,
  checkReplyBytes,
  JobRefusal,
  NO_ROOM_FOR_REPLY,
  REPLY_BYTES_MAX,
  REPLY_DROPPED,
  Refusal,
  type Reply,
  sizeOf,
} from "./reply.js";
import type { Session } from "./session.js";

/** How a command uses its key. */
export interface KeyUse {
  /** Whether the command needs the key's value before it can reply or edit. */
  readonly readsValue: boolean;
  /** Set for a blind write: not even the reply depends on the old value, so a register need not be read. */
  readonly isBlind?: true;
  /** Whether the client's token needs the role `read` for the key's bucket. */
  readonly needsReadRole: boolean;
  /** For a write that needs the role `read` only for its reply: what a token without it can send. */
  readonly withoutValue?: string;
  /** Whether the command may change the key. The token then needs the role `write`. */
  readonly writes: boolean;
  /**
   * The kind of bucket that the command needs. `merges` means a bucket of the type `redis`, or an agreed one.
   * `agreement` means an agreed bucket, because in any other the command would lose concurrent writes.
   */
  readonly needs?: "merges" | "agreement";
}

export const READS: KeyUse = { readsValue: true, needsReadRole: true, writes: false };
/** The use of a read that the node makes for its own purposes. INFO counts hits and misses only for `READS`. */
export const INSPECTS: KeyUse = { ...READS };
/** The use of a command that changes the key as a whole, or its expiry. */
export const REPLACES: KeyUse = { readsValue: false, needsReadRole: false, writes: true };
/** The use of a command that replaces the key without regard to its old value. */
export const OVERWRITES: KeyUse = { ...REPLACES, isBlind: true };
/** The use of a command that changes a part of the key, such as one field of a hash. */
export const EDITS: KeyUse = { ...REPLACES, needs: "merges" };
/** The use of an increment, whose reply is the new value. */
export const INCREMENTS: KeyUse = {
  ...EDITS,
  needsReadRole: true,
  withoutValue: "Redis has no increment without one; add to a counter over HTTP, with return=minimal",
};
/** The use of a conditional write: the change depends on the key's present value. */
export const DECIDES: KeyUse = { readsValue: true, needsReadRole: true, writes: true, needs: "agreement" };

/** Reads or edits the draft of one key, and returns the reply for that key. */
export type StepWork = (draft: Draft) => DeferredReply;

/** What a command does with one of its keys. */
export interface CommandStep {
  readonly key: string;
  readonly use: KeyUse;
  readonly work: StepWork;
  /** Is awaited right before `work`. A script runs here. If it rejects, nothing of its command or MULTI is written. */
  readonly prepare?: (draft: Draft) => Promise<void>;
  /** The size of this step's value, in a command that writes several values. */
  readonly bytes?: number;
  /** The size of a large value that the step makes from next to nothing. It waits for room as a read of that size does. */
  readonly madeBytes?: number | undefined;
}

export interface Plan {
  readonly steps: readonly CommandStep[];
  /**
   * Makes the command's reply from the replies of all steps. It is called once, when they are stored, so a script
   * publishes its messages here. A plan without `join` has exactly one step.
   */
  readonly join?: (replies: readonly Reply[]) => Reply | LongWork<Reply>;
  /** How refusals name the command, if an option decides which bucket it needs. An example is `SET NX`. */
  readonly name?: string;
  /**
   * Set if the steps depend on each other. On agreed keys they are one atomic change, which is tried again after a
   * conflict. If their uses allow other keys, they run there one after the other, and the command needs the lane `alone`.
   */
  readonly isAtomic?: true;
}

/** Ends a plan that has lacked keys and written nothing. The session runs this one in its place. */
export class NewPlan extends JobRefusal {
  constructor(readonly plan: Plan) {
    super("TRYAGAIN the command needs further keys");
  }
}

/** The words after the command's name, or after its key. The command's arity makes sure that those it names are there. */
export type Args = readonly [string, string, string, ...string[]];

export interface KeyCommand {
  /** The number of words, including the command's name. A negative arity means at least so many, as in Redis. */
  readonly arity: number;
  /** Set if no other command of the connection may be under way at the same time. */
  readonly lane?: "alone";
  /** Set if the command only reads, and takes any number of keys. */
  readonly readsKeys?: boolean;
  plan(args: Args, name: string): Plan;
}

export interface SessionCommand {
  readonly arity: number;
  run(session: Session, args: Args): Reply | Promise<Reply>;
  /** Which other commands may be under way at the same time. The default is `any`. */
  readonly lane?: Lane;
  /** Whether the command is `queued` after MULTI, or `runs` at once. By default it is refused there. */
  readonly inMulti?: "queued" | "runs";
  /** Set if a client may send the command before it has shown a token. */
  readonly isOpen?: true;
  /** Set if a connection with subscriptions may send the command in RESP2. */
  readonly isForSubscribers?: true;
}

/** An entry whose arguments decide which kind of command it is: a script may have keys or none. */
export interface VaryingCommand {
  readonly arity: number;
  forCall(session: Session, name: string, args: Args): Command;
}

export type Command = KeyCommand | SessionCommand;
export type Commands = Readonly<Record<string, Command>>;

/**
 * Lanes decide which commands of one connection are under way together. Commands of the same lane are, except in the
 * lane `alone`. So a message is published after the writes that were sent before it. A command of the lane `any` does
 * not wait for the other lanes. `large-reads` is for the reads of large-reads.ts, which no queue of a key keeps in order.
 */
export type Lane = "keys" | "large-reads" | "messages" | "alone" | "any";

/** A request whose command is known. */
export interface CommandCall {
  readonly name: string;
  readonly command: Command;
  readonly args: Args;
  readonly levels: Levels;
  /** The database of the command's keys. After MULTI it is the database of the last SELECT that was queued. */
  readonly db: number;
  readonly bytes: number;
  /** Whether the command may be a read of more exact keys than a usual transaction has. */
  readonly mayBeLargeRead?: boolean;
  /** Undefined for a command that has not come by itself, as from a script. */
  readonly times?: CommandTimes;
  /** The keys of the command, once they are found. The log of slow requests shows them. */
  targets?: readonly Target[] | undefined;
  /** Whether a command on keys may write any. It is set when the command has begun. */
  writesKeys?: boolean;
}

/** The commands that list keys. */
export const LISTINGS: ReadonlySet<string> = new Set(["SCAN", "KEYS", "DBSIZE", "FLUSHDB", "FLUSHALL"]);

/** The most keys of one command that are under way at once. */
export const STEPS_MAX = 256;

export function laneOf({ command, args, mayBeLargeRead }: CommandCall): Lane {
  if (!("plan" in command)) return command.lane ?? "any";
  // Later commands would overtake the keys that have not begun.
  if (args.length > STEPS_MAX) return "alone";
  return mayBeLargeRead ? "large-reads" : (command.lane ?? "keys");
}

/**
 * Wraps the steps so that reads are refused once their replies together are too large. All replies stay in memory until
 * the last one is known. A write is still made then, but its reply is dropped. A script fails the whole change instead.
 */
export function withReplyLimit(steps: readonly CommandStep[]): readonly CommandStep[] {
  if (steps.length === 1) return steps;
  let bytes = 0;
  return steps.map(({ prepare, ...step }, index) => ({
    ...step,
    ...(prepare && {
      async prepare(draft) {
        if (index > 0 && bytes > REPLY_BYTES_MAX) throw NO_ROOM_FOR_REPLY;
        await prepare(draft);
      },
    }),
    work(draft) {
      // The steps run again after a conflict.
      if (index === 0) bytes = 0;
      if (!step.use.writes) checkReplyBytes(bytes);
      const reply = step.work(draft);
      if (typeof reply === "function") return reply;
      const size = sizeOf(reply);
      if (size > 0 && bytes > REPLY_BYTES_MAX) return REPLY_DROPPED;
      bytes += size;
      return reply;
    },
  }));
}

/** Makes the reply of a command from the replies of its steps. */
export function joinReplies(plan: Plan, replies: readonly Reply[]): Reply | Promise<Reply> {
  const reply = beginJoin(plan, replies);
  return reply instanceof LongWork ? reply.alone().catch(asRefusal) : reply;
}

/** Joins as `joinReplies` does, for a script, which has a thread of its own and cannot wait. */
export function joinRepliesAtOnce(plan: Plan, replies: readonly Reply[]): Reply {
  const reply = beginJoin(plan, replies);
  return reply instanceof LongWork ? reply.atOnce() : reply;
}

function beginJoin({ steps, join, isAtomic }: Plan, replies: readonly Reply[]): Reply | LongWork<Reply> {
  const refusals = replies.filter((reply) => reply instanceof Refusal);
  const [first] = refusals;
  if (first === undefined) return join === undefined ? (replies[0] as Reply) : join(replies);
  const mayHaveApplied = (each: Refusal) => each instanceof FailureRefusal && each.failure.mayHaveApplied;
  const isPartly = steps.length > 1 && (refusals.length < steps.length || refusals.some(mayHaveApplied));
  if (isAtomic || !isPartly || !steps[0]?.use.writes) return first;
  return new Refusal(
    `INCOMPLETE ${refusals.length} of ${steps.length} keys failed, and the others are written: ${first.text}`,
  );
}

/** Declares a command on one key, which is its first argument. `prepare` checks the other arguments. */
export function onKey(arity: number, use: KeyUse, prepare: (args: Args, name: string) => StepWork): KeyCommand {
  return { arity, plan: ([key, ...args], name) => ({ steps: [{ key, use, work: prepare(args as never, name) }] }) };
}

/** A command that reads one key, and has no arguments to check. */
export function reading(arity: number, read: (draft: Draft, args: Args) => Reply): KeyCommand {
  return onKey(arity, READS, (args) => (draft) => read(draft, args));
}

/** A command whose arguments are all keys. */
export function onEachKey(use: KeyUse, work: StepWork, join: NonNullable<Plan["join"]>): KeyCommand {
  const plan = (keys: Args): Plan => ({ steps: keys.map((key) => ({ key, use, work })), join });
  return { arity: -2, readsKeys: !use.writes, plan };
}
