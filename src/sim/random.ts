/**
 * The port Random of a simulation. The same seed gives the same numbers, and `fork` gives each part its own stream.
 */

import type { Random } from "../core/ports.js";
import { SeededRandom } from "../util/seeded-random.js";

export class SimRandom extends SeededRandom implements Random {}
