/**
 * A client's change of a counter, set or map that has an expiry, or gets one (with-lives.ts).
 *
 * What the change adds goes to one part of the state: the present life, a new one, or the lasting part. What it removes
 * is removed from all parts, also from expired lives, because an extension that this replica has missed would bring them
 * back.
 */
import { type Context, contextUpTo, isEmptyContext, joinContexts } from "../causal-context.js";
import type { GrowthLimits } from "../lattice.js";
import {
  type Expiry,
  expiryOf,
  NEVER_MS,
  type OpRefusal,
  onlyRemovals,
  type StampedChange,
  withoutRemovals,
} from "../operation.js";
import type { Stamp } from "../stamp.js";
import { aliasOf, isInHistory } from "./aliases.js";
import { actorsIn, hasValueIn, type InnerLattice, type Present, presentAt } from "./lifetimes.js";
import { Expiring, expiringOf, type Life, partsOf, unite, type WithLives } from "./lives-state.js";
import { mutateLasting } from "./permanence.js";
import { surplusAmong } from "./surplus.js";

/** The deadlines of one sliding `ttl` arrive out of order by less than this. */
const SLIDING_SLACK_MS = 1000;

const PERMANENT: OpRefusal = {
  kind: "permanent-key",
  detail:
    "this key never expires, and an expiry would delete what it holds: leave the expiry out, or delete the key and create it with one",
};
const EXPIRED: OpRefusal = { kind: "expired", detail: "the key is absent, and this change creates nothing" };

/** The time at which a change judges expiry. Its stamp alone will not do, because it follows clocks that are ahead. */
export function judgedMsOf({ stamp, nowMs = Number.POSITIVE_INFINITY }: StampedChange): number {
  return Math.max(1, Math.floor(Math.min(stamp.timeUs / 1000, nowMs)));
}

export class LifeChange<Inner> {
  private readonly state: Expiring<Inner>;
  private readonly nowMs: number;
  private readonly expiry: Expiry | undefined;
  private readonly present: Present<Inner>;

  constructor(
    private readonly inner: InnerLattice<Inner>,
    private readonly before: WithLives<Inner>,
    private readonly change: StampedChange,
  ) {
    this.state = expiringOf(before);
    this.nowMs = judgedMsOf(change);
    this.expiry = expiryOf(change.op);
    this.present = presentAt(inner, this.state, this.nowMs);
  }

  /** Implements `Lattice.isSwayedByExpiry`. */
  get isSwayedByExpiry(): boolean {
    const { kind } = this.change.op;
    const { deadlineMs } = this.present;
    if (kind === "touch" || kind === "delete") return kind === "touch";
    if (deadlineMs === 0) return true;
    // A permanent key ignores the bucket's `ttl`, but one that has been deleted would get it.
    if (deadlineMs === NEVER_MS) return this.expiry?.isDefault === true && this.expiry.atMs !== NEVER_MS;
    return (this.expiry?.atMs ?? 0) + SLIDING_SLACK_MS < deadlineMs;
  }

  refusal(limits: GrowthLimits): OpRefusal | undefined {
    const { expiry, change } = this;
    const { deadlineMs, value } = this.present;
    if (deadlineMs === NEVER_MS && expiry !== undefined && expiry.atMs !== NEVER_MS && !expiry.isDefault)
      return PERMANENT;
    if (change.op.kind === "touch") return deadlineMs === 0 ? EXPIRED : undefined;
    if (deadlineMs === 0 && expiry !== undefined && expiry.atMs <= this.nowMs) return EXPIRED;
    return this.inner.refusal(value, { ...change, stamp: this.dot }, limits);
  }

  /** The stamp under which the inner lattice keeps what the change adds. */
  get dot(): Stamp {
    const { stamp } = this.change;
    return this.target === "life" ? aliasOf(stamp, this.present.lives[0]?.firstUs ?? stamp.timeUs) : stamp;
  }

  /** The part of the state that gets what the change adds. */
  private get target(): "life" | "lasting" | undefined {
    const { kind } = this.change.op;
    if (kind === "touch" || kind === "delete") return undefined;
    if (hasValueIn(this.inner, this.state.lasting)) return "lasting";
    return this.present.deadlineMs === 0 && (this.expiry?.atMs ?? NEVER_MS) === NEVER_MS ? "lasting" : "life";
  }

  get after(): WithLives<Inner> {
    const { inner, state, present, target, change } = this;
    const lasting = this.changed(state.lasting, change.stamp, target === "lasting");
    if (!(this.before instanceof Expiring) && target !== "life") return lasting;
    const life = unite(inner, present.lives) ?? (target === "life" ? this.newLife() : undefined);
    const lives = this.keptPast().map((each) => this.changedLife(each, false));
    if (life !== undefined) lives.push(this.withDeadline(this.changedLife(life, target === "life")));
    return new Expiring(joinContexts(state.context, contextUpTo(change.stamp)), lasting, lives);
  }

  private newLife(): Life<Inner> {
    const { timeUs } = this.change.stamp;
    return { firstUs: timeUs, lastUs: timeUs, bornMs: this.nowMs, reachMs: 0, deadlines: [], inner: this.inner.bottom };
  }

  /** The expired lives without their surplus. That is an ordinary removal: a life that is extended elsewhere stays. */
  private keptPast(): Life<Inner>[] {
    const { past } = this.present;
    const sizeOf = (life: Life<Inner>) => this.inner.entriesSize?.(life.inner) ?? 0;
    const surplus = surplusAmong(past, ({ lives }) => lives.reduce((bytes, life) => bytes + sizeOf(life), 0));
    return past.flatMap((lifetime) => (surplus.includes(lifetime) ? [] : lifetime.lives));
  }

  private withDeadline(life: Life<Inner>): Life<Inner> {
    const { timeUs, actor } = this.change.stamp;
    const isEmpty = life.isPartial !== true && !hasValueIn(this.inner, life.inner);
    const atMs = isEmpty ? 0 : Math.max(this.present.deadlineMs, this.expiry?.atMs ?? 0);
    const reachMs = Math.max(life.reachMs, atMs);
    return { ...life, lastUs: Math.max(life.lastUs, timeUs), reachMs, deadlines: [{ timeUs, actor, atMs }] };
  }

  private changedLife(life: Life<Inner>, isTarget: boolean): Life<Inner> {
    const inner = this.changed(life.inner, aliasOf(this.change.stamp, life.firstUs), isTarget);
    return inner === life.inner ? life : { ...life, inner };
  }

  /** One part of the state after the change. */
  private changed(part: Inner, stamp: Stamp, isTarget: boolean): Inner {
    const { inner, change } = this;
    const own = isTarget ? change.op : onlyRemovals(change.op);
    if (own === undefined) return part;
    const hasContext = !isEmptyContext(change.context);
    if (!isTarget && !hasContext && !hasValueIn(inner, part)) return part;
    const context = hasContext ? this.contextFor(part) : change.context;
    // An empty context would remove everything, although the client has seen nothing of this part.
    const isUnseen = hasContext && isEmptyContext(context);
    if (isUnseen && !isTarget) return part;
    const op = isUnseen ? (withoutRemovals(own) ?? own) : own;
    const ofPart = { ...change, op, stamp, context, id: isTarget ? change.id : undefined };
    // Only the changes of a life have an alias.
    return stamp === change.stamp ? mutateLasting(inner, part, ofPart) : inner.mutate(part, ofPart);
  }

  /**
   * What the client has seen of one part. A set remembers each removal until its own context covers that of the client,
   * which would never happen with the actors of other parts. Changes that have not arrived yet may belong to any part.
   */
  private contextFor(part: Inner): Context {
    const { inner, state } = this;
    const actorsOf = (each: Inner) => actorsIn(inner.contextOf(each));
    const own = actorsOf(part);
    const all = partsOf(state).map(actorsOf);
    const isOwn = (stamp: Stamp) =>
      own.has(stamp.actor) || (!isInHistory(state.context, stamp) && !all.some((actors) => actors.has(stamp.actor)));
    const { vector, dots } = this.change.context;
    return { vector: vector.filter(isOwn), dots: dots.filter(isOwn) };
  }
}
