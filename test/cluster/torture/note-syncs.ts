/** Node.js loads this before a node of a torture run, of whatever release, so that it notes what its disk has synced. */
import { isMainThread } from "node:worker_threads";
import { noteSyncs } from "./synced.js";

if (isMainThread) noteSyncs(process.env.MURMUR_SYNC_NOTE as string);
