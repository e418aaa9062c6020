/** An upgrade alone never rules out going back to the last release, whichever of its features were used since. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestNode } from "../../../src/testing/test-node.js";
import { eventually, thinkTime } from "../../eventually.js";
import { UsedCluster } from "./features/used-cluster.js";
import { bucketsOf, Program } from "./program.js";
import { RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.at(-1) as Release;
const skip = reasonToSkip(release) ?? false;

test("the last release opens the stores, the backups and the archive of this one whole", { skip }, async (context) => {
  // Its keys have one replica, so no repair can hide that a node has not opened its own data.
  const used = await UsedCluster.start(context, release, bucketsOf("single", release, 1));
  const { cluster, startAs, oldCommand, oldClient, ourClient } = used.old;
  const { nodes } = used;
  const [n1, , n3] = nodes;
  const stop = (some: readonly TestNode[]) => Promise.all(some.map(({ id }) => cluster.drain(id)));
  const program = new Program(ourClient(), "single", release);
  const checkAll = async (only?: Release) => {
    await used.check(only);
    await program.check();
  };

  await stop(used.old.nodes);
  await startAs("ours", used.old.nodes);
  await used.useEverything("ours");
  for (let round = 0; round < 3; round++) await program.round();
  const writtenMs = Date.now();
  const ours = await used.doorAt(n1, "ours");
  const lastArchivedTime = async () => {
    await thinkTime();
    return JSON.parse(await ours.commandWithFile("backup", ["--list", "--json"])).periods?.at(-1)?.to;
  };
  const archivedTime = await eventually(lastArchivedTime, (time) => Date.parse(time) > writtenMs);
  const backups = ours.pathOf("backups");
  await ours.commandWithFile("backup", [backups]);

  await stop([n3]);
  await startAs(release, [n3]);
  await checkAll();

  await stop(nodes);
  await startAs(release, nodes);
  program.db = oldClient();
  await checkAll(release);
  const archived = await oldCommand("export", "single-windows", "--as-of", archivedTime, "--config", cluster.file);
  assert.equal(JSON.parse(archived).op.add, program.rounds);

  await stop(nodes);
  for (const node of nodes) node.wipe();
  await oldCommand("restore", backups, "--config", cluster.file);
  used.forgetCursors();
  await startAs(release, nodes);
  await checkAll(release);
  await program.round();
});
