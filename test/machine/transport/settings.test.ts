/** The settings that nodes tell each other as they connect: which differences keep them apart, and which are only told. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { parseClusterFile } from "../../../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../../../src/core/config/cluster.js";
import { VERSION } from "../../../src/core/membership/cluster-version.js";
import { PeerSettings } from "../../../src/core/membership/peer-settings.js";
import {
  bucketConflictOf,
  differencesOf,
  parseSettings,
  type SharedSettings,
  settingsText,
  sharedSettingsOf,
} from "../../../src/core/membership/shared-settings.js";
import { disputeOf } from "../../../src/core/node/bucket-disputes.js";
import { computeLayout, type Layout } from "../../../src/core/ring/layout.js";
import { layoutSpecOf } from "../../../src/core/ring/ring.js";
import { abridged, areTooLong } from "../../../src/machine/transport/facts.js";
import { Handshake, type HandshakeEnd, newInstance, type Party } from "../../../src/machine/transport/handshake.js";
import { factsOf } from "../../../src/server/start.js";
import { SimRandom } from "../../../src/sim/random.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";

const random = new SimRandom("settings");

function configOf(lines: string): ClusterConfig {
  const nodes = ["n1", "n2"].map((id, at) => `{ id: ${id}, host: 127.0.0.1, http: ${at + 1}, peer: ${at + 11} }`);
  return parseClusterFile(`cluster: test\npartitions: 1\nnodes: [${nodes}]\n${lines}`, "cluster.yaml") as ClusterConfig;
}

const settingsIn = (lines: string): SharedSettings => sharedSettingsOf(configOf(lines));

/** A node with these lines in its cluster file. */
function party(self: string, lines: string): Party {
  const config = configOf(lines);
  return {
    self,
    instance: newInstance(random),
    facts: factsOf(config, computeLayout(undefined, layoutSpecOf(config)) as Layout),
    settings: sharedSettingsOf(config),
    secret: undefined,
    ageMs: () => 0,
    isSettled: () => false,
    admit: () => undefined,
  };
}

/** How the handshake ends for the dialler, and for the acceptor. `wire` gets all messages. */
function meet(one: Party, two: Party, wire: Uint8Array[] = []): HandshakeEnd[] {
  const dialler = new Handshake(one, two.self, random);
  const acceptor = new Handshake(two, undefined, random);
  const ends = new Map<Handshake, HandshakeEnd>();
  let messages = dialler.open();
  let hearer = acceptor;
  while (messages.length > 0) {
    const replies: Uint8Array[] = [];
    wire.push(...messages);
    for (const message of messages) {
      if (ends.has(hearer)) continue;
      const { toSend, end } = hearer.onMessage(message);
      replies.push(...toSend);
      if (end !== undefined) ends.set(hearer, end);
    }
    messages = replies;
    hearer = hearer === dialler ? acceptor : dialler;
  }
  return [dialler, acceptor].map((each) => ends.get(each) as HandshakeEnd);
}

function refusals(ends: readonly HandshakeEnd[]): string[] {
  return ends.map((end) => {
    if (end.kind !== "refused") return end.kind;
    const { field, ours, theirs } = end.refusal;
    return `${field}: ${ours}, ${theirs}`;
  });
}

const CARTS = "buckets: { carts: { type: siblings } }\n";
const ACCEPTED = ["accepted", "accepted"];

describe("settings in a handshake", () => {
  test("a bucket that only one node knows is no reason to refuse, and both learn the other's settings", () => {
    const ends = meet(party("n1", CARTS), party("n2", ""));
    assert.deepEqual(refusals(ends), ACCEPTED);
    const told = ends.map((end) => (end.kind === "accepted" ? end.settings : undefined));
    assert.deepEqual(told, [settingsIn(""), settingsIn(CARTS)]);
  });

  test("nodes connect although they dispute a bucket, unless the layouts differ", () => {
    const others = "{ type: row, cells: set }, visits: { type: counter }";
    const cases = [
      ["type: map", "type: siblings", "type: map, siblings"],
      ["type: row", "type: row, cells: set", "cells: register, set"],
      ["replication: 1", "replication: 2", "replication: 1, 2"],
    ];
    for (const [here, there, expected] of cases) {
      const file = (carts: string | undefined) => `buckets: { aisles: ${others}, carts: { ${carts} } }\n`;
      const [one] = refusals(meet(party("n1", file(here)), party("n2", file(there))));
      assert.equal(one, here?.startsWith("replication") ? `buckets.carts.${expected}` : "accepted");
      const { field, ours, theirs } = bucketConflictOf(settingsIn(file(here)), settingsIn(file(there))) ?? {};
      assert.equal(`${field}: ${ours}, ${theirs}`, `buckets.carts.${expected}`);
    }
    assert.deepEqual(refusals(meet(party("n1", "defaults: { type: set }\n"), party("n2", ""))), [
      "defaults.type: set, register",
      "defaults.type: register, set",
    ]);
  });

  test("a bucket with a replication of its own is named, not the digest of the layout", () => {
    const ends = meet(party("n1", "buckets: { logs: { replication: 1 } }\n"), party("n2", ""));
    assert.deepEqual(refusals(ends), [
      "buckets.logs.replication: 1, of no bucket",
      "buckets.logs.replication: of no bucket, 1",
    ]);
  });
});

describe("settings that are too long to go with the facts", () => {
  const BYTES_MAX = 4096;
  const names = Array.from({ length: 1000 }, () => `t${random.u32()}`);
  const many = (more = "") => `buckets: { ${names.map((name) => `${name}: {}, `).join("")}${more} }\n`;
  const measured = (self: string, lines: string): Party => {
    const { facts, settings, ...others } = party(self, lines);
    const hasLongSettings = areTooLong(abridged(facts), settings as SharedSettings, BYTES_MAX);
    return { ...others, facts: abridged(facts), settings, hasLongSettings, secret: Buffer.from("secret") };
  };
  const long = measured("n1", many("carts: { type: siblings }"));
  const told = (ends: HandshakeEnd[]) => ends.map((end) => end.kind === "accepted" && end.settings);

  test("are told, and equal buckets stay off the wire", () => {
    assert.ok(long.hasLongSettings);
    const standing = { rack: "r", datacenter: "d", step: 0, bornStep: 0, isAsking: true };
    const joining = { ...long, self: "n2", settings: { ...(long.settings as SharedSettings), standing } };
    const wire: Uint8Array[] = [];
    const [ofJoining] = told(meet(long, joining, wire)) as SharedSettings[];
    assert.deepEqual([ofJoining?.standing, ofJoining?.buckets.size], [standing, 1001]);
    assert.ok(Buffer.concat(wire).length < BYTES_MAX);
  });

  test("are compared bucket by bucket, also with short ones, whoever dials", () => {
    for (const other of [measured("n2", many()), measured("n2", "")]) {
      assert.deepEqual(told(meet(long, other)), [other.settings, long.settings]);
      assert.deepEqual(told(meet(other, long)), [long.settings, other.settings]);
    }
    const wrong = measured("n2", "defaults: { type: set }\n");
    const both = ["defaults.type: register, set", "defaults.type: set, register"];
    assert.deepEqual(refusals(meet(long, wrong)), both);
    assert.deepEqual(refusals(meet(wrong, long)), both.toReversed());
  });
});

describe("differences between two nodes", () => {
  const told = (here: string, there: string) =>
    differencesOf(settingsIn(here), settingsIn(there)).map(({ field, ours, theirs }) => `${field}: ${ours}, ${theirs}`);

  test("are named by their path in the file", () => {
    assert.deepEqual(told("durability: os\n", "limits: { valueBytesMax: 5 }\n"), [
      "durability: os, group",
      "limits.valueBytesMax: 1048576, 5",
    ]);
    assert.deepEqual(told("buckets: { users: { ttl: 90s } }\n", ""), ["buckets.users.ttl: 90s, none"]);
    assert.deepEqual(told(CARTS, ""), ["buckets.carts: siblings, unknown"]);
    assert.deepEqual(told("buckets: { users: {} }\n", ""), []);
  });

  test("a line that all buckets inherit is told once", () => {
    const here = CARTS;
    const there = `consistency: { read: ONE }\n${CARTS}`;
    assert.deepEqual(told(here, there), ["defaults.consistency.read: QUORUM, ONE"]);
  });

  test("the counts of upgrades to another version are ignored, and ours have a name that it ignores", () => {
    const settings = { ...settingsIn(""), upgrades: [["n2", 1]] as const };
    const { [`upgrades-to-${VERSION}` as const]: counts, ...others } = JSON.parse(settingsText(settings));
    assert.deepEqual([counts, others.upgrades], [[["n2", 1]], undefined]);
    assert.deepEqual(parseSettings(settingsText(settings)).upgrades, counts);
    assert.equal(parseSettings(JSON.stringify({ ...others, upgrades: counts })).upgrades, undefined);
  });

  test("settings survive the way to a peer, which checks them", () => {
    const settings = settingsIn("buckets: { users: { type: set }, a.b: { type: row, ttl: 2h } }\n");
    assert.deepEqual(parseSettings(settingsText(settings)), settings);
    for (const text of [
      "",
      "[]",
      "null",
      '{"node":{},"defaults":{}}',
      settingsText(settings).replace("2h", "\\u001b"),
    ]) {
      assert.throws(() => parseSettings(text), { name: "MalformedBytes" }, text);
    }
  });
});

describe("what a node knows of its peers' settings", () => {
  const warnings: string[] = [];
  const log = { info() {}, warn: (sentence: string) => void warnings.push(sentence) };
  const everybody = () => true;
  const ring = new SimCluster({ seed: 1, nodes: 3 });
  const disputeAt = (peerSettings: PeerSettings, name: string, isAlive: () => boolean) =>
    disputeOf({ peerSettings, ring, isAlive, logged: () => undefined }, name);

  test("a bucket is refused until all running nodes know it, wherever it is asked for", () => {
    for (const [self, lines] of [
      ["n1", CARTS],
      ["n3", ""],
    ] as const) {
      const known = new PeerSettings(self, settingsIn(lines), log, () => {});
      known.learn(self === "n1" ? "n3" : "n1", settingsIn(self === "n1" ? "" : CARTS));
      known.learn("n2", settingsIn(CARTS));
      const refusal = "n3 does not know the bucket carts yet: give it the same cluster.yaml and restart it; it is ";
      assert.ok(disputeAt(known, "carts", everybody)?.startsWith(refusal));
      assert.equal(disputeAt(known, "users", everybody), undefined);
      // A node that is down needs not know it; n3 itself cannot tell who else runs.
      assert.equal(disputeAt(known, "carts", () => false) === undefined, self === "n1");
      if (self === "n1") known.learn("n3", settingsIn(CARTS));
      else known.learn("n1", settingsIn(""));
      known.learn("n2", undefined);
      assert.equal(disputeAt(known, "carts", everybody), undefined);
    }
  });

  test("the buckets that a connection and a report look at do not grow with the equal peers", () => {
    const lookupsWith = (peers: number) => {
      let lookups = 0;
      class Counted<Key, Value> extends Map<Key, Value> {
        override get(key: Key): Value | undefined {
          lookups++;
          return super.get(key);
        }
      }
      const counted = (settings: SharedSettings) => ({ ...settings, buckets: new Counted(settings.buckets) });
      const [own, older] = [settingsIn(CARTS), settingsIn("")];
      const known = new PeerSettings("n0", counted(own), log, () => {});
      known.learn("old", counted(older));
      for (let peer = 1; peer <= peers; peer++) known.learn(`n${peer}`, counted(own));
      lookups = 0;
      known.learn("n1", counted(own));
      assert.deepEqual(known.differences(), [
        { node: "old", field: "buckets.carts", ours: "siblings", theirs: "unknown" },
      ]);
      return lookups;
    };
    assert.equal(lookupsWith(50), lookupsWith(2));
  });

  test("a difference is logged once, not with every connection", () => {
    warnings.length = 0;
    const known = new PeerSettings("n1", settingsIn(""), log, () => {});
    for (const lines of ["durability: os\n", "durability: os\n", "", "durability: os\n"]) {
      known.learn("n2", settingsIn(lines));
    }
    const sentence = "n2 has another setting: durability is group here and os there";
    assert.deepEqual(warnings, [sentence, sentence]);
    assert.deepEqual(known.differences(), [{ node: "n2", field: "durability", ours: "group", theirs: "os" }]);
  });
});
