/**
 * A client whose node is silent sends its put to a second node, and goes on when either attempt succeeds. However the two
 * attempts overlap, the one that is left over must not replace a later write.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { WriteOutcome } from "../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { between, pick, type Random, SeededRandom, shuffled } from "../../../src/util/seeded-random.js";
import { finishCall, stamped } from "./client-attempts.js";

const TIMEOUT_MS = 2000;
const REPEATED_MS = TIMEOUT_MS / 4;
const CALLS = 40;
/** The fourth node coordinates nothing, so that its clock can cause doubts without making a wrong stamp. */
const COORDINATORS = ["n1", "n2", "n3"];

interface Condition {
  readonly offsetsMs: readonly number[];
  readonly beforeCall?: (cluster: SimCluster, random: Random) => void;
}

const CONDITIONS: Record<string, Condition> = {
  "the clocks differ a little": { offsetsMs: [40, 0, -40, 0] },
  "a peer's clock is doubted": { offsetsMs: [0, 0, 0, 150] },
  "a node was just killed, so that its stamps are ahead": {
    offsetsMs: [0, 0, 0, 0],
    beforeCall(cluster, random) {
      const killed = pick(random, COORDINATORS);
      // A node that has stamped a write has stored a bound ahead of the time, and goes on from there.
      const op = { kind: "delete" } as const;
      cluster.write(killed, {
        bucket: "b",
        key: utf8("other"),
        op,
        context: EMPTY_CONTEXT,
        level: "ONE",
        timeoutMs: TIMEOUT_MS,
      });
      cluster.crash(killed);
      cluster.start(killed);
      cluster.run(between(random, 300, 800));
    },
  },
};

/** Puts "one" with two attempts over slow links, and then "two". Returns whether both calls have succeeded. */
function putTwice(cluster: SimCluster, random: Random, key: Uint8Array): boolean {
  const level = pick(random, ["QUORUM", "ALL"] as const);
  const nowUs = () => Math.floor(cluster.clock.wallMs() * 1000);
  const requestOf = (value: string, repeatedMs = 0) => ({
    bucket: "b",
    key,
    level,
    op: { kind: "put", contentType: "", value: utf8(value), expiresAtMs: undefined } as const,
    context: EMPTY_CONTEXT,
    timeoutMs: TIMEOUT_MS - repeatedMs,
  });

  const begunUs = nowUs();
  let hasSucceeded = false;
  let isSecondRound = false;
  const send = (node: string, delayMs: number, repeatedMs?: number) => {
    cluster.network.slow(node, pick(random, [1, 1, 30, 100, 300]));
    const onFirstRound = (outcome: WriteOutcome) => {
      // A client heeds no attempt of the first round once it has begun the second.
      if (hasSucceeded || isSecondRound) return;
      hasSucceeded = outcome.ok;
      if (outcome.ok || outcome.failure.aboveUs === undefined) return;
      isSecondRound = true;
      const again = stamped(requestOf("one"), { begunUs: nowUs(), repeatedMs: undefined }, outcome.failure.aboveUs);
      cluster.clock.after(0, () =>
        cluster.member(node).write(again, ({ ok }) => {
          hasSucceeded = ok;
        }),
      );
    };
    const attempt = stamped(requestOf("one", repeatedMs), { begunUs, repeatedMs });
    cluster.clock.after(delayMs, () => cluster.member(node).write(attempt, onFirstRound));
  };
  const [first, second] = shuffled(random, COORDINATORS) as [string, string];
  send(first, pick(random, [0, 100, 350, 480, 520, 600]));
  cluster.clock.after(REPEATED_MS, () => {
    if (!hasSucceeded && !isSecondRound) send(second, pick(random, [0, 50, 200]), REPEATED_MS);
  });
  cluster.runUntil(() => hasSucceeded || nowUs() > begunUs + TIMEOUT_MS * 1000);
  if (!hasSucceeded) return false;

  cluster.run(pick(random, [0, 10, 60, 150]));
  return finishCall(cluster, pick(random, COORDINATORS), requestOf("two"), { begunUs: nowUs(), repeatedMs: undefined })
    .ok;
}

for (const [name, { offsetsMs, beforeCall }] of Object.entries(CONDITIONS)) {
  test(`no attempt replaces a write that began after its call had ended, when ${name}`, () => {
    const clock = (index: number) => ({ offsetMs: offsetsMs[index] ?? 0 });
    const cluster = new SimCluster({ seed: name, nodes: 4, replication: 3, bucket: { type: "register" }, clock });
    const random = new SeededRandom(name);
    cluster.startAll();
    cluster.run(5000);

    let checked = 0;
    for (let call = 0; call < CALLS; call++) {
      const key = utf8(`key ${call}`);
      beforeCall?.(cluster, random);
      const haveSucceeded = putTwice(cluster, random, key);
      cluster.run(TIMEOUT_MS);
      for (const node of COORDINATORS) cluster.network.slow(node, 1);
      cluster.run(TIMEOUT_MS);
      if (!haveSucceeded) continue;

      const reading = { bucket: "b", key, timeoutMs: TIMEOUT_MS, hedge: DEFAULT_HEDGE, readRepair: true };
      const outcome = cluster.read("n1", { ...reading, level: "ALL" });
      assert.ok(outcome.ok);
      assert.equal(Buffer.from(outcome.view.contents[0]?.value ?? []).toString(), "two", `call ${call}`);
      checked++;
    }
    assert.ok(checked > CALLS / 2, `only ${checked} of ${CALLS} pairs of calls have succeeded`);
  });
}
