/**
 * V8's settings for a process that is a node and nothing else. Import this before all other modules: V8 plans its
 * first idle collection while they load. A node inside a user's program must not import it.
 *
 * A quiet node has no request in its memory. So a full collection takes the shapes of requests for unused, and drops
 * all code that was compiled for them. The next burst then meets a node as slow as at its start. These settings keep
 * the code, for some MiB of memory that an idle node no longer gives back.
 */
import { setFlagsFromString } from "node:v8";

/** Both flags take a 32-bit number. As milliseconds this is 23 days. */
const NEARLY_NEVER = 2_000_000_000;

// The memory reducer collects when the process is idle. `--no-memory-reducer` works on the command line only.
setFlagsFromString(`--gc-memory-reducer-start-delay-ms=${NEARLY_NEVER}`);
// Ordinary full collections come on an idle node too, some hours apart.
setFlagsFromString(`--retain-maps-for-n-gc=${NEARLY_NEVER}`);
setFlagsFromString("--no-flush-bytecode");
// A full collection stops the node for some 10 ms. By default a small heap gets one after every 8 MiB.
setFlagsFromString("--heap-growing-percent=200");
// When requests wait in a queue, V8 concludes that their objects live long, and makes all later ones in the old space.
setFlagsFromString("--no-allocation-site-pretenuring");
