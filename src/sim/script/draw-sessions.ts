/**
 * Draws whether a run has sessions. session-clients.ts does the rest.
 */
import { happens, pick, type Random } from "../../util/seeded-random.js";
import type { Script } from "./script.js";

const SESSIONS_CHANCE = 0.2;

export function withSessions(random: Random, script: Script, durationMs: number): Script {
  if (!happens(random, SESSIONS_CHANCE)) return script;
  const lastMs = Math.max(durationMs, script.steps.at(-1)?.atMs ?? 0);
  return { ...script, shape: { ...script.shape, sessionGapMs: lastMs / pick(random, [200, 600]) } };
}
