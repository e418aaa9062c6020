import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { PeerVerdicts } from "../../../src/machine/transport/peer-verdicts.js";
import type { Refusal } from "../../../src/machine/transport/refusals.js";
import { SimClock } from "../../../src/sim/clock.js";

const CLUSTER: Refusal = { peer: "n2", field: "cluster", ours: "a", theirs: "b" };
const NODE_ID: Refusal = { peer: "n3", field: "node id", ours: "n1 of process aa", theirs: "n1 of process bb" };
const FOLDER: Refusal = {
  peer: "n2",
  field: "data folder",
  ours: "from before the node was removed",
  theirs: "expected to be new",
};

function peerVerdicts(): { clock: SimClock; peerVerdicts: PeerVerdicts; warnings: string[]; verdicts: Refusal[] } {
  const clock = new SimClock();
  const warnings: string[] = [];
  const verdicts: Refusal[] = [];
  const log = { info: () => {}, warn: (sentence: string) => void warnings.push(sentence) };
  const subject = new PeerVerdicts(clock, DEFAULT_LIMITS, log, (refusal) => void verdicts.push(refusal));
  return { clock, peerVerdicts: subject, warnings, verdicts };
}

function refuse(subject: PeerVerdicts, refusal: Refusal, bySenior = true): void {
  subject.onRefused({ kind: "refused", refusal, bySenior });
}

describe("the verdicts of peers", () => {
  test("a node that a senior peer refuses, and no peer accepts, gives up once after a while", () => {
    const { clock, peerVerdicts: subject, verdicts } = peerVerdicts();
    refuse(subject, CLUSTER);
    clock.runUntil(DEFAULT_LIMITS.handshakeVerdictMs - 1);
    refuse(subject, CLUSTER);
    assert.deepEqual(verdicts, []);
    clock.runUntil(DEFAULT_LIMITS.handshakeVerdictMs);
    assert.deepEqual(verdicts, [CLUSTER]);
    refuse(subject, CLUSTER);
    clock.runUntil(100_000);
    assert.equal(verdicts.length, 1);
  });

  test("a node that any peer accepts, before or after a refusal, does not give up", () => {
    for (const isAcceptedFirst of [true, false]) {
      const { clock, peerVerdicts: subject, verdicts, warnings } = peerVerdicts();
      if (isAcceptedFirst) subject.onAccepted("n4");
      refuse(subject, CLUSTER);
      if (!isAcceptedFirst) subject.onAccepted("n4");
      refuse(subject, CLUSTER);
      clock.runUntil(100_000);
      assert.deepEqual(verdicts, []);
      assert.ok(warnings.length > 0);
    }
  });

  test("a node that only a younger peer refuses does not give up", () => {
    const { clock, peerVerdicts: subject, verdicts } = peerVerdicts();
    refuse(subject, CLUSTER, false);
    clock.runUntil(100_000);
    assert.deepEqual(verdicts, []);
  });

  test("after a conflict of node ids there is time to notice that the other connection is dead", () => {
    const { clock, peerVerdicts: subject, verdicts } = peerVerdicts();
    refuse(subject, NODE_ID);
    clock.runUntil(DEFAULT_LIMITS.handshakeVerdictMs + 500);
    assert.deepEqual(verdicts, []);
    clock.runUntil(10_000);
    assert.deepEqual(verdicts, [NODE_ID]);
  });

  test("a node that was removed gives up at once, whoever has accepted it", () => {
    const { peerVerdicts: subject, verdicts } = peerVerdicts();
    subject.onAccepted("n4");
    for (let dial = 0; dial < 2; dial++)
      subject.onRefused({ kind: "refused", refusal: FOLDER, bySenior: false, isRemoved: true });
    subject.onAccepted("n5");
    assert.deepEqual(verdicts, [FOLDER]);
    assert.ok(subject.isRefusedByPeers);
  });

  test("a member that has just started does not give up because it refuses a removed node", () => {
    const { clock, peerVerdicts: subject, verdicts } = peerVerdicts();
    refuse(subject, { ...FOLDER, ours: FOLDER.theirs, theirs: FOLDER.ours });
    clock.runUntil(100_000);
    assert.deepEqual(verdicts, []);
  });

  test("an acceptance does not count against most members, if they are older and have never accepted the node", () => {
    const verdictsAfter = (accepting: string[], refusing: string[], byOlder: boolean) => {
      const { clock, peerVerdicts: subject, verdicts } = peerVerdicts();
      subject.setMembers(["n2", "n3", "n4", "n5"]);
      for (const peer of accepting) subject.onAccepted(peer);
      for (const peer of refusing)
        subject.onRefused({ kind: "refused", refusal: { ...CLUSTER, peer }, bySenior: true, byOlder });
      subject.onAccepted("n5");
      clock.runUntil(100_000);
      return verdicts.length;
    };
    assert.equal(verdictsAfter([], ["n2", "n3", "n4"], true), 1);
    assert.equal(verdictsAfter(["n5"], ["n2", "n3", "n4"], true), 1);
    assert.equal(verdictsAfter(["n5"], ["n2", "n3"], true), 0);
    assert.equal(verdictsAfter(["n5"], ["n2", "n3", "n4"], false), 0);
    assert.equal(verdictsAfter(["n2"], ["n2", "n3", "n4"], true), 0);
  });

  test("there is no verdict after close", () => {
    const { clock, peerVerdicts: subject, verdicts } = peerVerdicts();
    refuse(subject, CLUSTER);
    subject.close();
    clock.runUntil(100_000);
    assert.deepEqual(verdicts, []);
  });

  test("repeated refusals are logged ever more rarely, and from the beginning after an acceptance", () => {
    const { peerVerdicts: subject, warnings } = peerVerdicts();
    for (let dial = 0; dial < 1000; dial++) refuse(subject, CLUSTER);
    assert.equal(warnings.length, 10);
    assert.equal(warnings[0], 'no connection with n2: cluster is "a" here and "b" there');
    subject.onAccepted("n2");
    refuse(subject, CLUSTER);
    assert.equal(warnings.length, 11);
    assert.equal(subject.handshakesRefused, 1001);
  });
});
