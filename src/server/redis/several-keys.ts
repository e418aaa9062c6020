/**
 * Chooses how a command on several keys runs: atomically, as a large read, step after step, or with all its keys side by side.
 */
import { TRANSACTION_KEYS_MAX } from "../../core/agreement/transactions/transaction-api.js";
import { type AtomicChange, keysOf, mayWrite } from "./atomic-changes.js";
import { type Args, type Command, type CommandCall, joinReplies, OVERWRITES, type Plan, STEPS_MAX } from "./command.js";
import type { Keyspace, Target } from "./keyspace.js";
import { LargeRead } from "./large-reads.js";
import { isQuorum, type Levels, levelBeforeWrite } from "./levels.js";
import { ATOMIC_KEYS_MAX } from "./node-requests.js";
import { asRefusal, Refusal, type Reply } from "./reply.js";
import type { Session } from "./session.js";

export async function performOnSeveral(session: Session, plan: Plan, call: CommandCall): Promise<Reply> {
  const { keyspace } = session.node;
  if (!plan.isAtomic && !plan.steps.every(({ key }) => keyspace.isAgreed(call.db, key)))
    return session.perform(plan, call);
  const change: AtomicChange = { steps: plan.steps, targets: session.targetsOf(plan, call), watched: [] };
  const isAgreed = change.targets.every(({ kind }) => kind === "agreed");
  if (isAgreed && isLargeRead(session, change, call)) {
    const { node, account, largeReads } = session;
    const reading = new LargeRead(node, plan.steps, change.targets, account).run(largeReads);
    return joinReplies(plan, await node.queue.countKeys(Math.min(plan.steps.length, STEPS_MAX), reading));
  }
  if (isAgreed && (plan.isAtomic || isMadeAtomic(session, change, call))) {
    return joinReplies(plan, (await session.changeAtomically(change, call)) as Reply[]);
  }
  return plan.isAtomic ? stepByStep(session, plan, change.targets, call) : session.perform(plan, call);
}

/** Whether a command may be a large read, as far as that can be told before it is planned. */
export function namesManyExactKeys(keyspace: Keyspace, db: number, command: Command, args: Args): boolean {
  if (args.length <= TRANSACTION_KEYS_MAX || !("plan" in command && command.readsKeys)) return false;
  // Such a command runs alone anyway, and its keys may become exact while it waits for that.
  if (args.length > STEPS_MAX) return true;
  try {
    // The first argument may be the number of keys.
    return keyspace.isAgreed(db, args[1]);
  } catch (thrown) {
    // The command meets this refusal again when it runs, after its token has been checked.
    if (thrown instanceof Refusal) return true;
    throw thrown;
  }
}

function isLargeRead(session: Session, change: AtomicChange, call: CommandCall): boolean {
  if (!call.mayBeLargeRead) return false;
  return keysOf(change).length > TRANSACTION_KEYS_MAX && readsAtQuorum(session, change, call);
}

/**
 * Whether a command that could also run key by key is atomic on these exact keys. Deletes go key by key above the limit,
 * since they leave no mixture of values. An MSET never does, and is refused there.
 */
function isMadeAtomic(session: Session, change: AtomicChange, call: CommandCall): boolean {
  if (change.steps[0]?.use === OVERWRITES) return true;
  if (keysOf(change).length > ATOMIC_KEYS_MAX) return false;
  return mayWrite(change) || readsAtQuorum(session, change, call);
}

/** A client that has chosen another level for its reads gets that level, key by key. */
function readsAtQuorum({ node }: Session, { targets }: AtomicChange, { levels }: CommandCall): boolean {
  return targets.every(({ settings }) => isQuorum(levels.read ?? "QUORUM", settings, node.edge));
}

/** Later steps write what this one reads. After a weak read, RENAME could move a stale value and delete the latest. */
function levelsOfStep({ kind, settings: { consistency } }: Target, levels: Levels): Levels {
  const { read = consistency.read, write = consistency.write } = levels;
  return { read: kind === "agreed" ? "QUORUM" : levelBeforeWrite(read, write), write };
}

/** Runs each step when the one before it is stored, and stops at the first that fails. */
async function stepByStep(session: Session, plan: Plan, targets: readonly Target[], call: CommandCall): Promise<Reply> {
  // A step may carry a whole value, so it shares its message with no other command.
  const bytes = session.node.edge.limits.valueBytesMax;
  const replies: Reply[] = [];
  for (const [index, step] of plan.steps.entries()) {
    const target = targets[index] as Target;
    const job = { levels: levelsOfStep(target, call.levels), bytes };
    const outcome = await session.submit(target, [step], job).catch(asRefusal);
    const reply = outcome instanceof Refusal ? outcome : (outcome?.[0] as Reply);
    if (reply instanceof Refusal) {
      const hasWritten = mayWrite({ steps: plan.steps.slice(0, index) });
      return hasWritten
        ? new Refusal(`INCOMPLETE ${call.name} has written only one of its keys: ${reply.text}`)
        : reply;
    }
    replies.push(reply);
  }
  return joinReplies(plan, replies);
}
