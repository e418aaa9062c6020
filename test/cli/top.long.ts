/** `murmur top`: the hottest keys of all nodes. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { TopReport } from "../../src/api/reports/reports.js";
import { ProcessCluster } from "../process-cluster.js";
import { murmur, problem, reply, startThree } from "./harness.js";

function hot(key: string, readsPerSecond: number, writesPerSecond = 0, errorPerSecond = 0): TopReport["keys"][number] {
  return { bucket: "users", key, readsPerSecond, writesPerSecond, errorPerSecond };
}

describe("murmur top with fake nodes", () => {
  const reports: TopReport[] = [
    { node: "n1", keys: [hot("ada", 100, 20), hot("with\nbreak", 30, 0, 1.5)] },
    { node: "n2", keys: [hot("bob", 115), hot("ada", 50, 0, 0.5)] },
  ];
  let three: Awaited<ReturnType<typeof startThree>>;
  before(async () => {
    three = await startThree((index, { path }, response) => {
      assert.equal(path, "/v1/top");
      const report = reports[index];
      return report === undefined ? problem(response, 503, "overloaded") : reply(response, 200, report);
    });
  });
  after(() => three.stop());

  test("prints a line for each key, with the sum of all nodes, the hottest key first", async () => {
    const { code, stdout, stderr } = await murmur(["top", "--once", "--config", three.file]);
    const cells = stdout
      .trimEnd()
      .split("\n")
      .map((line) => line.trim().split(/ {2,}/));
    assert.deepEqual(cells, [
      ["reads/s", "writes/s", "bucket", "key"],
      ["150", "20.0", "± 0.50", "users", "ada"],
      ["115", "0.00", "users", "bob"],
      ["30.0", "0.00", "± 1.50", "users", '"with\\nbreak"'],
    ]);
    assert.match(stderr, /^n3: overloaded: /);
    assert.equal(code, 1, "n3 does not answer");
  });

  test("--json names the nodes that did not respond, and --limit bounds the number of keys", async () => {
    const { code, stdout } = await murmur(["top", "--once", "--json", "--limit", "1", "--config", three.file]);
    const { at, ...report } = JSON.parse(stdout);
    assert.ok(at > 0);
    assert.deepEqual([code, report], [1, { silent: ["n3"], keys: [hot("ada", 150, 20, 0.5)] }]);
    const wrong = await murmur(["top", "--once", "--limit", "none", "--config", three.file]);
    assert.equal(wrong.code, 2);
  });
});

test("a real cluster finds its hottest key", async () => {
  const cluster = await ProcessCluster.create({ nodes: 3 });
  try {
    await cluster.startAll();
    const keys = Array.from({ length: 60 }, (_, index) => (index % 3 === 0 ? `key ${index}` : "hot key"));
    // Each node gets both kinds of keys, because its rates depend on how long it has been running.
    await Promise.all(keys.map((key, index) => cluster.get(`n${1 + (Math.floor(index / 3) % 3)}`, "b", key)));
    const { code, out } = await cluster.command(["top", "--once", "--json"]);
    assert.equal(code, 0);
    const [first, ...others] = JSON.parse(out).keys;
    assert.deepEqual([first.bucket, first.key], ["b", "hot key"]);
    assert.ok(others.length === 19 && first.readsPerSecond > 10 * others[0].readsPerSecond);
  } finally {
    await cluster.close();
  }
});
