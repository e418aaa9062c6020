/**
 * What a row of the table of commands is (commands/table.ts), and the functions that make rows.
 *
 * A command on keys only plans: it checks its arguments, and says what to do with each key. key-queue.ts does that, so
 * the same row serves merged and agreed buckets, pipelines and transactions.
 */
import type { DeferredReply, Draft } from "./draft.js";
import type { Levels } from "./levels.js";
import { FailureRefusal } from "./node-requests.js";
import { checkReplyBytes, Refusal, type Reply, sizeOf } from "./reply.js";
import type { Session } from "./session.js";

/** How a command uses its key. */
export interface KeyUse {
  /** It needs the value before it can answer or edit. */
  readonly readsValue: boolean;
  /** Not even the answer depends on the value, so a register need not be read. */
  readonly isBlind?: true;
  /** The roles that a token needs. */
  readonly needsReadRole: boolean;
  readonly writes: boolean;
  /** `merges`: buckets of the type `redis`, or agreed ones. `agreement`: it would lose concurrent writes in any other. */
  readonly needs?: "merges" | "agreement";
}

export const READS: KeyUse = { readsValue: true, needsReadRole: true, writes: false };
/** Changes the key as a whole, or its expiry. */
export const REPLACES: KeyUse = { readsValue: false, needsReadRole: false, writes: true };
/** The same, and nothing depends on what the key had. */
export const OVERWRITES: KeyUse = { ...REPLACES, isBlind: true };
/** Changes a part of the key. */
export const EDITS: KeyUse = { ...REPLACES, needs: "merges" };
/** Changes the key depending on what it has. */
export const DECIDES: KeyUse = { readsValue: true, needsReadRole: true, writes: true, needs: "agreement" };

export type StepWork = (draft: Draft) => DeferredReply;

export interface Step {
  readonly key: string;
  readonly use: KeyUse;
  readonly work: StepWork;
  /** The size of its own value, where a command has several. */
  readonly bytes?: number;
}

export interface Plan {
  readonly steps: readonly Step[];
  /** The reply, from those of all steps. Without it there is one step. */
  readonly join?: (replies: readonly Reply[]) => Reply;
  /** The command with the option that decides on its use, for refusals. */
  readonly name?: string;
}

/** The words after the command's name, or after its key. The row's arity makes sure that those it names are there. */
export type Args = readonly [string, string, string, ...string[]];

export interface KeyCommand {
  /** The number of words, with the name; negative: at least so many. */
  readonly arity: number;
  plan(args: Args, name: string): Plan;
}

export interface SessionCommand {
  readonly arity: number;
  run(session: Session, args: Args): Reply | Promise<Reply>;
  /** See `Lane`. Default: `any`. */
  readonly lane?: Lane;
  /** After MULTI it is `queued`, or `runs` at once. Default: it is refused there. */
  readonly inMulti?: "queued" | "runs";
  /** It needs no token. */
  readonly isOpen?: true;
  /** A subscriber may send it in RESP2. */
  readonly isForSubscribers?: true;
}

export type Command = KeyCommand | SessionCommand;
export type Commands = Readonly<Record<string, Command>>;

/**
 * Which commands of one connection are under way together: those of the same lane, but none with one that is `alone`.
 * So a message is published after the writes that were sent before it. `any` waits for nothing.
 */
export type Lane = "keys" | "messages" | "alone" | "any";

/** A request whose command is known. */
export interface Call {
  readonly name: string;
  readonly command: Command;
  readonly args: Args;
  readonly levels: Levels;
  /** The database of its keys. After MULTI it is that of the last SELECT which was queued. */
  readonly db: number;
  readonly bytes: number;
}

/** The keys of one command that are under way at once. */
export const STEPS_MAX = 256;

export function laneOf({ command, args }: Call): Lane {
  // Later commands would overtake the keys that have not begun.
  if ("plan" in command) return args.length > STEPS_MAX ? "alone" : "keys";
  return command.lane ?? "any";
}

/** The same steps, but reads are refused once the replies are too large together: all are in memory until the last. */
export function withReplyLimit(steps: readonly Step[]): readonly Step[] {
  if (steps.length === 1) return steps;
  let bytes = 0;
  return steps.map((step) => ({
    ...step,
    work(draft) {
      if (!step.use.writes) checkReplyBytes(bytes);
      const reply = step.work(draft);
      if (typeof reply !== "function") bytes += sizeOf(reply);
      return reply;
    },
  }));
}

/** The reply of a command from those of its steps. */
export function joinReplies({ steps, join }: Plan, replies: readonly Reply[]): Reply {
  const refusals = replies.filter((reply) => reply instanceof Refusal);
  const [first] = refusals;
  if (first === undefined) return join === undefined ? (replies[0] as Reply) : join(replies);
  const mayHaveApplied = (each: Refusal) => each instanceof FailureRefusal && each.failure.mayHaveApplied;
  const isPartly = steps.length > 1 && (refusals.length < steps.length || refusals.some(mayHaveApplied));
  if (!isPartly || !steps[0]?.use.writes) return first;
  return new Refusal(
    `INCOMPLETE ${refusals.length} of ${steps.length} keys failed, and the others are written: ${first.text}`,
  );
}

/** A command on one key, its first argument. `prepare` checks the others. */
export function onKey(arity: number, use: KeyUse, prepare: (args: Args, name: string) => StepWork): KeyCommand {
  return { arity, plan: ([key, ...args], name) => ({ steps: [{ key, use, work: prepare(args as never, name) }] }) };
}

/** A command that reads one key, and has no arguments to check. */
export function reading(arity: number, read: (draft: Draft, args: Args) => Reply): KeyCommand {
  return onKey(arity, READS, (args) => (draft) => read(draft, args));
}

/** A command whose arguments are all keys. */
export function onEachKey(use: KeyUse, work: StepWork, join: NonNullable<Plan["join"]>): KeyCommand {
  return { arity: -2, plan: (keys) => ({ steps: keys.map((key) => ({ key, use, work })), join }) };
}
