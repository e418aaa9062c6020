/** What the verdict says of datacenters that are down, cut off or behind, from each side. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type NodeReport, type Verdict, verdictOf } from "../../src/server/survey/verdict.js";

const IDS = ["us", "eu", "ap"].flatMap((name) => [1, 2, 3].map((at) => `${name}${at}`));
const EU = IDS.filter((id) => id.startsWith("eu"));
const PLACEMENTS = [IDS, EU].map((replicas) => ({ replication: replicas.length, owners: [replicas, replicas] }));
const at = (level: string, placement = 0) => ({ consistency: { read: level, write: level }, placement });
const VIEW = {
  defaults: at("LOCAL_QUORUM"),
  buckets: [
    { bucket: "carts", ...at("LOCAL_QUORUM") },
    { bucket: "logins", writes: "agreed", ...at("LOCAL_QUORUM") },
    { bucket: "eu-files", ...at("LOCAL_QUORUM", 1) },
  ],
} as Pick<NodeReport, "defaults" | "buckets">;

const FOR_EU = "QUORUM fails in logins; LOCAL_QUORUM works in carts, eu-files and undeclared buckets.";
const FOR_OTHERS =
  "LOCAL_QUORUM fails in eu-files; LOCAL_QUORUM works in carts and undeclared buckets; QUORUM works in logins.";

type Misses = (self: string, node: string) => boolean;

const isolating: (name: string) => Misses = (name) => (self, node) => self.startsWith(name) !== node.startsWith(name);

/** The verdict from the reports of the nodes whose ids match `asked`. */
function verdict(asked: RegExp, misses: Misses, more: Partial<NodeReport> = {}): Verdict {
  const reports = IDS.filter((id) => asked.test(id)).map((self): NodeReport => {
    const stateOf = (node: string) => (misses(self, node) ? ("down" as const) : ("up" as const));
    const nodes = IDS.map((node) => ({ node, datacenter: node.slice(0, 2), state: stateOf(node) }));
    const hints = IDS.filter((node) => misses(self, node)).map((node) => ({ node, hints: 5 }));
    return { self, version: "1", clockMs: 0, nodes, hints, ...VIEW, ...more };
  });
  return verdictOf(reports as [NodeReport], PLACEMENTS);
}

function summaryOf({ findings }: Verdict): string[] {
  return findings.map(({ level, kind, datacenters, nodes }) => `${level} ${kind} ${datacenters ?? nodes}`);
}

test("with reports from both sides, the smaller one is cut off, and each side's clients are told apart", () => {
  const found = verdict(/./, isolating("eu"));
  assert.deepEqual(summaryOf(found), ["error cut-off eu"]);
  assert.match(found.sentence, /^The datacenter eu \(eu1, eu2 and eu3\) is cut off from us and ap: check the network/);
  assert.deepEqual(found.findings[0]?.effects?.slice(0, 2), [
    `For clients in us and ap, ${FOR_OTHERS}`,
    `For clients in eu, ${FOR_EU}`,
  ]);
});

test("from either side alone, the same datacenter is named", () => {
  const outside = verdict(/us|ap/, isolating("eu"));
  assert.deepEqual(summaryOf(outside), ["error down eu"]);
  assert.match(outside.sentence, /^The datacenter eu .* is down, or cut off from us and ap: .*`murmur status` in eu/);
  assert.equal(outside.findings[0]?.effects?.[1], `For clients in eu (unless their nodes are down), ${FOR_EU}`);
  assert.match(outside.findings[0]?.effects?.[2] ?? "", /^If eu is down, its clients fail .*`murmur node eu1`/);

  const inside = verdict(/eu/, isolating("eu"));
  assert.deepEqual(summaryOf(inside), ["error cut-off eu"]);
  assert.match(inside.sentence, /^The datacenter eu .* is cut off from us and ap, unless those are down/);
  assert.equal(inside.findings[0]?.effects?.[1], `For clients in eu, ${FOR_EU}`);
});

test("a single node that is asked through a tunnel names the lost datacenter, and not its own", () => {
  const found = verdict(/us1/, isolating("eu"));
  assert.deepEqual(summaryOf(found), ["error down eu"]);
  assert.match(found.findings[0]?.effects?.[0] ?? "", /^For clients in us and ap, LOCAL_QUORUM fails in eu-files; /);
});

test("if one link is cut, the third datacenter loses nothing, and no node counts as down", () => {
  const misses: Misses = (self, node) => /^(us.eu|eu.us)/.test(self + node);
  for (const asked of [/./, /eu|ap/]) {
    const found = verdict(asked, misses);
    assert.deepEqual(summaryOf(found), ["error cut-off us"]);
    assert.match(found.sentence, /us .* is cut off from eu:/);
    const [ofUs, ofOthers] = found.findings[0]?.effects ?? [];
    assert.match(ofUs ?? "", /^For clients in us, LOCAL_QUORUM fails in eu-files; .* QUORUM works in logins/);
    assert.match(ofOthers ?? "", /^For clients in eu and ap, no bucket fails at its own level/);
  }
});

test("nodes that are down beside a cut are named, and count for its effects", () => {
  const found = verdict(/us1|eu|ap/, (self, node) => /us[23]/.test(node) || isolating("eu")(self, node));
  assert.deepEqual(summaryOf(found), ["error cut-off eu", "warning down us2,us3"]);
  const ofAp = found.findings[0]?.effects?.find((each) => each.startsWith("For clients in ap"));
  assert.match(ofAp ?? "", /QUORUM fails in logins.*; LOCAL_QUORUM works in carts/);
});

test("a node that is cut off alone does not speak for its datacenter", () => {
  assert.equal(summaryOf(verdict(/./, isolating("eu1")))[0], "error cut-off eu1");
  assert.equal(verdict(/eu1/, isolating("eu1")).findings[0]?.datacenters, undefined);
});

test("a local level that fails in one datacenter is said to fail only there", () => {
  const { sentence } = verdict(/us|eu|ap1/, (_, node) => /ap[23]/.test(node));
  assert.match(sentence, /^ap2 and ap3 are down.* the consistency level of carts \(LOCAL_QUORUM for clients in ap\)/);
});

test("a datacenter that is far behind is named, during a cut and after it", () => {
  const lagging = (lagMs: number) => ({ datacenterLags: [{ datacenter: "eu", lagMs }] });
  assert.equal(verdict(/./, () => false, lagging(9000)).level, "ok");
  const after = verdict(/./, () => false, lagging(600_000));
  assert.deepEqual(summaryOf(after), ["warning behind eu"]);
  assert.match(after.sentence, /^The datacenter eu may lack the writes of the last 10 min/);
  const during = verdict(/./, isolating("eu"), lagging(600_000));
  assert.deepEqual(summaryOf(during), ["error cut-off eu"]);
  assert.equal(during.findings[0]?.effects?.at(-1), "eu may lack the writes of the last 10 min.");
});
