/**
 * Draws the runs in which a node is suspended for minutes, with writes in its sockets (agreed/failovers.ts).
 *
 * Only the seeds from `SUSPENSION_SEEDS_FROM` on have that, because such runs are long.
 */
import { below, between, type Random } from "../../util/seeded-random.js";
import { type FaultAt, ROTTEN_KEYS, SECOND_MS, stepsOf } from "./draw-faults.js";
import { REGIONAL_SEEDS_FROM } from "./draw-regions.js";
import type { Script } from "./script.js";

export const SUSPENSION_SEEDS_FROM = 5_000_000;

const SUSPENDED_MS = { min: 60 * SECOND_MS, max: 180 * SECOND_MS } as const;
/** The clients go on for so long after the node has woken, and read what it has done. */
const AWAKE_MS = 15 * SECOND_MS;
const GAP_MS = 250;

export function withSuspension(random: Random, script: Script, durationMs: number): Script {
  const { seed, shape, swarm, steps } = script;
  if (seed >= REGIONAL_SEEDS_FROM) return script;
  // Flipped bits in a storage key make an acceptor forget its promise unnoticed, which Paxos does not tolerate.
  if (seed < SUSPENSION_SEEDS_FROM || swarm.includes(ROTTEN_KEYS)) return script;

  // The clients would work all through a night (`withNight` in draw.ts).
  if ((steps.at(-1)?.atMs ?? 0) > 10 * durationMs) return script;

  const node = below(random, shape.nodes);
  const fromMs = between(random, durationMs >> 1, durationMs);
  const untilMs = fromMs + between(random, SUSPENDED_MS.min, SUSPENDED_MS.max);
  // A run ends with its last step.
  const faults: FaultAt[] = [
    { atMs: fromMs, kind: "pause", node },
    { atMs: untilMs, kind: "resume", node },
    { atMs: untilMs + AWAKE_MS, kind: "resume", node },
  ];
  return {
    ...script,
    shape: { ...shape, hasAgreedCell: true, failoverGapMs: GAP_MS },
    swarm: [...new Set([...swarm, "pause"])],
    steps: steps.concat(stepsOf(faults, "pause")).sort((a, b) => a.atMs - b.atMs),
  };
}
