/** The cluster of one build in one layout. Its start costs as much CPU time as a round, so conditions share it. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type * as murmurdb from "../../src/index.js";
import type * as testCluster from "../../src/testing/test-cluster.js";
import type { Launch, TestNode } from "../../src/testing/test-node.js";
import { withSyncFaults } from "../../test/sync-faults.js";
import { type Build, clientIn, moduleIn } from "../release/builds.js";
import type { Keep } from "../shared/closing.js";
import { withProductionSettings } from "../shared/cluster.js";
import { prepare } from "./calls.js";
import type { Layout } from "./conditions.js";
import { GIVEN_NAME, nameOfNode } from "./resolver.js";

export interface RunningBuild {
  readonly build: Build;
  readonly cluster: testCluster.TestCluster;
}

const PROMPT_NAMES = join(import.meta.dirname, "prompt-names.js");
const START_MS_MAX = 120_000;
/** With few partitions, idle nodes leave more CPU time to the calls. */
const PARTITIONS = 8;

export async function startBuild(keep: Keep, build: Build, layout: Layout): Promise<RunningBuild> {
  // This entry tells the build where the files of its processes lie.
  await moduleIn(build, "testing/start-cluster.js");
  const { TestCluster } = await moduleIn<typeof testCluster>(build, "testing/test-cluster.js");
  const consistency = { read: "QUORUM", write: "QUORUM" } as const;
  const options = { consistency, partitions: PARTITIONS, deadlineMs: START_MS_MAX, ...layout.options };
  const cluster = await TestCluster.create(await withProductionSettings(options, build));
  keep({ close: () => cluster.stop() });

  const env = withSyncFaults({ NODE_OPTIONS: `--require=${JSON.stringify(PROMPT_NAMES)}` });
  const launch: Launch = layout.hasNames ? { env, config: await withNames(build, cluster.file) } : { env };
  for (const node of cluster.nodes as readonly TestNode[]) node.launch = launch;
  await cluster.start();
  await prepare(await clientIn(build), cluster.node("n1").url);
  return { build, cluster };
}

/** The nodes of a test cluster tell only their addresses, so they get a configuration of their own. */
async function withNames(build: Build, file: string): Promise<unknown> {
  const { loadClusterFile } = await moduleIn<typeof murmurdb>(build, "index.js");
  const written = JSON.parse(readFileSync(file, "utf8")) as { nodes: { id: string; host: string }[] };
  const nodes = written.nodes.map((node) => ({ ...node, host: nameOfNode(node.id), bind: node.host }));
  const namedFile = `${file}.named`;
  writeFileSync(namedFile, JSON.stringify({ ...written, nodes, security: { allowedHosts: [GIVEN_NAME] } }));
  return loadClusterFile(namedFile);
}
