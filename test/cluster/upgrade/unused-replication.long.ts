/** The removal of a dead node beside a node of 0.9.0, which would wait for it in a replication without buckets. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { murmur } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { DETECTS_FAILURES_SLOWLY } from "../../patience.js";
import { MAIN_FILE, ProcessCluster } from "../../process-cluster.js";
import { packageOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.find(({ commit }) => commit === "0204d292") as Release;
const skip = reasonToSkip(release) ?? false;

test("the plan names the node to upgrade, and the removal ends after that", { skip }, async (context) => {
  const lines = ["buckets: { cache: { replication: 1 } }"];
  const cluster = await ProcessCluster.create({ nodes: 4, partitions: 16, pace: DETECTS_FAILURES_SLOWLY, lines });
  context.after(() => cluster.close());
  const run = async (line: string) => {
    const { code, stdout, stderr } = await murmur([...line.split(" "), "--node", cluster.url("n1")]);
    return `${code} ${stdout}${stderr}`;
  };
  const until = (line: string, expected: RegExp) =>
    eventually(
      () => run(line),
      (text) => expected.test(text),
    );
  const launchWith = (processFile: string) => {
    cluster.node("n3").launch = { processFile, argv: ["node", "n3", "--config", cluster.file] };
  };

  launchWith(join(packageOf(release), "dist/src/cli/main.js"));
  await cluster.startAll();
  await until("bucket drop cache --yes", /^0 /);
  for (const id of cluster.ids) await cluster.kill(id, "SIGTERM");
  cluster.writeFile(cluster.file, { partitions: 16 });
  await cluster.startAll();
  await until("ok-to-stop n3", /^0 QUORUM goes on/);

  await cluster.kill("n4");
  await until("layout remove n4", /^0 /);
  await until("layout plan", /an earlier release runs on n3: upgrade it first/);
  assert.match(await run("layout commit"), /^1 /);

  await cluster.kill("n3", "SIGTERM");
  launchWith(MAIN_FILE);
  await cluster.start("n3");
  await until("layout commit", /^0 /);
  await until("layout status --json", /"settled": ?true/);
});
