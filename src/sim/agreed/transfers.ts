/**
 * Clients of transactions, which ledger.ts checks. They move money between accounts, read one key or all together, and
 * repeat their calls through other nodes, also while the first attempt is still under way.
 *
 * A transfer's conditions would stop its second commit even if its name did not. So some clients write two notices
 * without any condition. Some transfers write a receipt, which nobody reads before the end, so only the nodes' upkeep
 * finds a lock that is left on it.
 *
 * Some clients read all keys as a large MGET does, slowly and without a snapshot. Others book 0 by a single write, which
 * hides the version of the transaction before it.
 */

import type {
  ReadTogetherOutcome,
  TransactionCheck,
  TransactionWrite,
  TransactOutcome,
  TransactRequest,
} from "../../core/agreement/transactions/transaction-api.js";
import { highestTimeUs } from "../../core/crdt/causal-context.js";
import type { View } from "../../core/crdt/lattice.js";
import { BODY_BYTES, ID_BYTES } from "../../core/crdt/operation.js";
import type { NodeId } from "../../core/ports.js";
import { utf8 } from "../../util/bytes.js";
import { between, happens, pick, shuffled } from "../../util/seeded-random.js";
import type { ClientHost } from "../client-host.js";
import { failureText } from "../trace.js";
import { endOf } from "./history.js";
import { bookingText, Ledger } from "./ledger.js";
import { type AgreedLoad, cellNamed, putOf, requestFor, textIn, unchangedSince } from "./load.js";
import { UntornReader } from "./untorn-reader.js";

export const TRANSFER_PROBES = {
  repeated: "a repeated transaction learned of its commit",
  moving: "a transaction committed while the layout changed",
  readAgain: "a transaction made an untorn read go back to its keys",
} as const;

const NOTICES: readonly string[] = ["notice 1", "notice 2"];
/** The short deadline ends some transactions half-way. */
const TIMEOUTS_MS: readonly number[] = [100, 2000, 2000, 2000];
const REPEAT_AFTER_MS: readonly number[] = [5, 300, 2000];
const KINDS = ["transfer", "transfer", "transfer", "skew", "notice", "audit", "glance", "survey", "single"] as const;
/** The longest pause of an untorn read before each of its keys. */
const KEY_PAUSES_MS: readonly number[] = [0, 20, 200];
const UNTORN_TIMEOUT_MS = 2000;
const RECEIPT_CHANCE = 0.6;
/** The last read takes all keys in one request. */
const KEYS_MAX = 40;
const SENDS_MAX = 3;
const LOST_RESPONSE_CHANCE = 0.25;

interface Write extends Pick<TransactionWrite, "condition"> {
  readonly key: string;
  readonly text: string;
}

export class Transfers implements AgreedLoad {
  readonly keys: string[];
  private readonly accounts: readonly string[];
  private readonly ledger: Ledger;
  private reads = 0;

  constructor(
    private readonly host: ClientHost,
    accounts: number,
  ) {
    this.accounts = Array.from({ length: accounts }, (_, index) => `account ${index + 1}`);
    this.keys = [...this.accounts, ...NOTICES];
    this.ledger = new Ledger(host, this.accounts);
  }

  begin(node: NodeId): void {
    const { random } = this.host;
    const kind = pick(random, KINDS);
    if (kind === "transfer") this.transfer(node);
    else if (kind === "skew") this.trySkew(node);
    else if (kind === "notice") this.writeNotices(node);
    else if (kind === "survey") this.readUntorn(node);
    else if (kind === "single") this.bookSingly(node);
    else this.read(node, kind === "audit" ? [...this.accounts, ...NOTICES] : [pick(random, this.accounts)], () => {});
  }

  whyUnreadable(node: NodeId, timeoutMs: number): string | undefined {
    const name = `last read of all accounts at ${node}`;
    const check = this.beginRead(name, this.keys);
    const { cluster } = this.host;
    const request = { keys: this.keys.map(cellNamed), timeoutMs };
    const outcome = cluster.outcomeOf<ReadTogetherOutcome>((done) => cluster.member(node).readTogether(request, done));
    if (!outcome.ok) return failureText(name, outcome);
    check(outcome.views);
    return undefined;
  }

  private read(node: NodeId, keys: readonly string[], onViews: (views: readonly View[]) => void): void {
    const { cluster, random } = this.host;
    const check = this.beginRead(`read ${++this.reads} of accounts at ${node}`, keys);
    const request = { keys: keys.map(cellNamed), timeoutMs: pick(random, TIMEOUTS_MS) };
    cluster.member(node).readTogether(request, (outcome) => {
      if (!outcome.ok) return;
      check(outcome.views);
      cluster.clock.after(0, () => onViews(outcome.views));
    });
  }

  private readUntorn(node: NodeId): void {
    const { cluster, random, checks, noted, violations } = this.host;
    const keys = shuffled(random, [...this.accounts, ...NOTICES]);
    const name = `untorn read ${++this.reads} of accounts at ${node}`;
    const check = this.beginRead(name, keys);
    const pauseMsMax = pick(random, KEY_PAUSES_MS);
    const beforeKey = (_index: number, goOn: () => void) => cluster.clock.after(between(random, 0, pauseMsMax), goOn);
    const order = { keys: keys.map(cellNamed), mayLock: happens(random, 0.5), timeoutMs: UNTORN_TIMEOUT_MS, beforeKey };
    new UntornReader(cluster, node, order, ({ rounds, views }) => {
      if (!order.mayLock && rounds.some(({ kind }) => kind === "together")) violations.push(`${name} may take locks`);
      if (views === undefined) return;
      if (rounds.length > 2) noted.add(TRANSFER_PROBES.readAgain);
      checks.count("transactionUntorn");
      check(views);
    }).begin();
  }

  private bookSingly(node: NodeId): void {
    const { cluster, random } = this.host;
    const key = pick(random, this.accounts);
    this.read(node, [key], (views) => {
      if (!this.host.serves(node)) return;
      const view = views[0] as View;
      const op = putOf(textIn(view) + bookingText(this.ledger.newCall([key]), 0));
      const request = { ...requestFor(key), op, context: view.context, condition: unchangedSince(view) };
      cluster.member(node).write(request, () => {});
    });
  }

  private beginRead(name: string, keys: readonly string[]): (views: readonly View[]) => void {
    const check = this.ledger.begin(name);
    return (views) => {
      const found = views.map((view, index) => ({
        key: keys[index] as string,
        text: textIn(view),
        versionUs: highestTimeUs(view.context),
      }));
      this.host.say(`${name}: ${found.map(({ key, text }) => `${key} has ${endOf(text) || "nothing"}`).join(", ")}`);
      check(found);
    };
  }

  private transfer(node: NodeId): void {
    const { random } = this.host;
    const keys = shuffled(random, this.accounts).slice(0, 2);
    const amount = between(random, 1, 99);
    this.read(node, keys, (views) => {
      if (!this.host.serves(node)) return;
      const hasReceipt = this.keys.length < KEYS_MAX && happens(random, RECEIPT_CHANCE);
      const receipts = hasReceipt ? [`receipt ${this.keys.length}`] : [];
      this.keys.push(...receipts);
      const number = this.ledger.newCall([...keys, ...receipts]);
      const writes = views.map((view, index) => ({
        key: keys[index] as string,
        text: textIn(view) + bookingText(number, index === 0 ? -amount : amount),
        condition: unchangedSince(view),
      }));
      this.call(node, number, [...writes, ...signed(receipts, number)]);
    });
  }

  /** Sends two calls at once. Each books 0 on one account and checks the other, so at most one may commit. */
  private trySkew(node: NodeId): void {
    const { cluster, random } = this.host;
    const keys = shuffled(random, this.accounts).slice(0, 2);
    this.read(node, keys, (views) => {
      const found = views.map((view, index) => ({
        key: keys[index] as string,
        text: textIn(view),
        condition: unchangedSince(view),
      }));
      for (const own of found) {
        const coordinator = pick(random, cluster.members);
        if (!this.host.serves(coordinator)) continue;
        const checked = found.filter((other) => other !== own);
        const number = this.ledger.newCall([own.key], checked);
        const checks = checked.map(({ key, condition }) => ({ ...cellNamed(key), condition }));
        this.call(coordinator, number, [{ ...own, text: own.text + bookingText(number, 0) }], checks);
      }
    });
  }

  private writeNotices(node: NodeId): void {
    const number = this.ledger.newCall(NOTICES);
    this.call(node, number, signed(NOTICES, number));
  }

  /**
   * Sends a call until its client knows the outcome, or gives up. Commits are checked even if their response is lost.
   */
  private call(
    first: NodeId,
    number: number,
    writes: readonly Write[],
    checks: readonly TransactionCheck[] = [],
  ): void {
    const { cluster, random, noted } = this.host;
    const name = `transaction ${number}`;
    const request = this.requestOf(first, number, writes);
    const check = this.ledger.begin(name);
    let sends = 0;
    let commits = 0;
    let isOver = false;
    const onOutcome = (outcome: TransactOutcome, isHeard: boolean) => {
      if (outcome.ok) {
        check(writes.map((write) => ({ ...write, versionUs: highestTimeUs(outcome.context) })));
        if (++commits > 1) noted.add(TRANSFER_PROBES.repeated);
        if (cluster.topology.phase !== "stable") noted.add(TRANSFER_PROBES.moving);
        isOver ||= isHeard;
        return;
      }
      // Of a repetition's failures, only an unmet condition tells something about the earlier attempts: "A refusal for a
      // version or a fencing token is final" (docs/agreement.md).
      const isCertain = !outcome.failure.mayHaveApplied && (sends === 1 || outcome.failure.kind === "unmet");
      if (!isHeard || !isCertain) return;
      isOver = true;
      this.ledger.onRefused(name, number);
    };
    const send = (node: NodeId) => {
      if (isOver || sends === SENDS_MAX || !this.host.serves(node)) return;
      const attempt = ++sends;
      this.host.say(`${name} is sent to ${node}: ${writes.map(({ key }) => key).join(", ")}`);
      cluster.member(node).transact({ ...request, checks, isFirst: attempt === 1 }, (outcome) => {
        this.host.say(`${name} at ${node}: ${outcome.ok ? "committed" : outcome.failure.kind}`);
        onOutcome(outcome, attempt === sends && !happens(random, LOST_RESPONSE_CHANCE));
      });
      cluster.clock.after(pick(random, REPEAT_AFTER_MS), () => send(pick(random, cluster.members)));
    };
    send(first);
  }

  private requestOf(node: NodeId, number: number, writes: readonly Write[]): Omit<TransactRequest, "checks"> {
    const { cluster, random } = this.host;
    return {
      writes: writes.map(({ key, text, condition }) => ({ ...cellNamed(key), op: putOf(text), condition })),
      id: { id: utf8(`${number}`.padEnd(ID_BYTES)), body: new Uint8Array(BODY_BYTES) },
      // A real client copies the clock of a node too.
      beganMs: cluster.member(node).describe().clockMs,
      timeoutMs: pick(random, TIMEOUTS_MS),
    };
  }
}

/** Writes without a condition, whose values only name their call. */
function signed(keys: readonly string[], number: number): Write[] {
  return keys.map((key) => ({ key, text: bookingText(number, 0) }));
}
