/**
 * The options of a test that computes for about half a second or more, such as a random walk, among the quick tests whose
 * helpers it shares. Only a plain `npm test` leaves it out: see run.ts.
 */
import type { TestOptions } from "node:test";

export const SLOW: TestOptions = { skip: process.env.MURMUR_ONLY_QUICK === "1" && "slow: `npm test -- --all` runs it" };
