/** `murmur conflicts`: the lost updates of all nodes. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { ConflictsReport, StampReport } from "../../src/api/reports/reports.js";
import { eventually } from "../eventually.js";
import { ProcessCluster } from "../process-cluster.js";
import { murmur, problem, reply, startThree } from "./harness.js";

function stamped(second: number, node?: string): StampReport {
  const time = `2026-11-23T08:00:${String(second).padStart(2, "0")}.000001Z`;
  return { time, timeUs: Date.parse(time) * 1000 + 1, actor: "00000000000000ab", node };
}

function conflict(key: string, second: number): ConflictsReport["conflicts"][number] {
  const at = `2026-11-23T08:00:${String(second).padStart(2, "0")}.500Z`;
  return { bucket: "users", key, kind: "stale", at, lost: stamped(second - 1), kept: stamped(second, "n2") };
}

describe("murmur conflicts with fake nodes", () => {
  const reports: ConflictsReport[] = [
    { node: "n1", conflicts: [conflict("ada", 30), conflict("with\nbreak", 10)] },
    { node: "n2", conflicts: [conflict("bob", 20)] },
  ];
  const asked: string[] = [];
  let three: Awaited<ReturnType<typeof startThree>>;
  before(async () => {
    three = await startThree((index, { path, query }, response) => {
      asked.push(`${path} ${query.get("bucket")} ${query.get("limit")}`);
      const report = reports[index];
      return report === undefined ? problem(response, 503, "overloaded") : reply(response, 200, report);
    });
  });
  after(() => three.stop());

  test("prints a line for each conflict of all nodes, the newest first", async () => {
    const { code, stdout, stderr } = await murmur(["conflicts", "--config", three.file]);
    const cells = stdout
      .trimEnd()
      .split("\n")
      .map((line) => line.trim().split(/ {2,}/));
    assert.deepEqual(cells, [
      ["bucket", "key", "kind", "lost", "by", "in favour of", "by", "through"],
      ...[["ada", 30, "n1"] as const, ["bob", 20, "n2"] as const, ['"with\\nbreak"', 10, "n1"] as const].map(
        ([key, second, through]) => [
          ...["users", key, "stale", stamped(second - 1).time, "an earlier incarnation (00000000000000ab)"],
          ...[stamped(second).time, "n2", through],
        ],
      ),
    ]);
    assert.match(stderr, /n3: overloaded: /);
    assert.equal(code, 1, "n3 does not answer");
    assert.ok(asked.includes("/v1/conflicts null 20"));
  });

  test("--json names the nodes that did not respond; --bucket and --limit are sent to the nodes", async () => {
    const words = ["conflicts", "--json", "--bucket", "users", "--limit", "2", "--config", three.file];
    const { code, stdout } = await murmur(words);
    const report = JSON.parse(stdout);
    assert.deepEqual([code, report.silent], [1, ["n3"]]);
    assert.deepEqual(report.conflicts[0], JSON.parse(JSON.stringify({ ...conflict("ada", 30), through: "n1" })));
    assert.equal(report.conflicts.length, 2);
    assert.ok(asked.includes("/v1/conflicts users 2"));
    for (const wrong of [
      ["--limit", "0"],
      ["--bucket", "a/b"],
    ]) {
      assert.equal((await murmur(["conflicts", ...wrong, "--config", three.file])).code, 2, wrong.join(" "));
    }
  });
});

test("overwrites without a read are listed, but not called lost updates", async (context) => {
  const report = { node: "n1", conflicts: [{ ...conflict("ada", 30), kind: "blind" }] };
  const three = await startThree((_index, _request, response) => reply(response, 200, report));
  context.after(() => three.stop());
  const { stdout, stderr } = await murmur(["conflicts", "--config", three.file]);
  assert.match(stdout, /users +ada +blind/);
  assert.match(stderr, /^none of these is known to be a lost update/);
});

test("a real cluster counts and lists a lost update, and does not show its value", async () => {
  const cluster = await ProcessCluster.create({ nodes: 3 });
  try {
    await cluster.startAll();
    const first = await cluster.put("n1", "users", "ada", "secret one");
    const context = String(first.headers["murmur-context"]);
    await cluster.call("PUT", "n2", "/v1/buckets/users/keys/ada", Buffer.from("secret two"), {
      "murmur-context": context,
    });
    await cluster.call("PUT", "n3", "/v1/buckets/users/keys/ada", Buffer.from("secret three"), {
      "murmur-context": context,
    });
    const counts = async () => String((await cluster.call("GET", "n3", "/metrics")).body);
    await eventually(counts, (text) => text.includes('murmur_lost_updates_total{kind="stale"} 1\n'));
    const { code, out } = await cluster.command(["conflicts", "--json", "--bucket", "users"]);
    assert.equal(code, 0);
    assert.doesNotMatch(out, /secret/);
    const [noted, ...others] = JSON.parse(out).conflicts as (ConflictsReport["conflicts"][number] & {
      through: string;
    })[];
    assert.deepEqual(others, []);
    assert.deepEqual([noted?.bucket, noted?.key, noted?.kind, noted?.through], ["users", "ada", "stale", "n3"]);
    assert.deepEqual([noted?.lost.node, noted?.kept.node], ["n2", "n3"]);
    for (const { time, timeUs } of [noted?.lost, noted?.kept] as StampReport[]) {
      assert.match(time, /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z$/);
      assert.equal(Date.parse(time), Math.floor(timeUs / 1000));
      assert.ok(time.endsWith(`${String(timeUs % 1_000_000).padStart(6, "0")}Z`));
    }
    assert.match((await cluster.command(["conflicts"])).out, /^bucket .*\nusers +ada +stale /);
  } finally {
    await cluster.close();
  }
});
