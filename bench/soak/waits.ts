/**
 * The waiting times of the soak, which are hours or days in production. All sizes and paces keep their defaults, and so
 * does `scrubIntervalMs`, which is the pace of the scrubber.
 */
import type { Limits } from "../../src/core/config/limits.js";

export const WAITS = {
  writeAgeMsMax: 20_000,
  hintAgeMsMax: 20_000,
  clockSkewMsMax: 2000,
  idKeptMs: 20_000,
  feedKeptMs: 45_000,
  treeSaveIntervalMs: 60_000,
} as const satisfies Partial<Limits>;

export const TTL_MS = 20_000;

/** The client's timeout. It is shorter than `idKeptMs`, so that a retry is still recognized. */
export const TIMEOUT_MS = 10_000;

/**
 * The time after which every kind of dead record is being removed. An agreed value takes longest: it expires, waits over a
 * minute for the floor of the acceptors, which no limit shortens, and then for two votes.
 */
export const LEVEL_MS = 150_000;
