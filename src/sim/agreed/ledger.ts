/**
 * The checks of transactions. An account's value lists its bookings: "3:-5 7:2 " says that call 3 took 5, and call 7
 * brought 2. Any other key has only the booking of the last call that wrote it, with the amount 0.
 *
 * - No account loses a booking (history.ts).
 * - Keys that are read together show each call in all of its keys or in none, and all accounts add up to 0.
 * - A call commits with one version however often it is sent, and never if it was refused.
 * - A call does not commit if an account that it checks was known to have changed when it began.
 * - Of two calls that each check an account which the other writes, one has seen the other: there is no write skew.
 */
import type { ClientHost } from "../client-host.js";
import { History } from "./history.js";

export const LEDGER_PROBES = {
  sum: "the sum of all accounts was checked",
  refused: "a transaction was refused",
} as const;

export interface Found {
  readonly key: string;
  readonly text: string;
  readonly versionUs: number;
}

/** An account that a call does not write, and the value that it must still have. */
type Checked = Pick<Found, "key" | "text">;

interface LedgerCall {
  readonly keys: readonly string[];
  readonly checked: readonly Checked[];
  readonly isOutdated: boolean;
  versionUs?: number;
  isMade?: true;
  isRefused?: true;
}

export function bookingText(call: number, amount: number): string {
  return `${call}:${amount} `;
}

export class Ledger {
  private readonly accounts: ReadonlyMap<string, History>;
  private readonly calls: LedgerCall[] = [];

  constructor(
    private readonly host: Pick<ClientHost, "violations" | "checks" | "noted">,
    accounts: readonly string[],
  ) {
    this.accounts = new Map(accounts.map((key) => [key, new History(host.violations)]));
  }

  /** Returns the number of a new call that writes these keys. */
  newCall(keys: readonly string[], checked: readonly Checked[] = []): number {
    const isOutdated = checked.some(
      ({ key, text }) => text.length < (this.accounts.get(key) as History).longest.length,
    );
    return this.calls.push({ keys, checked, isOutdated }) - 1;
  }

  /** Begins a read or a call. The result checks what the read has found, or what the call has committed. */
  begin(name: string): (found: readonly Found[]) => void {
    const before = new Map([...this.accounts].map(([key, { longest }]) => [key, longest]));
    return (found) => {
      for (const { key, text } of found) this.accounts.get(key)?.check(`${name}, ${key}`, text, before.get(key) ?? "");
      this.checkSum(name, found);
      this.checkWhole(name, found);
      for (const each of found) this.checkOnce(name, each);
    };
  }

  onRefused(name: string, number: number): void {
    const call = this.calls[number] as LedgerCall;
    this.host.noted.add(LEDGER_PROBES.refused);
    call.isRefused = true;
    if (call.isMade) this.host.violations.push(`${name}: a transaction that had committed was refused`);
  }

  private checkSum(name: string, found: readonly Found[]): void {
    const accounts = found.filter(({ key }) => this.accounts.has(key));
    const amounts = accounts.flatMap(({ text }) => [...bookingsIn(text).values()]);
    if (accounts.length < this.accounts.size || amounts.length === 0) return;
    // With two accounts this may be a commit, whose values come from the client and prove nothing.
    if (accounts.length > 2) this.host.noted.add(LEDGER_PROBES.sum);
    if (accounts.length > 2) this.host.checks.count("transactionSum");
    const sum = amounts.reduce((a, b) => a + b);
    if (sum !== 0) this.host.violations.push(`${name}: the sum of the accounts has changed (by ${sum})`);
  }

  private checkWhole(name: string, found: readonly Found[]): void {
    const booked = new Map(found.map(({ key, text }) => [key, bookingsIn(text)]));
    for (const number of new Set(booked.values().flatMap((bookings) => bookings.keys()))) {
      if (found.length > 1) this.host.checks.count("transactionWhole");
      const lacking = (this.calls[number] as LedgerCall).keys.find((key) => booked.get(key)?.has(number) === false);
      if (lacking !== undefined)
        this.host.violations.push(`${name}: a part of a transaction is missing (call ${number} in ${lacking})`);
    }
  }

  private checkChecked(name: string, call: LedgerCall, number: number): void {
    const { violations, checks } = this.host;
    checks.count("transactionChecks");
    if (call.isOutdated)
      violations.push(`${name}: a transaction has committed with an outdated check (call ${number})`);
    const rival = this.calls.findIndex(
      (other, index) => other.isMade && hasMissed(call, other, index) && hasMissed(other, call, number),
    );
    if (rival >= 0) violations.push(`${name}: two transactions have a write skew (calls ${rival} and ${number})`);
  }

  private checkOnce(name: string, { text, versionUs }: Found): void {
    const { violations } = this.host;
    const numbers = [...bookingsIn(text).keys()];
    for (const number of numbers) {
      const call = this.calls[number] as LedgerCall;
      if (!call.isMade && call.checked.length > 0) this.checkChecked(name, call, number);
      call.isMade = true;
      if (call.isRefused) violations.push(`${name}: a refused transaction has committed (call ${number})`);
      if (number !== numbers.at(-1)) continue;
      if (call.versionUs !== undefined) this.host.checks.count("transactionOnce");
      call.versionUs ??= versionUs;
      if (call.versionUs !== versionUs) violations.push(`${name}: a transaction has counted twice (call ${number})`);
    }
  }
}

/** Whether a call has checked an account as it was before the writer with this number. */
function hasMissed({ checked }: LedgerCall, writer: LedgerCall, number: number): boolean {
  return checked.some(({ key, text }) => writer.keys.includes(key) && !bookingsIn(text).has(number));
}

/** The amounts by the numbers of their calls, the oldest first. */
function bookingsIn(text: string): Map<number, number> {
  return new Map(text.matchAll(/(\d+):(-?\d+) /g).map(([, call, amount]) => [Number(call), Number(amount)]));
}
