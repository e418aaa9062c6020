/**
 * Draws the runs with merged Redis keys (redis-clients.ts), and the faults that matter most to their expiry.
 *
 * Only the seeds from `REDIS_SEEDS_FROM` on have such keys, so the runs of lower seeds do not depend on this file.
 */
import { below, happens, type Random } from "../../util/seeded-random.js";
import { CLOCK_JUMP, drawKind, type FaultAt, ISOLATED_NODE, linksAround, stepsOf } from "./draw-faults.js";
import type { Script, ScriptStep } from "./script.js";

export const REDIS_SEEDS_FROM = 3_000_000;
/** From this seed on, the runs have counters, sets and maps that expire (expiring-clients.ts) in place of Redis keys. */
export const EXPIRING_SEEDS_FROM = 4_000_000;

/** The mean time between two calls, in which a key with the shortest expiry mostly stays alive. */
const GAP_MS = 30;

/** A node is cut off for several lifetimes of the keys. Then all can read for a while what it has made of them. */
const CUT_MS = 7000;
const HEALED_MS = 3000;

/** Gives a run such keys, nodes that miss their extensions, and in half of the runs stepped clocks. */
export function withRedisKeys(random: Random, script: Script, durationMs: number): Script {
  const { shape, swarm } = script;
  const hasJumps = happens(random, 0.5) && !swarm.includes(CLOCK_JUMP);
  const jumps = hasJumps ? drawKind(random, CLOCK_JUMP, shape, durationMs) : { swarm: [], faults: [] };
  const cuts: FaultAt[] = [];
  for (let atMs = HEALED_MS; atMs < durationMs; atMs += CUT_MS + HEALED_MS) {
    for (const links of linksAround([below(random, shape.nodes)], shape.nodes))
      cuts.push({ atMs, kind: "cut", ...links });
    cuts.push({ atMs: atMs + CUT_MS, kind: "heal" });
  }
  // Other cuts end with these, because their own ends would shorten them.
  const others = script.steps.filter((step) => !isHeal(step));
  return {
    ...script,
    shape: { ...shape, [script.seed >= EXPIRING_SEEDS_FROM ? "expiringGapMs" : "redisGapMs"]: GAP_MS },
    swarm: [...new Set([...swarm, ISOLATED_NODE, ...jumps.swarm])],
    steps: others.concat(stepsOf(cuts, ISOLATED_NODE), jumps.faults).sort((a, b) => a.atMs - b.atMs),
  };
}

function isHeal({ deed }: ScriptStep): boolean {
  return "fault" in deed && deed.fault.kind === "heal";
}
