/** Transfers between accounts in whole simulated clusters, through crashes, cuts, a new disk and a change of the layout. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { versionOf } from "../../../../src/core/agreement/transactions/read-together.js";
import type { View } from "../../../../src/core/crdt/lattice.js";
import { layoutFor } from "../../../../src/sim/topologies.js";
import { CALM } from "../../../../src/sim/transport.js";
import { below, pick, type Random, SeededRandom, shuffled } from "../../../../src/util/seeded-random.js";
import { keyOf, kindOf, putOf, TransactionCluster, textIn } from "./transaction-cluster.js";

const ACCOUNTS = [..."abcdefgh"];
const balanceIn = (view: View) => Number(textIn(view));

/** Begins a transfer, or a read of all accounts, at a random node every few milliseconds. */
class Bank {
  readonly sums: number[] = [];
  isOpen = true;

  constructor(
    private readonly cluster: TransactionCluster,
    private readonly random: Random,
  ) {}

  run(): void {
    if (!this.isOpen) return;
    const { cluster, random } = this;
    cluster.clock.after(below(random, 80), () => this.run());
    const at = pick(
      random,
      cluster.members.filter((node) => cluster.runs(node)),
    );
    const keys = below(random, 4) === 0 ? ACCOUNTS : shuffled(random, ACCOUNTS).slice(0, 3);
    cluster.member(at).readTogether({ keys: keys.map(keyOf), timeoutMs: 2000 }, (found) => {
      if (!found.ok) return;
      if (keys === ACCOUNTS) return void this.sums.push(found.views.reduce((sum, view) => sum + balanceIn(view), 0));
      const writes = found.views.map((view, index) =>
        putOf(keys[index] as string, `${balanceIn(view) + (index === 0 ? -2 : 1)}`, {
          condition: { kind: "versions", versions: [versionOf(view)] },
        }),
      );
      cluster.begin(at, { writes });
    });
  }
}

function disturb(cluster: TransactionCluster, random: Random, seconds: number): void {
  for (let second = 0; second < seconds; second++) {
    const node = pick(random, cluster.members);
    if (below(random, 3) > 0) cluster.crash(node);
    else cluster.network.partition([[node], cluster.ids.filter((other) => other !== node)]);
    cluster.run(200);
    cluster.network.heal();
    cluster.startAll(800);
  }
}

for (let seed = 1; seed <= 3; seed++) {
  test(`the sum of all accounts never changes, seed ${seed}`, (context) => {
    const random = new SeededRandom(seed);
    const clock = (index: number) => ({ offsetMs: 40 * index });
    const cluster = TransactionCluster.started({
      seed,
      nodes: 5,
      spares: 2,
      partitions: 8,
      hasLog: true,
      clock,
      limits: { clockSkewMsMax: 500 },
    });
    cluster.run(10_000);
    assert.equal(kindOf(cluster.transact("n1", { writes: ACCOUNTS.map((key) => putOf(key, "100")) })), "ok");
    const bank = new Bank(cluster, random);
    bank.run();
    cluster.network.weather = { ...CALM, delayMsMax: 4, lossRate: 0.002, duplicateRate: 0.02 };
    disturb(cluster, random, 6);
    cluster.run(4000);
    const log = cluster.member("n1").clusterLog;
    assert.ok(log?.state);
    const layout = layoutFor(cluster.config, cluster.layout, { members: ["n1", "n2", "n4", "n5"] });
    assert.ok(layout);
    log.propose({ kind: "plan", layout, dead: [] }, log.state.revision, "operator", () => {});
    cluster.runUntil(() => cluster.topology.phase !== "stable");
    disturb(cluster, random, 6);
    cluster.runUntil(() => cluster.topology.phase === "stable" && !cluster.members.includes("n3"), 300_000);
    cluster.crash("n2");
    cluster.wipe("n2");
    cluster.startAll(8000);
    disturb(cluster, random, 4);
    bank.isOpen = false;
    cluster.run(120_000);
    assert.ok(!cluster.states().some(({ slot, node }) => slot !== undefined && node !== "n3"));
    const last = cluster.values("n4", ACCOUNTS).reduce((sum, text) => sum + Number(text), 0);
    assert.deepEqual(new Set([...bank.sums, last]), new Set([800]));
    const [commits, finished] = [
      cluster.total("murmur_transaction_commits_total"),
      cluster.total("murmur_transactions_finished_by_others_total"),
    ];
    context.diagnostic(`${commits} commits, ${bank.sums.length} sums, ${finished} keys finished by others`);
    assert.ok(commits > 50 && bank.sums.length > 50 && finished > 0);
  });
}
