/** The process of a node in a torture run: that of `murmurdb/testing`, which also notes what its disk has synced. */
import "../../../src/testing/node-process.js";
import { noteSyncs } from "./synced.js";

// The node begins later, with its first message.
noteSyncs(process.argv[2] as string);
