import { versionOf } from "../../../../src/core/agreement/transactions/read-together.js";
import type { TransactOutcome } from "../../../../src/core/agreement/transactions/transaction-api.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import type { View } from "../../../../src/core/crdt/lattice.js";
import { BODY_BYTES, ID_BYTES } from "../../../../src/core/crdt/operation.js";
import type { Condition } from "../../../../src/core/rpc/agreement-messages.js";
import { utf8 } from "../../../../src/util/bytes.js";
import { pick, SeededRandom, shuffled } from "../../../../src/util/seeded-random.js";
import { keyOf, putOf, QUORUM, TransactionCluster } from "./transaction-cluster.js";

export interface Load {
  /** `blind` writes without reading. `plain` reads first, and takes other keys after a refusal. The others are the client's. */
  readonly style: "blind" | "plain" | "transaction" | "update";
  readonly keys: number;
  readonly of: number;
  readonly timeoutMs?: number;
  /** How long a client computes between its read and its write. */
  readonly thinkMs?: number;
  readonly at?: readonly string[];
}

export class Tally {
  commits = 0;
  refusals = 0;
  failures = 0;
  unknown = 0;
  runsMax = 0;
}

interface Call {
  readonly name: string;
  readonly keys: readonly string[];
  runs: number;
  firstSentMs?: number;
}

export class Contention {
  readonly cluster: TransactionCluster = TransactionCluster.started();
  messages = 0;
  private readonly random = new SeededRandom(1);
  private names = 0;

  constructor(distanceMs: number) {
    this.cluster.network.distanceMs = () => distanceMs;
    this.cluster.lose(() => {
      this.messages++;
      return false;
    });
  }

  add(clients: number, load: Load): Tally {
    const tally = new Tally();
    for (let client = 0; client < clients; client++) this.run(load, tally, this.newCall(load));
    return tally;
  }

  private newCall({ keys, of }: Load): Call {
    const all = Array.from({ length: of }, (_, index) => `k${index}`);
    return { name: `${this.names++}`, keys: shuffled(this.random, all).slice(0, keys), runs: 0 };
  }

  private run(load: Load, tally: Tally, call: Call): void {
    const { cluster } = this;
    const { clock } = cluster;
    const { style, timeoutMs = 2000, thinkMs = 0.5, at = cluster.ids } = load;
    const someNode = () => cluster.member(pick(this.random, at));
    const isNamed = style === "transaction" || style === "update";
    const beganMs = clock.nowMs();
    tally.runsMax = Math.max(tally.runsMax, ++call.runs);
    const onOutcome = (outcome: TransactOutcome) => {
      if (outcome.ok) tally.commits++;
      else if (outcome.failure.mayHaveApplied) tally.unknown++;
      else tally[outcome.failure.kind === "unmet" ? "refusals" : "failures"]++;
      clock.after(0.5, () => this.run(load, tally, isNamed && !outcome.ok ? call : this.newCall(load)));
    };
    const commit = (views: readonly View[]) => {
      const nowMs = clock.nowMs();
      call.firstSentMs ??= nowMs;
      const caller = isNamed ? { name: call.name, ageMs: nowMs - call.firstSentMs, runMs: nowMs - beganMs } : undefined;
      const writes = call.keys.map((key, index) => putOf(key, "1", { condition: conditionOn(views[index]) }));
      const id = { id: utf8(`${this.names++}`.padEnd(ID_BYTES)), body: new Uint8Array(BODY_BYTES) };
      const common = { id, caller, timeoutMs };
      const request = { ...common, writes, checks: [], isFirst: true };
      const onResponse = (outcome: TransactOutcome): void => {
        if (caller === undefined || outcome.ok || outcome.failure.turn !== "later") return onOutcome(outcome);
        const older = { ...caller, ageMs: caller.ageMs + clock.nowMs() - nowMs };
        const onlyWaits = style === "update" ? "put" : "transaction";
        clock.after(0.5, () => someNode().transact({ ...request, caller: older, onlyWaits }, onResponse));
      };
      if (style !== "update") return someNode().transact(request, onResponse);
      for (const write of writes)
        someNode().write({ ...QUORUM, ...common, ...write, context: EMPTY_CONTEXT }, onResponse);
    };
    if (style === "blind") return commit([]);
    someNode().readTogether({ keys: call.keys.map(keyOf), timeoutMs }, (read) =>
      read.ok ? clock.after(thinkMs, () => commit(read.views)) : onOutcome(read),
    );
  }
}

function conditionOn(view: View | undefined): Condition {
  if (view === undefined) return { kind: "always" };
  return view.contents.length === 0 ? { kind: "absent" } : { kind: "versions", versions: [versionOf(view)] };
}
