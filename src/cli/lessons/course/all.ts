/**
 * All lessons, in the order in which they are best taken.
 */
import type { Lesson } from "../lesson.js";
import { AGREEMENT } from "./agreement.js";
import { CART } from "./cart.js";
import { CLOCKS } from "./clocks.js";
import { DOUBT } from "./doubt.js";
import { ELECTION } from "./election.js";
import { HEDGING } from "./hedging.js";
import { HINTS } from "./hints.js";
import { LOCKS } from "./locks.js";
import { ONCE } from "./once.js";
import { QUORUMS } from "./quorums.js";
import { REPAIR } from "./repair.js";
import { RING } from "./ring.js";
import { SESSIONS } from "./sessions.js";
import { TRANSACTIONS } from "./transactions.js";

export const LESSONS: readonly Lesson[] = [
  QUORUMS,
  SESSIONS,
  HINTS,
  CART,
  HEDGING,
  REPAIR,
  RING,
  CLOCKS,
  ONCE,
  DOUBT,
  LOCKS,
  AGREEMENT,
  TRANSACTIONS,
  ELECTION,
];
