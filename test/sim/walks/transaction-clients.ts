/**
 * The clients of transaction-walk.ts. They read and write single keys and several at once, with and without conditions,
 * and repeat a transaction under its name through other nodes while its first attempt may still be on its way.
 */

import { writeAgreed } from "../../../src/core/agreement/agreement.js";
import { Tickets } from "../../../src/core/agreement/tickets/tickets.js";
import { ownStateIn } from "../../../src/core/agreement/transactions/own-records.js";
import { versionOf } from "../../../src/core/agreement/transactions/read-together.js";
import type {
  TransactionKey,
  TransactionWrite,
  TransactOutcome,
} from "../../../src/core/agreement/transactions/transaction-api.js";
import { Transactions } from "../../../src/core/agreement/transactions/transactions.js";
import { EMPTY_CONTEXT, highestTimeUs } from "../../../src/core/crdt/causal-context.js";
import { BODY_BYTES, ID_BYTES } from "../../../src/core/crdt/operation.js";
import type { Stamp } from "../../../src/core/crdt/stamp.js";
import type { Clock } from "../../../src/core/ports.js";
import type { Condition } from "../../../src/core/rpc/agreement-messages.js";
import { utf8 } from "../../../src/util/bytes.js";
import { below, happens, pick, type Random, shuffled } from "../../../src/util/seeded-random.js";
import type { Operation, TransactionHistory } from "./transaction-history.js";
import { DEADLINE_MS, type WalkNode } from "./walk-node.js";

interface ClientsHost {
  readonly random: Random;
  readonly clock: Clock;
  readonly keys: readonly number[];
  readonly history: TransactionHistory;
  /** Whether the clients do nothing but race for keys that they check. */
  readonly isAboutChecks: boolean;
  /** Brings a request to some node, perhaps late or never. */
  atSomeNode(begin: (node: WalkNode) => void): void;
}

type Versions = ReadonlyMap<number, Stamp>;

const OPERATIONS = 60;
const SENDS_MAX = 4;

export class TransactionClients {
  constructor(private readonly host: ClientsHost) {}

  get isDone(): boolean {
    return this.host.history.operations.length >= OPERATIONS;
  }

  /** Runs one client, which goes on when it has a response or has waited for long enough. */
  run(): void {
    if (this.isDone) return;
    const { random, clock, keys } = this.host;
    let isOver = false;
    const next = () => {
      if (!isOver) clock.after(below(random, 10), () => this.run());
      isOver = true;
    };
    clock.after(DEADLINE_MS, next);
    if (this.host.isAboutChecks) return this.race(next);
    const some = shuffled(random, keys).slice(0, 1 + below(random, 3));
    const kind = pick(random, ["read", "read", "blind", "update", "update"]);
    if (kind === "blind") this.write(some, new Map(), next);
    else this.read(some, (versions) => (kind === "update" && versions ? this.write(some, versions, next) : next()));
  }

  read(keys: readonly number[], done: (versions: Versions | undefined) => void): void {
    const { history } = this.host;
    const operation = history.begin();
    this.host.atSomeNode((node) =>
      transactionsOf(node).read({ keys: keys.map(addressOf), timeoutMs: DEADLINE_MS }, (outcome) => {
        if (!outcome.ok) return done(undefined);
        const versions = new Map(outcome.views.map((view, index) => [keys[index] as number, versionOf(view)]));
        for (const [key, { timeUs }] of versions) operation.seen.set(key, timeUs);
        for (const view of outcome.views) history.onMade(view.contents[0]?.value[0], versionOf(view).timeUs);
        history.end(operation);
        done(versions);
      }),
    );
  }

  /** One transaction checks a key while a rival writes it. The rival checks what the first one writes, or reads it later. */
  private race(done: () => void): void {
    const { random, clock } = this.host;
    const keys = shuffled(random, this.host.keys).slice(0, 2);
    const [written, checked] = keys as [number, number];
    this.read(keys, (versions) => {
      if (versions === undefined) return done();
      this.write(keys, versions, done, 0);
      clock.after(below(random, 20), () => {
        if (happens(random, 0.5)) this.write([checked, written], versions, () => {}, 0);
        else this.write([checked], new Map(), () => this.read([written], () => {}));
      });
    });
  }

  /** Writes the first key. Each other one is written with this chance, and otherwise checked. */
  private write(keys: readonly number[], versions: Versions, done: () => void, chance = 0.6): void {
    const { random, history, clock } = this.host;
    const written = keys.filter((_key, index) => index === 0 || happens(random, chance));
    const operation = history.begin(written);
    for (const [key, { timeUs }] of versions) operation.seen.set(key, timeUs);
    const itemOf = (key: number) => ({ ...addressOf(key), condition: conditionOn(versions.get(key)) });
    const writes = written.map((key) => ({ ...itemOf(key), op: this.opOf(operation) }));
    const checks = keys.filter((key) => !written.includes(key)).map(itemOf);
    const id = { id: new Uint8Array(ID_BYTES).fill(operation.serial), body: new Uint8Array(BODY_BYTES) };
    const call = { id, beganMs: clock.wallMs(), timeoutMs: DEADLINE_MS };
    let sends = 0;
    let isOver = false;
    const onOutcome = (outcome: TransactOutcome) => {
      if (outcome.ok) {
        history.onMade(operation.serial, highestTimeUs(outcome.context));
        history.end(operation);
      } else if (outcome.failure.mayHaveApplied || (sends > 1 && outcome.failure.kind !== "unmet")) return;
      else operation.isRefused = true;
      isOver = true;
      done();
    };
    const send = () => {
      if (isOver || sends === SENDS_MAX) return;
      const number = ++sends;
      const request = { ...call, writes, checks, isFirst: number === 1 };
      this.host.atSomeNode((node) =>
        transactionsOf(node).transact(request, (outcome) => number === sends && onOutcome(outcome)),
      );
      clock.after(pick(random, [20, 300, DEADLINE_MS]), send);
    };
    if (keys.length > 1) return send();
    const single = { ...call, ...(writes[0] as TransactionWrite), context: EMPTY_CONTEXT, level: "QUORUM" } as const;
    this.host.atSomeNode((node) => writeAgreed(node.parts, single, onOutcome));
  }

  private opOf({ serial }: Operation): TransactionWrite["op"] {
    if (happens(this.host.random, 0.2)) return { kind: "delete" };
    return { kind: "put", contentType: "", value: Uint8Array.of(serial), expiresAtMs: undefined };
  }
}

/** Each request has a queue of its own, because safety must not depend on tickets. */
function transactionsOf({ parts, storage }: WalkNode): Transactions {
  const stateHere = (storageKey: Uint8Array) => ownStateIn(storage, storageKey);
  return new Transactions({ ...parts, tickets: new Tickets(parts), stateHere });
}

function addressOf(key: number): TransactionKey {
  return { bucket: "accounts", key: utf8(`${key}`) };
}

function conditionOn(version: Stamp | undefined): Condition {
  return version === undefined ? { kind: "always" } : { kind: "unchanged", version };
}
