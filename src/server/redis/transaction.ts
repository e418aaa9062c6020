/**
 * A transaction, from MULTI to EXEC: the commands that are queued, and the rules that they must keep together.
 *
 * What cannot run is refused when it is queued, and again by EXEC. EXEC alone would be too late: PHP's client takes any
 * answer to it for a list of replies, and waits for these until its socket times out.
 */
import { type Call, DECIDES, type Plan, type Step } from "./command.js";
import { isSameTarget, type Target } from "./keyspace.js";
import { asRefusal, Refusal, unsupported } from "./reply.js";
import type { Session } from "./session.js";

const CROSS_SLOT = "CROSSSLOT Keys in request don't hash to the same slot:";
export const ONE_KEY: Refusal = new Refusal(`${CROSS_SLOT} WATCH and its transaction have one key`);
const SEVERAL_KEYS = new Refusal(
  `${CROSS_SLOT} a transaction has one key; with redis: { multi: ordered } in cluster.yaml several run as a pipeline`,
);
export const ABORTED: Refusal = new Refusal("EXECABORT Transaction discarded because of previous errors.");

interface Queued {
  readonly call: Call;
  /**
   * The command's plan, or undefined if it has no keys. Wrong arguments give a refusal, which fails this command alone,
   * as in Redis.
   */
  readonly plan: Plan | Refusal | undefined;
}

export class Transaction {
  readonly queued: Queued[] = [];
  bytes = 0;
  /** The answer to EXEC, once a command could not be queued. */
  refusal: Refusal | undefined;
  /** The database of the next command. */
  db: number;
  /** The watched key, or else the first one. */
  target: Target | undefined;
  hasSeveralKeys = false;
  private hasRead = false;
  /** The first write that follows a read. */
  private lateWrite: { readonly key: string; readonly db: number } | undefined;

  constructor(private readonly session: Session) {
    this.db = session.db;
    this.target = typeof session.watch === "object" ? session.watch.target : undefined;
  }

  /** Queues a call, or throws a refusal. */
  add(call: Call): void {
    const { keyspace, edge } = this.session.node;
    const { command, name, args } = call;
    if ("run" in command && command.inMulti !== "queued") {
      throw unsupported(`${name} is not allowed inside a transaction`);
    }
    this.bytes += call.bytes;
    if (this.bytes > edge.limits.batchBytesMax) {
      throw unsupported(`a transaction has at most ${edge.limits.batchBytesMax} bytes (batchBytesMax)`);
    }
    if (name === "SELECT") this.db = keyspace.databaseOf(args[0]);
    const plan = planOf(call);
    try {
      if (plan !== undefined && !(plan instanceof Refusal)) {
        for (const step of plan.steps) this.addStep(step, plan.name ?? name);
      }
      // Otherwise a later command on another key may still make it a pipeline.
      if (!keyspace.isMultiOrdered) this.checkAsOneChange();
    } catch (thrown) {
      this.refusal ??= asRefusal(thrown);
      throw thrown;
    }
    this.queued.push({ call, plan });
  }

  private addStep({ key, use }: Step, name: string): void {
    const { session, db } = this;
    const target = session.target(db, key, use, name);
    this.target ??= target;
    if (!isSameTarget(target, this.target)) {
      if (session.watch !== undefined) throw ONE_KEY;
      if (!session.node.keyspace.isMultiOrdered) throw SEVERAL_KEYS;
      this.hasSeveralKeys = true;
    }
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

function planOf({ command, args, name }: Call): Queued["plan"] {
  try {
    return "plan" in command ? command.plan(args, name) : undefined;
  } catch (thrown) {
    return asRefusal(thrown);
  }
}
