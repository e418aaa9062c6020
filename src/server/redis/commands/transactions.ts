/**
 * MULTI, EXEC and WATCH. The commands of one key are one change. Different keys lie on different nodes, and nothing
 * changes them in one step.
 */
import {
  type Args,
  bounded,
  type Call,
  type Commands,
  DECIDES,
  joined,
  type Lane,
  laneOf,
  type Plan,
} from "../command.js";
import { isSameTarget, type Target } from "../keyspace.js";
import { caught, NO_ARRAY, OK, Refusal, type Reply } from "../reply.js";
import type { Session } from "../session.js";

const CROSS_SLOT = "CROSSSLOT Keys in request don't hash to the same slot:";
const ONE_KEY = new Refusal(`${CROSS_SLOT} WATCH and its transaction have one key`);
const SEVERAL_KEYS = new Refusal(
  `${CROSS_SLOT} a transaction has one key; with redis: { multi: ordered } in cluster.yaml several run as a pipeline`,
);

function multi(session: Session): Reply {
  if (session.transaction !== undefined) throw new Refusal("ERR MULTI calls can not be nested");
  session.transaction = { calls: [], bytes: 0, isSpoiled: false };
  return OK;
}

/** Ends the transaction and the watch, and returns them. */
function take(session: Session, name: string) {
  const { transaction, watch } = session;
  if (transaction === undefined) throw new Refusal(`ERR ${name} without MULTI`);
  session.forgetTransaction();
  return { ...transaction, watch };
}

function discard(session: Session): Reply {
  take(session, "DISCARD");
  return OK;
}

async function watch(session: Session, keys: Args): Promise<Reply> {
  if (session.transaction !== undefined) throw new Refusal("ERR WATCH inside MULTI is not allowed");
  const earlier = session.watch;
  // Some programs do not wait for this answer. Their EXEC must not run unwatched.
  session.watch = "refused";
  const targets = keys.map((key) => session.target(key, WATCHING, "WATCH"));
  const target = typeof earlier === "object" ? earlier.target : (targets[0] as Target);
  if (!targets.every((each) => isSameTarget(each, target))) throw ONE_KEY;
  session.watch = earlier ?? { target, version: await session.node.queue.versionOf(target) };
  return OK;
}

const WATCHING = { looks: true, reads: true, writes: false, needs: "agreement" } as const;

function unwatch(session: Session): Reply {
  session.watch = undefined;
  return OK;
}

/** Undefined: the command has no keys. As in Redis, wrong arguments fail this command alone. */
function planOf({ command, args, name }: Call): Plan | Refusal | undefined {
  try {
    return "plan" in command ? command.plan(args, name) : undefined;
  } catch (thrown) {
    return caught(thrown);
  }
}

async function exec(session: Session): Promise<Reply> {
  const { calls, bytes, isSpoiled, watch } = take(session, "EXEC");
  if (isSpoiled || watch === "refused")
    throw new Refusal("EXECABORT Transaction discarded because of previous errors.");
  const plans = calls.map(planOf);
  const planned = plans.map((plan) => (plan === undefined || plan instanceof Refusal ? { steps: [] } : plan) as Plan);
  const targets = planned.flatMap(({ steps, name }, index) =>
    steps.map(({ key, use }) => session.target(key, use, name ?? (calls[index] as Call).name)),
  );
  const target = watch?.target ?? targets[0];
  if (target !== undefined && !targets.every((each) => isSameTarget(each, target))) {
    if (watch !== undefined || !session.node.keyspace.isMultiOrdered) throw watch ? ONE_KEY : SEVERAL_KEYS;
    return inOrder(session, calls);
  }
  const steps = bounded(planned.flatMap((plan) => plan.steps));
  // Without agreement another write may come between the read and the change: GET and DEL would delete it unseen.
  const read = steps.slice(0, steps.findLastIndex(({ use }) => use.writes) + 1).find(({ use }) => !use.writes);
  if (read !== undefined) session.target(read.key, DECIDES, "MULTI with a read before a write");
  const replies = target ? await session.submit(target, steps, { levels: session.levels, bytes }, watch?.version) : [];
  if (replies === undefined) return NO_ARRAY;
  let taken = 0;
  // Commands without keys run last, so that a message is published only if the change is made.
  const all = plans.map((plan, index) => {
    if (plan === undefined || plan instanceof Refusal) return plan ?? session.run(calls[index] as Call);
    taken += plan.steps.length;
    return joined(plan, replies.slice(taken - plan.steps.length, taken));
  });
  return Promise.all(all);
}

/** Runs commands as a pipeline does: each has its own outcome, and other clients may come in between. */
async function inOrder(session: Session, calls: readonly Call[]): Promise<Reply> {
  const replies: (Reply | Promise<Reply>)[] = [];
  let [lane, finished]: [Lane, number] = ["any", 0];
  for (const call of calls) {
    if (lane === "alone" || laneOf(call) !== lane || replies.length - finished >= session.node.edge.batchItemsMax) {
      await Promise.all(replies.slice(finished));
      [lane, finished] = [laneOf(call), replies.length];
    }
    replies.push(session.run(call));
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
