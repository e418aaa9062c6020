/** `murmur repair`: starts a repair at each node, waits until all are done, and prints the result. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { RepairReport } from "../../src/api/reports/reports.js";
import { murmur, problem, reply, startThree } from "./harness.js";

const FOUND = { row: 0, stray: 0, gap: 0, leaf: 0, order: 0 };

function reportOf(node: string, further: Partial<RepairReport> = {}): RepairReport {
  const peers = ["n1", "n2", "n3"]
    .filter((each) => each !== node)
    .map((each) => ({ node: each, state: "complete" as const, partitions: 64, differing: 3, pulled: 2, pushed: 1 }));
  const about = { node, state: "done" as const, check: false, bucket: undefined, scrubbedRows: 1200, scrubbed: 1 };
  return { ...about, found: FOUND, healedRows: 0, damagedRows: 0, peers, ...further };
}

describe("murmur repair with fake nodes", () => {
  const asked: string[] = [];
  let finals: (RepairReport | undefined)[] = [];
  let looks = 0;
  let three: Awaited<ReturnType<typeof startThree>>;
  before(async () => {
    three = await startThree((index, { method, path, query }, response) => {
      asked.push(`${method} ${path}?${query}`);
      const final = finals[index];
      if (final === undefined) return problem(response, 503, "draining");
      if (method === "POST")
        return reply(response, 200, { ...final, state: "running", scrubbed: 0, begun: index !== 1 });
      looks++;
      return reply(response, 200, looks > 4 ? final : { ...final, state: "running", scrubbed: 0.5 });
    });
  });
  after(() => three.stop());

  async function run(reports: typeof finals, ...words: string[]): ReturnType<typeof murmur> {
    finals = reports;
    looks = 0;
    asked.length = 0;
    return murmur(["repair", "--config", three.file, ...words]);
  }

  test("prints a line for each node when all are done", async () => {
    const repaired = reportOf("n3", { found: { ...FOUND, row: 2 }, healedRows: 2 });
    const { code, stdout, stderr } = await run([reportOf("n1"), reportOf("n2"), repaired]);
    const cells = stdout.trimEnd().split("\n").slice(1);
    assert.deepEqual(
      cells.map((line) => line.trim().split(/ {2,}/)),
      [
        ["n1", "128", "6", "4", "2", "1,200", "0", "0", "whole"],
        ["n2", "128", "6", "4", "2", "1,200", "0", "0", "whole"],
        ["n3", "128", "6", "4", "2", "1,200", "2", "2", "whole"],
      ],
    );
    assert.match(stderr, /n2: a repair was already running; waiting for that one/);
    assert.equal(code, 0);
    assert.ok(asked.includes("POST /v1/repair?"));
  });

  test("fails when damage is left, a comparison did not finish, or a node does not respond", async () => {
    const whole = [reportOf("n1"), reportOf("n2"), reportOf("n3")] as const;
    const damaged = await run([reportOf("n1", { found: { ...FOUND, row: 2 }, damagedRows: 1 }), whole[1], whole[2]]);
    assert.equal(damaged.code, 1);
    assert.match(damaged.stdout, /not whole/);
    const peers = whole[1].peers.map((peer) => ({ ...peer, state: "broken" as const }));
    const broken = await run([whole[0], { ...whole[1], peers }, whole[2]]);
    assert.equal(broken.code, 1);
    assert.match(broken.stdout, /^n2 .* incomplete$/m);
    assert.match(broken.stderr, /n2: the comparison did not finish with n1, n3/);
    const silent = await run([whole[0], whole[1], undefined]);
    assert.equal(silent.code, 1);
    assert.match(silent.stderr, /n3: draining/);
  });

  test("--check and --bucket are sent to the nodes; a check fails when replicas differ", async () => {
    const checks = ["n1", "n2", "n3"].map((node) => reportOf(node, { check: true }));
    const { code, stdout } = await run(checks, "--check", "--bucket", "users");
    assert.equal(code, 1);
    assert.match(stdout, /differs/);
    assert.ok(
      asked.some((line) => line.startsWith("POST") && line.includes("check=true") && line.includes("bucket=users")),
    );
  });

  test("--json prints the last reports of all nodes as a list", async () => {
    const reports = ["n1", "n2", "n3"].map((node) => reportOf(node));
    const { code, stdout } = await run(reports, "--json");
    assert.deepEqual(JSON.parse(stdout), JSON.parse(JSON.stringify(reports)));
    assert.equal(code, 0);
  });
});
