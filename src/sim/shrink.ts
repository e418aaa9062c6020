/**
 * Shrinking: the smallest script that still fails.
 *
 * Delta debugging (Zeller and Hildebrandt 2002): steps are left out, first half of them, then smaller parts, as long
 * as the run still fails. Then the cluster is simplified: correct clocks, default limits, as few nodes as possible.
 * The number of runs is limited.
 */

import { scrubsSoon, withScrubber } from "./script/draw-rot.js";
import type { Script, ScriptStep, Shape } from "./script/script.js";

export interface Shrunk {
  readonly script: Script;
  /** How many runs the shrinking took. */
  readonly runs: number;
}

/** The smallest failing script found within `runsMax` runs. */
export function shrink(script: Script, fails: (script: Script) => boolean, runsMax: number): Shrunk {
  let runs = 0;
  const stillFails = (candidate: Script) => {
    if (runs >= runsMax) return false;
    runs++;
    return fails(candidate);
  };
  let smallest = withFewerSteps(script, stillFails);
  smallest = withPlainerShape(smallest, stillFails);
  smallest = withFewerSteps(smallest, stillFails);
  return { script: smallest, runs };
}

function withFewerSteps(script: Script, fails: (script: Script) => boolean): Script {
  let { steps } = script;
  for (let size = Math.ceil(steps.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    for (let first = 0; first < steps.length;) {
      const rest: readonly ScriptStep[] = [...steps.slice(0, first), ...steps.slice(first + size)];
      if (fails({ ...script, steps: rest })) steps = rest;
      else first += size;
    }
  }
  return { ...script, steps };
}

/** Changes that each make a cluster simpler. */
const PLAINER: readonly ((shape: Shape) => Shape)[] = [
  (shape) => ({ ...shape, clocks: shape.clocks.map(() => ({ offsetMs: 0, driftPpm: 0 })) }),
  // Rotten keys are found by the scrubber only, so it stays on.
  (shape) => withScrubber({ ...shape, limits: {} }, scrubsSoon(shape)),
  (shape) => ({ ...shape, commitMs: 1 }),
  (shape) => ({ ...shape, coalesceMs: undefined }),
  (shape) => ({ ...shape, partitions: 1 }),
  (shape) => ({ ...shape, distanceMs: 0 }),
  (shape) => ({ ...shape, datacenters: 1, replication: typeof shape.replication === "number" ? shape.replication : 3 }),
  (shape) => ({ ...shape, durability: "group" }),
];

function withPlainerShape(script: Script, fails: (script: Script) => boolean): Script {
  // The orders of an operator name nodes and replications, which must stay possible.
  if (script.shape.spares !== undefined) return script;
  let smallest = script;
  for (const plainer of PLAINER) {
    const candidate = { ...smallest, shape: plainer(smallest.shape) };
    if (JSON.stringify(candidate.shape) !== JSON.stringify(smallest.shape) && fails(candidate)) smallest = candidate;
  }
  return withFewerNodes(smallest, fails);
}

/**
 * The smallest number of nodes that still fails. A step with a higher node number then applies to another node
 * (`Faults.nodeOf`).
 */
function withFewerNodes(script: Script, fails: (script: Script) => boolean): Script {
  const { replication } = script.shape;
  const replicas =
    typeof replication === "number" ? replication : Object.values(replication).reduce((sum, each) => sum + each);
  // Nodes are dealt to the datacenters round robin, so each datacenter must have room for the largest number of
  // replicas in one.
  const { datacenters } = script.shape;
  const least = typeof replication === "number" ? replicas : datacenters * Math.max(...Object.values(replication));
  for (let nodes = least; nodes < script.shape.nodes; nodes++) {
    const candidate = { ...script, shape: { ...script.shape, nodes } };
    if (fails(candidate)) return candidate;
  }
  return script;
}
