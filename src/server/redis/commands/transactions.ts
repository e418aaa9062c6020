/**
 * MULTI, EXEC and WATCH. The commands of a transaction are one change if they have one key, or only exact keys.
 */

import { keysOf, TOO_LARGE, type Watched } from "../atomic-changes.js";
import { type Args, type CommandCall, type Commands, joinReplies, type Lane, laneOf } from "../command.js";
import { lastingTarget, type Target } from "../keyspace.js";
import { ATOMIC_KEYS_MAX } from "../node-requests.js";
import { asRefusal, NO_ARRAY, OK, Refusal, type Reply, replyLimiter } from "../reply.js";
import type { Session } from "../session.js";
import { ABORTED, ONE_KEY, Transaction } from "../transaction.js";

function multi(session: Session): Reply {
  if (session.transaction !== undefined) throw new Refusal("ERR MULTI calls can not be nested");
  session.transaction = new Transaction(session);
  return OK;
}

function discard(session: Session): Reply {
  if (session.transaction === undefined) throw new Refusal("ERR DISCARD without MULTI");
  session.forgetTransaction();
  return OK;
}

async function watch(session: Session, keys: Args): Promise<Reply> {
  if (session.transaction !== undefined) throw new Refusal("ERR WATCH inside MULTI is not allowed");
  const earlier = session.watch ?? [];
  // Some programs do not wait for this response. Their EXEC must not run unwatched.
  session.watch = "refused";
  const targets = keys.map((key) => session.target(session.db, key, WATCHING, "WATCH"));
  if (earlier === "refused") return OK;
  const { keyspace, queue } = session.node;
  const all = keysOf({ targets, watched: earlier });
  if (all.length > 1 && !keyspace.isExact) throw ONE_KEY;
  if (all.length > ATOMIC_KEYS_MAX) throw TOO_LARGE;
  const watchedOf = async (target: Target): Promise<Watched> => {
    const known = earlier.find((each) => each.target.id === target.id);
    if (known !== undefined) return known;
    const version = await queue.versionOf(target);
    return { target: lastingTarget(target), version };
  };
  session.watch = await Promise.all(all.map(watchedOf));
  return OK;
}

const WATCHING = { readsValue: true, needsReadRole: true, writes: false, needs: "agreement" } as const;

function unwatch(session: Session): Reply {
  session.watch = undefined;
  return OK;
}

async function exec(session: Session): Promise<Reply> {
  const { transaction } = session;
  if (transaction === undefined) throw new Refusal("ERR EXEC without MULTI");
  try {
    const reply = await run(session, transaction);
    session.forgetTransaction();
    return reply;
  } catch (thrown) {
    session.abortTransaction(asRefusal(thrown));
    throw thrown;
  }
}

async function run(session: Session, transaction: Transaction): Promise<Reply> {
  const { watch, levels } = session;
  const { queued, steps, targets, bytes, refusal } = transaction;
  if (refusal !== undefined || watch === "refused") throw refusal ?? ABORTED;
  const calls = queued.map(({ call }) => taskOf(session, call));
  if (transaction.isPipeline) return inOrder(session, calls);
  transaction.checkAsOneChange();
  // The token may have been revoked since the commands were queued.
  for (const [index, { use }] of steps.entries()) session.allowUse(use, (targets[index] as Target).bucket);
  const change = { steps, targets, watched: watch ?? [] };
  const replies = await session.changeAtomically(change, { levels, bytes });
  if (replies === undefined) return NO_ARRAY;
  let taken = 0;
  // Commands without keys run last, so that a message is published only if the change is made. The replies of the
  // others are joined in between, which keeps the messages of scripts in their places.
  const tasks = queued.map(({ call, plan }): Task => {
    if (plan === undefined) return taskOf(session, call);
    if (plan instanceof Refusal) return { lane: "messages", run: () => plan };
    const own = replies.slice(taken, taken + plan.steps.length);
    taken += own.length;
    return { lane: "messages", run: () => joinReplies(plan, own) };
  });
  return inOrder(session, tasks);
}

/** What is left to do for one queued command. */
interface Task {
  readonly lane: Lane;
  run(): Reply | Promise<Reply>;
}

function taskOf(session: Session, call: CommandCall): Task {
  return { lane: laneOf(call), run: () => session.runNow(call) };
}

/** Runs commands as a pipeline does: each has its own outcome, and other clients may come in between. */
async function inOrder(session: Session, tasks: readonly Task[]): Promise<Reply[]> {
  const limited = replyLimiter();
  const replies: (Reply | Promise<Reply>)[] = [];
  let lane: Lane = "any";
  let finished: number = 0;
  for (const task of tasks) {
    const hasMany = replies.length - finished >= session.node.edge.batchItemsMax || session.node.queue.isFull;
    if (lane === "alone" || task.lane !== lane || hasMany) {
      await Promise.all(replies.slice(finished));
      lane = task.lane;
      finished = replies.length;
    }
    const reply = task.run();
    replies.push(reply instanceof Promise ? reply.then(limited) : limited(reply));
  }
  return Promise.all(replies);
}

export const TRANSACTION_COMMANDS: Commands = {
  MULTI: { arity: 1, run: multi, inMulti: "runs" },
  EXEC: { arity: 1, run: exec, inMulti: "runs", lane: "alone" },
  DISCARD: { arity: 1, run: discard, inMulti: "runs" },
  WATCH: { arity: -2, run: watch, inMulti: "runs", lane: "alone" },
  UNWATCH: { arity: 1, run: unwatch, inMulti: "queued" },
};
