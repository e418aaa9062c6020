/**
 * The timers of Node.js as they were when the client was loaded.
 *
 * The fake timers of an application's tests replace the global functions, and some libraries those of `node:timers`
 * too. Hedges, retries and deadlines wait for real nodes, so they must go on in real time.
 */
import * as timers from "node:timers";

export const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate } = timers;
