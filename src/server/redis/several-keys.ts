/**
 * Chooses how a command on several keys runs: atomically, step after step, or with all its keys side by side.
 */
import { TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX } from "../../core/agreement/transactions/transaction-api.js";
import { type AtomicChange, keysOf, mayWrite } from "./atomic-changes.js";
import { type CommandCall, joinReplies, type Plan } from "./command.js";
import type { Target } from "./keyspace.js";
import { isQuorum, type Levels, levelBeforeWrite } from "./levels.js";
import { asRefusal, Refusal, type Reply } from "./reply.js";
import type { Session } from "./session.js";

export async function performOnSeveral(session: Session, plan: Plan, call: CommandCall): Promise<Reply> {
  if (!plan.isAtomic && !session.node.keyspace.isExact) return session.perform(plan, call);
  const change: AtomicChange = { steps: plan.steps, targets: session.targetsOf(plan, call), watched: [] };
  const isAgreed = change.targets.every(({ kind }) => kind === "agreed");
  if (isAgreed && (plan.isAtomic || isMadeAtomic(session, change, call))) {
    return joinReplies(plan, (await session.changeAtomically(change, call)) as Reply[]);
  }
  return plan.isAtomic ? stepByStep(session, plan, change.targets, call) : session.perform(plan, call);
}

/** Whether a command that could also run key by key, such as MSET or MGET, is atomic on these exact keys. */
function isMadeAtomic({ node }: Session, change: AtomicChange, { name, bytes, levels }: CommandCall): boolean {
  const fits = keysOf(change).length <= TRANSACTION_KEYS_MAX && bytes <= TRANSACTION_BYTES_MAX;
  // A client that has chosen another level for its reads gets that level.
  if (!mayWrite(change))
    return fits && change.targets.every(({ settings }) => isQuorum(levels.read ?? "QUORUM", settings, node.edge));
  if (!fits) node.atomicChanges.warnNotAtomic(name);
  return fits;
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
