/**
 * A model of transactions that validate their checks. It tries every order of the steps of a few requests.
 *
 * Paxos is taken for granted, so a step at one key is atomic. A request that waits for a lock takes no step. An attempt
 * with a lock may be barred at any time, which stands for a coordinator that is dead, slow, or gives way. A retry is
 * like a request that begins later.
 */

/** Each of these leaves out one rule. */
export type Mistake =
  | "validates-beside-locking"
  | "first-key-is-free"
  | "first-lock-has-no-change"
  | "validation-passes-locks"
  | "one-round"
  | "expiry-passes-locks"
  | "no-bar";

export interface Request {
  /** `locking` locks its checks, as release 0.3.0 does. `single` and `expiry` change one key in one step. */
  readonly kind: "validating" | "locking" | "single" | "expiry" | "read";
  /** Each letter is a key. The first written one has the outcome. */
  readonly writes?: string;
  /** The checks that a validating request locks all the same. */
  readonly locked?: string;
  readonly deletes?: true;
  readonly reads?: string;
  readonly conditions?: Readonly<Record<string, "unchanged" | "absent">>;
}

export interface Scene {
  readonly requests: readonly Request[];
  /** The keys that have no value at first. */
  readonly absent?: string;
}

/** For each key, the number of the request that has written it last. */
type Versions = Readonly<Record<string, number>>;

interface Progress {
  /** The steps that are made, as bits. */
  made: number;
  /** The requests that had ended when this one began, as bits. */
  after?: number;
  outcome?: "done" | "refused" | "aborted";
  seen: Versions;
  /** The owner of the lock that the present read of each key has met first. */
  met: Readonly<Record<string, number | undefined>>;
}

interface State {
  versions: Versions;
  locks: Readonly<Record<string, { readonly owner: number; readonly hasChange: boolean } | undefined>>;
  readonly progress: readonly Progress[];
}

/** Changes a copy of the state, and returns false if it has to be made again. */
type Step = (state: State, own: Progress) => boolean;

const KEYS = ["a", "b", "c"];
const INITIAL = -1;

export class ValidationModel {
  readonly visited: Set<string> = new Set();
  /** The outcomes of all requests, in each state where nothing is left to do. */
  readonly endings: Set<string> = new Set();
  /** For each request its steps. Those of one phase are made in any order. */
  private readonly plans: { readonly phase: number; readonly step: Step }[][];

  constructor(
    private readonly scene: Scene,
    private readonly mistake?: Mistake,
  ) {
    this.plans = scene.requests.map((request, id) =>
      this.phasesOf(request, id).flatMap((steps, phase) => steps.map((step) => ({ phase, step }))),
    );
  }

  /** A final state that is not strictly serializable, if there is one. */
  violation(): string | undefined {
    const versions = Object.fromEntries(KEYS.map((key) => [key, INITIAL]));
    const open: State[] = [{ versions, locks: {}, progress: this.plans.map(() => ({ made: 0, seen: {}, met: {} })) }];
    for (let state = open.pop(); state !== undefined; state = open.pop()) {
      const name = nameOf(state);
      if (this.visited.has(name)) continue;
      this.visited.add(name);
      const next = [...this.phasesFrom(state), ...this.finishesFrom(state)];
      open.push(...next);
      if (next.length > 0) continue;
      this.endings.add(state.progress.map(({ outcome }) => outcome).join(" "));
      const aborted = bitsOf(state, ({ outcome }) => outcome === "aborted");
      if (!this.hasOrder(state, versions, aborted)) return JSON.stringify(state);
    }
    return undefined;
  }

  private phasesOf({ kind, writes = "", reads = "", locked = "", conditions = {} }: Request, id: number): Step[][] {
    const { mistake } = this;
    const [first = "", ...others] = writes;
    const checks = Object.keys(conditions).filter((key) => !(writes + locked).includes(key));
    const round = (keys: Iterable<string>) => [...keys].map((key) => this.read(id, key));
    if (kind === "read") return reads.length > 1 ? [round(reads), round(reads)] : [round(reads)];
    const locks = [...others, ...locked].map((key) => this.lock(id, key, others.includes(key)));
    const decision = [this.decide(id, first)];
    if (kind !== "validating") return [[...locks, ...checks.map((key) => this.lock(id, key, false))], decision];
    if (mistake !== "first-key-is-free") locks.push(this.lock(id, first, mistake !== "first-lock-has-no-change"));
    if (mistake === "validates-beside-locking") return [[...locks, ...round(checks)], decision];
    const needsTwo = checks.length > 1 && checks.some((key) => conditions[key] === "absent") && mistake !== "one-round";
    return [locks, round(checks), needsTwo ? round(checks) : [], decision];
  }

  private lock(id: number, key: string, hasChange: boolean): Step {
    return (state, own) => {
      if (state.locks[key] !== undefined) return false;
      if (this.holds(id, key, state.versions)) state.locks = { ...state.locks, [key]: { owner: id, hasChange } };
      else own.outcome = "refused";
      return true;
    };
  }

  private read(id: number, key: string): Step {
    const isCheck = this.scene.requests[id]?.kind !== "read";
    return ({ locks, versions }, own) => {
      const lock = locks[key];
      const matters = isCheck ? this.mistake !== "validation-passes-locks" : lock?.hasChange;
      const waits = lock !== undefined && matters && (own.met[key] ?? lock.owner) === lock.owner;
      own.met = { ...own.met, [key]: waits ? lock.owner : undefined };
      if (waits) return false;
      const version = versions[key] as number;
      if (!this.holds(id, key, versions)) own.outcome = "refused";
      else if ((own.seen[key] ?? version) !== version) own.outcome = "aborted";
      own.seen = { ...own.seen, [key]: version };
      return true;
    };
  }

  private decide(id: number, key: string): Step {
    const passes = this.mistake === "expiry-passes-locks" && this.scene.requests[id]?.kind === "expiry";
    return (state, own) => {
      const owner = state.locks[key]?.owner ?? id;
      if (owner !== id && !passes) return false;
      if (owner === id) state.locks = { ...state.locks, [key]: undefined };
      if (this.holds(id, key, state.versions)) state.versions = { ...state.versions, [key]: id };
      else own.outcome = "refused";
      return true;
    };
  }

  private holds(id: number, key: string, versions: Versions): boolean {
    const { requests, absent = "" } = this.scene;
    const condition = requests[id]?.conditions?.[key];
    const writer = requests[versions[key] as number];
    if (condition === "absent") return writer === undefined ? absent.includes(key) : writer.deletes === true;
    return condition === undefined || writer === undefined;
  }

  private phasesFrom(state: State): State[] {
    return this.plans.flatMap((plan, id) => {
      const { made, outcome } = state.progress[id] as Progress;
      const left = outcome === undefined ? plan.filter((_step, index) => !(made & (1 << index))) : [];
      const ready = left.filter(({ phase }) => phase === left[0]?.phase);
      return ready.map((entry) => {
        const [next, own] = copyOf(state, id);
        own.after ??= bitsOf(state, (other) => other.outcome === "done" || other.outcome === "refused");
        if (!entry.step(next, own)) return next;
        own.made |= 1 << plan.indexOf(entry);
        if (left.length === 1) own.outcome ??= "done";
        return next;
      });
    });
  }

  /** What any node may do with a lock: bar its attempt, or resolve it once the outcome is certain. */
  private finishesFrom(state: State): State[] {
    return KEYS.flatMap((key) => {
      const lock = state.locks[key];
      if (lock === undefined) return [];
      const [next, owner] = copyOf(state, lock.owner);
      if (owner.outcome === undefined && this.mistake !== "no-bar") owner.outcome = "aborted";
      else next.locks = { ...next.locks, [key]: undefined };
      if (owner.outcome === "done" && lock.hasChange) next.versions = { ...next.versions, [key]: lock.owner };
      return next;
    });
  }

  /** Whether the requests that are not `placed` can run one at a time, with the same responses and the same end. */
  private hasOrder(end: State, versions: Versions, placed: number): boolean {
    if (placed === bitsOf(end, () => true)) return KEYS.every((key) => versions[key] === end.versions[key]);
    return end.progress.some(({ after = 0, outcome, seen }, id) => {
      if (placed & (1 << id) || after & ~placed) return false;
      const { writes = "", reads = "" } = this.scene.requests[id] as Request;
      if (KEYS.every((key) => this.holds(id, key, versions)) !== (outcome === "done")) return false;
      if ([...reads].some((key) => seen[key] !== versions[key])) return false;
      const written = outcome === "done" ? Object.fromEntries([...writes].map((key) => [key, id])) : {};
      return this.hasOrder(end, { ...versions, ...written }, placed | (1 << id));
    });
  }
}

function copyOf({ versions, locks, progress }: State, id: number): [State, Progress] {
  const own = { ...(progress[id] as Progress) };
  return [{ versions, locks, progress: progress.map((each, index) => (index === id ? own : each)) }, own];
}

function bitsOf({ progress }: State, counts: (progress: Progress) => boolean): number {
  return progress.reduce((bits, each, id) => (counts(each) ? bits | (1 << id) : bits), 0);
}

function nameOf({ versions, locks, progress }: State): string {
  const parts: unknown[] = [];
  for (const key of KEYS) parts.push(versions[key], locks[key]?.owner);
  for (const { made, after, outcome, seen, met } of progress) {
    parts.push(outcome);
    // Nothing depends on how far an aborted request has come.
    if (outcome === "aborted") continue;
    parts.push(made, after);
    for (const key of KEYS) parts.push(seen[key], met[key]);
  }
  return parts.join();
}
