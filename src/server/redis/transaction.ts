/**
 * A transaction, from MULTI to EXEC: the commands that are queued, and the rules that they must keep together.
 *
 * What cannot run is refused when it is queued, and again by EXEC. EXEC alone would be too late: PHP's client takes any
 * response to it for a list of replies, and waits for these until its socket times out.
 */

import { BEFORE_EXACT, EXACT_LINE } from "../../core/config/cluster.js";
import { lastingCopy } from "../../util/bytes.js";
import { TOO_LARGE } from "./atomic-changes.js";
import { type Args, type CommandCall, type CommandStep, DECIDES, type Plan } from "./command.js";
import { memoryOfPlan } from "./input-budget.js";
import { lastingTarget, type Target } from "./keyspace.js";
import { ATOMIC_KEYS_MAX } from "./node-requests.js";
import { alreadyEncoded, asRefusal, encodeReply, itemsIn, MANY_ITEMS, Refusal, unsupported } from "./reply.js";
import type { Session } from "./session.js";

const CROSS_SLOT = "CROSSSLOT Keys in request don't hash to the same slot:";
const ONLY_EXACT = `unless all its keys are exact, by the line ${EXACT_LINE} in cluster.yaml (${BEFORE_EXACT})`;
export const ONE_KEY: Refusal = new Refusal(`${CROSS_SLOT} a transaction with WATCH has one key, ${ONLY_EXACT}`);
const SEVERAL_KEYS = new Refusal(
  `${CROSS_SLOT} a transaction has one key, ${ONLY_EXACT}; with redis: { multi: ordered } others run as a pipeline`,
);
export const ABORTED: Refusal = new Refusal("EXECABORT Transaction discarded because of previous errors.");

interface Queued {
  readonly call: CommandCall;
  /**
   * The command's plan, or undefined if it has no keys. Wrong arguments give a refusal, which fails this command alone,
   * as in Redis.
   */
  readonly plan: Plan | Refusal | undefined;
}

export class Transaction {
  readonly queued: Queued[] = [];
  bytes = 0;
  /** The memory of the queued commands. */
  keptBytes = 0;
  /** The response to EXEC, once a command could not be queued. */
  refusal: Refusal | undefined;
  /** The database of the next command. */
  db: number;
  /** The steps of all queued commands, and the key of each. */
  readonly steps: CommandStep[] = [];
  readonly targets: Target[] = [];
  /** The ids of all keys, with the watched ones. */
  private readonly ids: Set<string>;
  private areAllExact: boolean;
  private hasRead = false;
  private isDropped = false;
  /** The refusal of a dropped transaction, until a command has got it as its reply. */
  private untold: Refusal | undefined;
  /** The first write that follows a read. */
  private lateWrite: { readonly key: string; readonly db: number } | undefined;

  constructor(private readonly session: Session) {
    this.db = session.db;
    this.ids = new Set(typeof session.watch === "object" ? session.watch.map(({ target }) => target.id) : []);
    const { isExact, isMultiOrdered } = session.node.keyspace;
    // Keys that a rule makes exact must not run as a pipeline either.
    this.areAllExact = isExact || (isMultiOrdered && session.watch === undefined);
  }

  /** Whether the commands cannot be one change, because they have several keys that are not all exact. */
  get isPipeline(): boolean {
    return this.ids.size > 1 && !this.areAllExact;
  }

  /** The memory that a call takes once it is queued. */
  memoryOf(call: CommandCall): number {
    return this.isDropped ? 0 : call.bytes + memoryOfPlan(call);
  }

  /** Frees the queue, and keeps no further command. The next one and EXEC get the refusal. */
  drop(refusal: Refusal): void {
    if (this.isDropped) return;
    for (const { call } of this.queued) this.session.noteRefused(call.name, call.args, refusal);
    this.isDropped = true;
    this.refusal ??= refusal;
    this.untold = refusal;
    this.keptBytes = 0;
    for (const list of [this.queued, this.steps, this.targets]) list.length = 0;
    this.ids.clear();
  }

  /** Queues a call, or throws a refusal. */
  add(given: CommandCall): void {
    const { keyspace, edge } = this.session.node;
    // Words keep their packets alive. Those count with the queued commands, unless refused ones lie between them.
    const call =
      this.refusal === undefined
        ? given
        : { ...given, args: given.args.map((word) => lastingCopy(word)) as unknown as Args };
    const { command, name, args } = call;
    if (this.isDropped) return this.skip(call);
    if ("run" in command && command.inMulti !== "queued") {
      throw unsupported(`${name} is not allowed inside a transaction`);
    }
    this.bytes += call.bytes;
    if (this.bytes > edge.limits.batchBytesMax) {
      throw unsupported(`a transaction has at most ${edge.limits.batchBytesMax} bytes (batchBytesMax)`);
    }
    this.keptBytes += this.memoryOf(call);
    if (name === "SELECT") this.db = keyspace.databaseOf(args[0]);
    const plan = planOf(call);
    try {
      if (plan !== undefined && !(plan instanceof Refusal)) {
        for (const step of stepsOf(plan, this.session)) this.addStep(step, plan.name ?? name);
      }
      // Otherwise a later command on another key may still make it a pipeline.
      if (!keyspace.isMultiOrdered) this.checkAsOneChange();
    } catch (thrown) {
      this.refusal ??= asRefusal(thrown);
      throw thrown;
    }
    this.queued.push({ call, plan });
  }

  /** Only one command is refused, since a client that reads after its whole pipeline must have room for all replies. */
  private skip({ name, args }: CommandCall): void {
    const { untold } = this;
    this.untold = undefined;
    if (untold !== undefined) throw untold;
    this.session.noteRefused(name, args, this.refusal as Refusal);
  }

  private addStep(step: CommandStep, name: string): void {
    const { key, use } = step;
    const { session, db } = this;
    const target = lastingTarget(session.target(db, key, use, name));
    this.steps.push(step);
    this.targets.push(target);
    this.ids.add(target.id);
    this.areAllExact &&= target.kind === "agreed";
    if (this.isPipeline && session.watch !== undefined) throw ONE_KEY;
    if (this.isPipeline && !session.node.keyspace.isMultiOrdered) throw SEVERAL_KEYS;
    if (this.ids.size > ATOMIC_KEYS_MAX && !this.isPipeline) throw TOO_LARGE;
    if (!use.writes) this.hasRead = true;
    else if (this.hasRead) this.lateWrite ??= { key, db };
  }

  /**
   * Refuses a read before a write, unless the bucket is agreed. Elsewhere another write may come between the two: GET
   * and DEL would delete it unseen.
   */
  checkAsOneChange(): void {
    const { lateWrite } = this;
    if (lateWrite === undefined) return;
    this.session.target(lateWrite.db, lateWrite.key, DECIDES, "MULTI with a read before a write");
  }
}

/**
 * The steps of a queued command. A reply of many small items is encoded as soon as it is known. As objects it would take
 * many times the bytes by which the replies of a transaction are limited, and all would be encoded without a pause.
 */
function stepsOf({ steps, join }: Plan, { protocol }: Session): readonly CommandStep[] {
  if (join !== undefined) return steps;
  return steps.map((step) => ({
    ...step,
    work(draft) {
      const reply = step.work(draft);
      if (typeof reply === "function" || itemsIn(reply) < MANY_ITEMS) return reply;
      return alreadyEncoded(encodeReply(reply, protocol));
    },
  }));
}

function planOf({ command, args, name }: CommandCall): Queued["plan"] {
  try {
    return "plan" in command ? command.plan(args, name) : undefined;
  } catch (thrown) {
    return asRefusal(thrown);
  }
}
