/** No setting of cluster.yaml reaches an assertion of a node. MURMUR_EXTREMES=1 gives each its own real cluster. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { freePorts } from "../../../src/testing/processes.js";
import { SeededRandom } from "../../../src/util/seeded-random.js";
import { eachOf } from "../../process-cluster.js";
import { SEED } from "../../seed.js";
import { GC_FLAGS } from "../../v8-flags.js";
import { clusterFile } from "./cluster.js";
import { type Extreme, extremes, grouped, linesText, mayRun, parseAll, sampled, withSettings } from "./settings.js";
import { FILE, simulateAll } from "./simulated.js";

const CHILD = join(import.meta.dirname, "settings-child.js");
const GROUP_SIZE = Number(process.env.MURMUR_EXTREMES ?? 60);

/** A start or a stop would wait for so long. The simulated nodes have these too. */
function isWaitedOut([[steps, value]]: Extreme): boolean {
  return /^(startSettleMs|drainNoticeMs|drainMsMax|handshakeVerdictMs)$/.test(steps[1] ?? "") && Number(value) > 10_000;
}

test("every file with any value for any key is read or refused", () => {
  const valid = parseAll(new SeededRandom(SEED), FILE, 1);
  assert.ok(valid > 0 && valid < 1);
});

test("simulated nodes run with the extremes of all limits, few at once, so that none hides another", () => {
  assert.ok(simulateAll(10, Number.POSITIVE_INFINITY) > 20);
});

test("simulated nodes run with the extremes of all limits, many at once", () => {
  assert.ok(simulateAll(Number.POSITIVE_INFINITY, 2) >= 2, "a limit has two ends");
});

test("real nodes run with the extremes of all settings", async () => {
  const all = extremes().filter((extreme) => mayRun(extreme) && !isWaitedOut(extreme));
  const faults: string[] = [];
  const groups = [...grouped(clusterFile([1, 2, 3, 4, 5, 6]), sampled(new SeededRandom(SEED), all, 4), GROUP_SIZE)];
  // The three nodes of a group share one process.
  await eachOf(groups, availableParallelism(), async (lines) => {
    const file = JSON.stringify(withSettings(clusterFile(await freePorts(6)), lines));
    const argv = [...GC_FLAGS, CHILD, file];
    await promisify(execFile)(process.execPath, argv, { timeout: 180_000 }).catch(({ stderr, signal }) =>
      faults.push(`${linesText(lines)}\n${signal ?? stderr}`),
    );
  });
  assert.equal(faults.join("\n"), "", `seed ${SEED}:\n${faults.join("\n")}`);
});
