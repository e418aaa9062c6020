/** `murmur jobs`. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { JobsReport } from "../../src/api/reports/job-reports.js";
import { murmur, problem, reply, startThree } from "./harness.js";

const REPORT: JobsReport = {
  node: "n1",
  jobs: [
    { name: "scrub", state: "busy", pass: { records: 1200, durationMs: 5000, progress: 0.999 } },
    { name: "purge", state: "idle", lastPass: { records: 3, durationMs: 2000, endedAgoMs: 61_000 } },
    { name: "index-walk", subject: "users/byAge", state: "blocked", waitsUntil: "the disk has room" },
  ],
};

test("murmur jobs prints a line for each job, and names the nodes that refuse", async (context) => {
  const three = await startThree((index, _asked, response) => {
    if (index === 0) return reply(response, 200, REPORT);
    return index === 1 ? problem(response, 404, "not-found") : problem(response, 403, "forbidden");
  });
  context.after(() => three.stop());
  const { code, stdout, stderr } = await murmur(["jobs", "--all", "--config", three.file]);
  const lines = stdout.trimEnd().split("\n");
  assert.deepEqual(
    lines.map((line) => line.split(/ {2,}/)),
    [
      ["node", "job", "state", "done", "records", "last pass", "took"],
      ["n1", "scrub", "busy", "99 %", "1,200", "-", "-"],
      ["n1", "purge", "idle", "-", "3", "1 m 1 s ago", "2 s"],
      ["n1", "index-walk users/byAge", "blocked", "-", "-", "-", "-"],
      ["n1: index-walk users/byAge waits until the disk has room"],
    ],
  );
  assert.match(stderr, /^n2: not-found.*\nn3: forbidden/);
  assert.equal(code, 1);
  const brief = await murmur(["jobs", "--config", three.file]);
  assert.match(brief.stdout, /scrub.*\n.*index-walk.*\n1 job is idle; --all /);
  const json = await murmur(["jobs", "--node", three.nodes[0]?.url as string, "--json"]);
  assert.deepEqual([json.code, JSON.parse(json.stdout)], [0, [REPORT]]);
});
