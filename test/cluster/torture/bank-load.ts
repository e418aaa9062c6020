/**
 * Clients that move money between accounts in transactions, read one account or all, and rewrite one by compare-and-set.
 *
 * Every read of all accounts must have the same sum. Each change of an account raises its serial by one, on condition that
 * it has not changed since it was read. So its history is linearizable, however long it is, if:
 * - no two changes have the same serial,
 * - no read finds a lower serial than was known when it began,
 * - no read finds a change that was refused.
 * A change that is known at one of its accounts counts as known at the others too.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { MurmurClient, MurmurError } from "../../../src/client/client.js";
import { below, fraction, pick, type Random } from "../../../src/util/seeded-random.js";
import { REFUSALS } from "./doors.js";

export interface BankTally {
  transfers: number;
  /** Reads of all accounts. */
  sums: number;
  /** Reads and rewrites of one account. */
  singles: number;
  unknown: number;
  refused: number;
}

interface Account {
  readonly balance: number;
  readonly serial: number;
  /** The index of the change that wrote this. */
  readonly change: number;
}

interface Change {
  readonly serials: Serials;
  outcome: "open" | "made" | "refused";
}

type Serials = ReadonlyMap<string, number>;

const ACCOUNTS = Array.from({ length: 12 }, (_, index) => `account-${index}`);
/** What an account has while its key has no value. */
const UNUSED: Account = { balance: 100, serial: 0, change: -1 };
const GAP_MS_MAX = 50;
/** With this limit a client begins two transactions at a time, so the others of a burst wait in its window. */
const LIMITS = { requestsPendingMax: 4 };
const BURST = 4;

/** By how much the accounts that have a value miss their sum. */
export function surplusOf(accounts: readonly Pick<Account, "balance">[]): number {
  return accounts.reduce((total, { balance }) => total + balance - UNUSED.balance, 0);
}

export class BankLoad {
  readonly tally: BankTally = { transfers: 0, sums: 0, singles: 0, unknown: 0, refused: 0 };
  private readonly changes: Change[] = [];
  /** For each account, the changes that are known to be made, by their serials. */
  private readonly made = new Map(ACCOUNTS.map((key): [string, Change[]] => [key, []]));
  private readonly working: Promise<void>[] = [];
  private isOver = false;

  constructor(
    private readonly bucket: string,
    private readonly violations: string[],
    private readonly bounds: { readonly timeoutMs: number },
    private readonly token?: string,
  ) {}

  begin(nodes: readonly string[], random: (label: string) => Random, clients: number): void {
    this.isOver = false;
    for (let client = 0; client < clients; client++) this.working.push(this.work(nodes, random(`bank ${client}`)));
  }

  /** Ends the load. Resolves when the last request is answered. */
  async end(): Promise<void> {
    this.isOver = true;
    await Promise.all(this.working.splice(0));
  }

  /** Reads all accounts once more. That must succeed, so no account may have stayed locked. */
  async audit(nodes: readonly string[], withinMs: number): Promise<void> {
    const db = new MurmurClient({ nodes, token: this.token });
    const untilMs = performance.now() + withinMs;
    const { sums } = this.tally;
    while (this.tally.sums === sums && this.violations.length === 0) {
      if (performance.now() > untilMs) this.violations.push(`the accounts could not be read for ${withinMs} ms`);
      await this.sum(db).catch((error) => this.onError(error));
      await sleep(GAP_MS_MAX);
    }
    await db.close();
  }

  /** The highest serial of each account that a client has heard of. */
  known(): Serials {
    return new Map([...this.made].map(([key, changes]) => [key, changes.length - 1]));
  }

  /**
   * Expects no more than what was known at an earlier time, because a backup of that time was restored. It "contains every
   * write that was acknowledged before it began" (docs/guarantees.md).
   */
  setBack(known: Serials): void {
    for (const [key, changes] of this.made) changes.length = (known.get(key) ?? -1) + 1;
  }

  private async work(nodes: readonly string[], random: Random): Promise<void> {
    const db = new MurmurClient({ nodes, token: this.token, limits: LIMITS });
    while (!this.isOver && this.violations.length === 0) {
      await this.once(db, random).catch((error) => this.onError(error));
      await sleep(fraction(random) * GAP_MS_MAX);
    }
    await db.close();
  }

  private once(db: MurmurClient, random: Random): Promise<void> {
    const kind = below(random, 100);
    const key = pick(random, ACCOUNTS);
    if (kind < 20) return this.sum(db);
    if (kind < 50) return this.single(db, key, kind < 30);
    return kind < 55 ? this.burst(db, random) : this.transferFrom(db, key, random);
  }

  private async burst(db: MurmurClient, random: Random): Promise<void> {
    const transfer = () => this.transferFrom(db, pick(random, ACCOUNTS), random).catch((error) => this.onError(error));
    await Promise.all(Array.from({ length: BURST }, transfer));
  }

  private transferFrom(db: MurmurClient, key: string, random: Random): Promise<void> {
    const others = ACCOUNTS.filter((other) => other !== key);
    return this.transfer(db, [key, ...new Set([pick(random, others), pick(random, others)])], 1 + below(random, 20));
  }

  private async sum(db: MurmurClient): Promise<void> {
    const known = this.known();
    const found = await db.transaction((tx) => tx.getMany<Account>(this.bucket, ACCOUNTS), this.bounds);
    const accounts = ACCOUNTS.map((key, index) => this.checked(key, found[index]?.value, known));
    const sum = accounts.reduce((total, { balance }) => total + balance, 0);
    if (sum !== ACCOUNTS.length * UNUSED.balance)
      this.violations.push(`the accounts have the sum ${sum}: ${JSON.stringify(accounts)}`);
    this.tally.sums++;
  }

  private async single(db: MurmurClient, key: string, rewrites: boolean): Promise<void> {
    const bucket = db.bucket(this.bucket);
    const known = this.known();
    const { value, context } = await bucket.get<Account>(key, this.bounds);
    const { balance, serial } = this.checked(key, value, known);
    if (rewrites && value !== undefined) {
      const change = this.newChange([key], [value]);
      const next = { balance, serial: serial + 1, change };
      const { ok } = await bucket.compareAndSet(key, next, { ...this.bounds, version: context }).catch((error) => {
        if (error instanceof MurmurError && !error.mayHaveApplied) this.noteOutcome(change, "refused");
        throw error;
      });
      this.noteOutcome(change, ok ? "made" : "refused");
    }
    this.tally.singles++;
  }

  /** The first account pays the amount to each of the others. */
  private async transfer(db: MurmurClient, keys: readonly string[], amount: number): Promise<void> {
    // The client may read for a run before it calls the function.
    const known = this.known();
    let change = UNUSED.change;
    try {
      await db.transaction(async (tx) => {
        // The function may run again only if its last run has certainly failed.
        this.noteOutcome(change, "refused");
        const found = await tx.getMany<Account>(this.bucket, keys);
        const accounts = keys.map((key, index) => this.checked(key, found[index]?.value, known));
        change = this.newChange(keys, accounts);
        for (const [index, { balance, serial }] of accounts.entries()) {
          const gain = index === 0 ? -amount * (keys.length - 1) : amount;
          tx.put(this.bucket, keys[index] as string, { balance: balance + gain, serial: serial + 1, change });
        }
      }, this.bounds);
    } catch (error) {
      if (error instanceof MurmurError && !error.mayHaveApplied) this.noteOutcome(change, "refused");
      throw error;
    }
    this.noteOutcome(change, "made");
    this.tally.transfers++;
  }

  private newChange(keys: readonly string[], before: readonly Account[]): number {
    const serials = new Map(before.map(({ serial }, index) => [keys[index] as string, serial + 1]));
    return this.changes.push({ serials, outcome: "open" }) - 1;
  }

  /** Checks what a read has found against what was known when it began. */
  private checked(key: string, value: Account | undefined, known: Serials): Account {
    const account = value ?? UNUSED;
    const least = known.get(key) as number;
    if (account.serial < least) this.violations.push(`${key} went back from serial ${least} to ${account.serial}`);
    this.noteOutcome(account.change, "made");
    return account;
  }

  private noteOutcome(index: number, outcome: "made" | "refused"): void {
    const change = this.changes[index];
    if (change === undefined) return;
    if (change.outcome !== "open" && change.outcome !== outcome)
      this.violations.push(`change ${index} of ${[...change.serials.keys()].join(", ")} was both refused and made`);
    change.outcome = outcome;
    if (outcome === "refused") return;
    for (const [key, serial] of change.serials) {
      const made = this.made.get(key) as Change[];
      made[serial] ??= change;
      if (made[serial] !== change) this.violations.push(`two changes of ${key} have the serial ${serial}`);
    }
  }

  private onError(error: unknown): void {
    if (!(error instanceof MurmurError)) throw error;
    const { status = 0, code, message, mayHaveApplied } = error;
    const isExpected = status < 400 || REFUSALS.has(status) || code === "precondition-failed";
    if (!isExpected) this.violations.push(`a client of the accounts got ${status}: ${message}`);
    this.tally[mayHaveApplied ? "unknown" : "refused"]++;
  }
}
