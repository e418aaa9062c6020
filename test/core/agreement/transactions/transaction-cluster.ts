/** A simulated cluster with agreed buckets, for the tests of transactions. */
import assert from "node:assert/strict";
import type {
  ReadTogetherOutcome,
  TransactionWrite,
  TransactOutcome,
  TransactRequest,
} from "../../../../src/core/agreement/transactions/transaction-api.js";
import { DEFAULT_HEDGE } from "../../../../src/core/config/cluster.js";
import type { Failed, ReadOutcome, WriteOutcome, WriteRequest } from "../../../../src/core/coordinator/requests.js";
import { type Agreed, agreed } from "../../../../src/core/crdt/agreement/agreed.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import type { View } from "../../../../src/core/crdt/lattice.js";
import type { NodeDeps } from "../../../../src/core/node/wiring.js";
import { ALL_AGREEMENTS, storageKeyOfAgreement } from "../../../../src/core/replica/agreement/acceptor.js";
import { stateInRecord } from "../../../../src/core/replica/derived.js";
import { ALL_RECORDS, keyIn } from "../../../../src/core/replica/storage-keys.js";
import type { TransactionPhase } from "../../../../src/core/rpc/agreement-messages.js";
import { readMessage } from "../../../../src/core/rpc/codec.js";
import type { Message } from "../../../../src/core/rpc/messages.js";
import { SimCluster, type SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { Reader, textOf, utf8 } from "../../../../src/util/bytes.js";

/** The bytes of a frame before its message. */
const HEADER_BYTES = 12;
const messageIn = (frame: Uint8Array) => readMessage(new Reader(frame.subarray(HEADER_BYTES)));

export const BUCKET = "accounts";
export const QUORUM = { level: "QUORUM", timeoutMs: 2000, hedge: DEFAULT_HEDGE, readRepair: true } as const;

export const keyOf = (key: string) => ({ bucket: BUCKET, key: utf8(key) });
export const kindOf = (outcome: { ok: true } | Failed): string => (outcome.ok ? "ok" : outcome.failure.kind);
export const textIn = ({ contents: [content] }: View): string | undefined => content && textOf(content.value);

export function putOf(key: string, value: string, more: Partial<TransactionWrite> = {}): TransactionWrite {
  return {
    ...keyOf(key),
    op: { kind: "put", contentType: "application/json", value: utf8(value), expiresAtMs: undefined },
    ...more,
  };
}

type StoredState = Agreed & { key: string; node: string; storageKey: Uint8Array };

export class TransactionCluster extends SimCluster {
  constructor(options: Partial<SimClusterOptions> = {}) {
    super({ seed: "transactions", bucket: { isAgreed: true }, ...options });
  }

  static started(options: Partial<SimClusterOptions> = {}): TransactionCluster {
    const cluster = new TransactionCluster(options);
    cluster.startAll();
    return cluster;
  }

  partsOf(node: string): NodeDeps {
    return (this.member(node) as unknown as { deps: NodeDeps }).deps;
  }

  begin(at: string, request: Partial<TransactRequest>, done: (outcome: TransactOutcome) => void = () => {}): void {
    this.member(at).transact({ writes: [], checks: [], timeoutMs: 2000, ...request }, done);
  }

  /** Makes the network lose some messages, until the returned function is called. */
  lose(isLost: (message: Message) => boolean): () => void {
    const { network } = this;
    const depart = network.depart.bind(network);
    const arrives = (frame: Uint8Array) => !isLost(messageIn(frame));
    network.depart = (from, to, frames) => depart(from, to, frames.filter(arrives));
    return () => {
      network.depart = depart;
    };
  }

  /** Holds some messages back for so long from now, and then sends them. */
  detain(isDetained: (message: Message) => boolean, forMs: number): void {
    const { network, clock } = this;
    const depart = network.depart.bind(network);
    const untilMs = clock.nowMs() + forMs;
    network.depart = (from, to, frames) => {
      const late = frames.filter((frame) => clock.nowMs() < untilMs && isDetained(messageIn(frame)));
      const others = frames.filter((frame) => !late.includes(frame));
      if (late.length > 0) clock.after(untilMs - clock.nowMs(), () => depart(from, to, late));
      depart(from, to, others);
    };
  }

  /** Puts a key again and again, until the returned function is called. */
  keepChanging(at: string, key: string, pauseMs = 5): () => void {
    let isOver = false;
    const put = () => {
      const request = { ...putOf(key, "1"), ...QUORUM, context: EMPTY_CONTEXT };
      if (!isOver) this.member(at).write(request, () => this.clock.after(pauseMs, put));
    };
    put();
    return () => {
      isOver = true;
    };
  }

  /** Kills the coordinator of a transaction as it sends the first step of this kind. It must own no keys. */
  abandon(at: string, before: TransactionPhase["kind"], request: Partial<TransactRequest>): void {
    let isReached = false;
    const heal = this.lose((message) => {
      const isStep = message.kind === "propose" && message.step?.kind === before;
      isReached ||= isStep;
      return isStep;
    });
    this.begin(at, request);
    this.runUntil(() => isReached);
    heal();
    this.crash(at);
    this.start(at);
    this.run(100);
  }

  transact(at: string, request: Partial<TransactRequest>): TransactOutcome {
    return this.outcomeOf((done) => this.begin(at, request, done));
  }

  readTogether(at: string, keys: readonly string[]): ReadTogetherOutcome {
    return this.outcomeOf((done) => this.member(at).readTogether({ keys: keys.map(keyOf), timeoutMs: 2000 }, done));
  }

  values(at: string, keys: readonly string[]): (string | undefined)[] {
    const outcome = this.readTogether(at, keys);
    assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
    return outcome.views.map(textIn);
  }

  get(at: string, key: string): ReadOutcome {
    return this.read(at, { ...keyOf(key), ...QUORUM });
  }

  put(at: string, key: string, value: string, more: Partial<WriteRequest> = {}): WriteOutcome {
    return this.write(at, { ...putOf(key, value), ...QUORUM, context: EMPTY_CONTEXT, ...more });
  }

  /** The decided states on the disks of all running nodes. */
  records(): StoredState[] {
    return this.statesIn(ALL_RECORDS);
  }

  /** The latest state of each cell at each running node, which may be only accepted. */
  states(): StoredState[] {
    const latest = new Map<string, StoredState>();
    for (const state of [...this.records(), ...this.statesIn(ALL_AGREEMENTS)]) {
      const place = `${state.node} ${state.storageKey}`;
      latest.set(place, agreed.merge(latest.get(place), state) as StoredState);
    }
    return [...latest.values()];
  }

  private statesIn({ from, to }: typeof ALL_RECORDS): StoredState[] {
    const statesAt = (node: string) =>
      this.storage(node)
        .scan(from, to, 10_000, 2 ** 30)
        .flatMap(({ key, value }) => {
          const [storageKey, state] = [storageKeyOfAgreement(key), stateInRecord(key, value)];
          return state
            ? { ...(agreed.decode(state) as Agreed), key: textOf(keyIn(storageKey)) as string, node, storageKey }
            : [];
        });
    return this.ids.filter((node) => this.runs(node)).flatMap(statesAt);
  }

  get hasSlots(): boolean {
    return this.states().some(({ slot }) => slot !== undefined);
  }

  total(metric: string): number {
    return this.ids.reduce((sum, node) => sum + this.meter(node).sum(metric), 0);
  }
}
