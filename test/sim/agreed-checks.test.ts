/**
 * The checks of transactions, agreed expiry and the cluster log object to wrong responses, and ordinary seeds reach
 * them.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { ClusterState } from "../../src/core/cluster-log/state.js";
import { Ledger } from "../../src/sim/agreed/ledger.js";
import { Seat } from "../../src/sim/agreed/seat.js";
import { Checks } from "../../src/sim/checkers/checks.js";
import { ClusterLogChecker } from "../../src/sim/checkers/cluster-log.js";
import { drawScript } from "../../src/sim/script/draw.js";
import { LAYOUT_SEEDS_FROM } from "../../src/sim/script/draw-layouts.js";
import { SimCluster } from "../../src/sim/sim-cluster.js";

const newHost = () => ({ violations: [] as string[], checks: new Checks(), noted: new Set<string>() });

/** What the ledger says of these responses, after a call 0 has begun that writes the accounts a and b. */
function verdictOn(...responses: ("refused" | [a: string, b: string, versionUs: number])[]): string {
  const host = newHost();
  const ledger = new Ledger(host, ["a", "b"]);
  const call = ledger.newCall(["a", "b"]);
  for (const response of responses) {
    if (response === "refused") ledger.onRefused("call", call);
    else
      ledger.begin("read")(
        ["a", "b"].map((key, index) => ({ key, text: `${response[index]}`, versionUs: response[2] })),
      );
  }
  return host.violations.join("\n");
}

test("a transfer is whole, stays, counts once, and is not both made and refused", () => {
  assert.equal(verdictOn(["", "", 0], ["0:-5 ", "0:5 ", 1], ["0:-5 ", "0:5 ", 1]), "");
  assert.equal(verdictOn("refused", ["", "", 0]), "");
  assert.match(verdictOn(["0:-5 ", "", 1]), /sum of the accounts.*\n.*a part of a transaction is missing/);
  assert.match(verdictOn(["0:-5 ", "0:5 ", 1], ["", "", 0]), /was lost/);
  assert.match(verdictOn(["0:-5 ", "0:5 ", 1], ["0:-5 ", "0:5 ", 2]), /counted twice/);
  assert.match(verdictOn("refused", ["0:-5 ", "0:5 ", 1]), /refused transaction has committed/);
  assert.match(verdictOn(["0:-5 ", "0:5 ", 1], "refused"), /had committed was refused/);
});

test("a commit has not missed a known change of what it checks, nor a commit that has missed it", () => {
  const verdictOnCheck = (text: string, isKnown: boolean) => {
    const host = newHost();
    const ledger = new Ledger(host, ["a", "b"]);
    const a = { key: "a", text: "0:0 ", versionUs: 1 };
    ledger.newCall(["a"], isKnown ? [] : [{ key: "b", text: "" }]);
    if (isKnown) ledger.begin("read")([a]);
    ledger.newCall(["b"], [{ key: "a", text }]);
    ledger.begin("read")([a, { key: "b", text: "1:0 ", versionUs: 2 }]);
    return host.violations.join("\n");
  };
  assert.equal(verdictOnCheck("0:0 ", true) + verdictOnCheck("0:0 ", false), "");
  assert.match(verdictOnCheck("", true), /outdated check/);
  assert.match(verdictOnCheck("", false), /write skew/);
});

test("an agreed value expires once, at a time that some clock allows", () => {
  const value = { versionUs: 1, expiresAtMs: 1000 };
  const verdictOnReads = (...reads: [atMs: number, isFound: boolean][]) => {
    let nowMs = 0;
    const host = { ...newHost(), clocksOffMs: () => 100, nowMs: () => nowMs };
    const seat = new Seat(host);
    seat.onMade(value);
    for (const [atMs, isFound] of reads) {
      nowMs = atMs;
      seat.begin("read")(isFound ? value : undefined);
    }
    return host.violations.join("\n");
  };
  assert.equal(verdictOnReads([900, false]), "");
  assert.equal(verdictOnReads([1100, true], [1101, false]), "");
  assert.match(verdictOnReads([899, false]), /before its time/);
  assert.match(verdictOnReads([1101, true]), /outlived/);
  assert.match(verdictOnReads([950, false], [960, true]), /came back/);
});

test("two nodes may have different entries at one place only in different cluster logs", () => {
  const { violations, noted, checks } = newHost();
  const checker = new ClusterLogChecker(violations, noted, checks);
  const cluster = new SimCluster({
    seed: 1,
    hasLog: true,
    onState: (node, state) => checker.onState(node, state, undefined),
  });
  cluster.startAll();
  cluster.runUntil(() => cluster.member("n1").clusterLog?.state !== undefined);
  cluster.run(100);
  const forked = { ...(cluster.member("n1").clusterLog?.state as ClusterState), history: [{ index: 1, voters: [] }] };
  checker.onState("n2", { ...forked, logId: "another" }, undefined);
  assert.equal(violations.join("\n"), "");
  checker.onState("n2", forked, undefined);
  assert.match(violations.join("\n"), /has forked \(entry 1 /);
});

test("some seeds have transactions and agreed expiry, with changes of the layout and without", () => {
  for (const first of [1, LAYOUT_SEEDS_FROM]) {
    const shapes = Array.from({ length: 50 }, (_, index) => drawScript(first + index).shape);
    for (const part of ["transfers", "reservations"] as const)
      assert.ok(shapes.filter((shape) => shape[part] !== undefined).length >= 5, `${part} from ${first} on`);
  }
});
