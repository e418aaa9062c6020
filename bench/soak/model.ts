/** What the soak knows of its data, and the checks of reads against it. The model forgets dead keys, so it levels off too. */
import { MurmurError } from "../../src/client/errors.js";
import { WAITS } from "./waits.js";

const EXAMPLES_MAX = 20;
const NEVER = Number.POSITIVE_INFINITY;

/** Counts the checks of each subject, and keeps the first that have failed. */
export class Checks {
  readonly counts = new Map<string, { made: number; failed: number }>();
  readonly examples: string[] = [];

  constructor(private readonly onExample?: (text: string) => void) {}

  /** `fault` is undefined if the check has passed. */
  note(subject: string, fault: string | undefined): void {
    const count = this.counts.getOrInsertComputed(subject, () => ({ made: 0, failed: 0 }));
    count.made++;
    if (fault === undefined) return;
    count.failed++;
    if (this.examples.length === EXAMPLES_MAX) return;
    this.examples.push(`${subject}: ${fault}`);
    this.onExample?.(`FAILED: ${subject}: ${fault}`);
  }
}

interface Write {
  /** The number in the value. A delete has none. */
  readonly version: number | undefined;
  readonly beganMs: number;
  /** The time by which the write has taken effect, if it ever does. */
  endedMs: number;
}

interface History {
  /** The writes that no acknowledged one is known to have replaced. */
  possible: Write[];
  /** For each read under way, the writes that it may return. */
  reads: Write[][];
}

/** The versions that a read has found, by key. */
export type Versions = ReadonlyMap<string, number | undefined>;

interface ReadOptions {
  readonly subject?: string;
  /** A query of an index may miss a key whose entry is being moved. */
  readonly mayMissChanging?: boolean;
}

const ABSENT: Write = { version: undefined, beganMs: -NEVER, endedMs: -NEVER };

/** The registers or cells of one bucket. A key without a history must have no value. */
export class Registers {
  private readonly histories = new Map<string, History>();
  private lastVersion = 0;

  constructor(
    private readonly subject: string,
    private readonly checks: Checks,
    private readonly ttlMs = NEVER,
    private readonly nowMs: () => number = () => performance.now(),
  ) {}

  keys(): string[] {
    return [...this.histories.keys()];
  }

  has(key: string): boolean {
    return this.histories.has(key);
  }

  put(key: string, send: (version: number) => Promise<unknown>): Promise<void> {
    const version = ++this.lastVersion;
    return this.write([key], version, () => send(version));
  }

  delete(keys: readonly string[], send: () => Promise<unknown>): Promise<void> {
    return this.write(keys, undefined, send);
  }

  /** Checks what `fetch` finds. It must find no other keys than these. */
  async read(keys: readonly string[], fetch: () => Promise<Versions>, options: ReadOptions = {}): Promise<void> {
    const { subject = this.subject, mayMissChanging = false } = options;
    const beganMs = this.nowMs();
    const allowed = new Map(keys.map((key) => [key, [...this.historyOf(key).possible]]));
    for (const [key, writes] of allowed) this.historyOf(key).reads.push(writes);
    try {
      const found = await fetch();
      for (const key of new Set([...keys, ...found.keys()])) {
        const writes = allowed.get(key) ?? [ABSENT];
        if (mayMissChanging && writes.length > 1 && !found.has(key)) continue;
        this.checks.note(subject, this.faultOf(key, found.get(key), writes, beganMs));
      }
    } finally {
      for (const [key, writes] of allowed) {
        const history = this.historyOf(key);
        history.reads = history.reads.filter((other) => other !== writes);
        this.forgetIfDead(key, history);
      }
    }
  }

  /** Forgets the keys that have expired, and returns the number of those that live. */
  sweep(): number {
    const sinceMs = this.nowMs() - this.ttlMs;
    let live = 0;
    for (const [key, history] of this.histories) {
      const last = history.possible.at(-1);
      if (last?.version !== undefined && last.beganMs > sinceMs) live++;
      else this.forgetIfDead(key, history);
    }
    return live;
  }

  private async write(keys: readonly string[], version: Write["version"], send: () => Promise<unknown>): Promise<void> {
    const write: Write = { version, beganMs: this.nowMs(), endedMs: NEVER };
    for (const key of keys) {
      const { possible, reads } = this.historyOf(key);
      for (const writes of [possible, ...reads]) writes.push(write);
    }
    try {
      await send();
    } catch (error) {
      write.endedMs = this.nowMs() + WAITS.writeAgeMsMax;
      if (!mayHaveApplied(error)) this.ruleOut(keys, (other) => other === write);
      throw error;
    }
    write.endedMs = this.nowMs();
    this.ruleOut(keys, ({ endedMs }) => endedMs < write.beganMs);
  }

  private ruleOut(keys: readonly string[], isGone: (write: Write) => boolean): void {
    for (const key of keys) {
      const history = this.historyOf(key);
      history.possible = history.possible.filter((write) => !isGone(write));
      this.forgetIfDead(key, history);
    }
  }

  private faultOf(key: string, found: Write["version"], writes: readonly Write[], readMs: number): string | undefined {
    const living = writes.filter((write) => !this.isDead(write, readMs)).map(({ version }) => version);
    if (found === undefined) {
      const expiredMs = this.nowMs() - this.ttlMs + WAITS.clockSkewMsMax;
      const mayBeGone = writes.some(({ version, beganMs }) => version === undefined || beganMs < expiredMs);
      return mayBeGone ? undefined : `${key} is missing, and should have version ${living.join(" or ")}`;
    }
    if (living.includes(found)) return undefined;
    if (living.length === 0) return `${key} is back with version ${found}, after its delete or expiry`;
    return `${key} has version ${found}, and should have ${living.join(" or ")}`;
  }

  private isDead({ version, endedMs }: Write, atMs: number): boolean {
    return version === undefined || endedMs + this.ttlMs + WAITS.clockSkewMsMax < atMs;
  }

  private forgetIfDead(key: string, { possible, reads }: History): void {
    const nowMs = this.nowMs();
    const isOver = (write: Write) => write.endedMs <= nowMs && this.isDead(write, nowMs);
    if (reads.length === 0 && possible.every(isOver)) this.histories.delete(key);
  }

  private historyOf(key: string): History {
    return this.histories.getOrInsertComputed(key, () => ({ possible: [ABSENT], reads: [] }));
  }
}

/** Counts that only rise. Each is at least its acknowledged increments, and at most those that may have been applied. */
export class Counts {
  private readonly bounds = new Map<string, { least: number; most: number }>();

  constructor(
    private readonly subject: string,
    private readonly checks: Checks,
  ) {}

  async increment(keys: readonly string[], send: () => Promise<unknown>): Promise<void> {
    const all = keys.map((key) => this.boundsOf(key));
    for (const bounds of all) bounds.most++;
    try {
      await send();
    } catch (error) {
      if (!mayHaveApplied(error)) for (const bounds of all) bounds.most--;
      throw error;
    }
    for (const bounds of all) bounds.least++;
  }

  async read(key: string, fetch: () => Promise<number>): Promise<void> {
    const { least } = this.boundsOf(key);
    const found = await fetch();
    const { most } = this.boundsOf(key);
    const isRight = least <= found && found <= most;
    this.checks.note(
      this.subject,
      isRight ? undefined : `${key} counts ${found}, and should count ${least} to ${most}`,
    );
  }

  private boundsOf(key: string): { least: number; most: number } {
    return this.bounds.getOrInsertComputed(key, () => ({ least: 0, most: 0 }));
  }
}

function mayHaveApplied(error: unknown): boolean {
  return !(error instanceof MurmurError) || error.mayHaveApplied;
}
