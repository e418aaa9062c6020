/**
 * The process of a node in a torture run. It runs the normal node, with a clock error and a boot id from the test,
 * and notes what its disk has synced (synced.ts). It ends with the process that started it.
 */
import { join } from "node:path";
import { loadClusterFile } from "../../src/cluster-file/cluster-file.js";
import { startNode } from "../../src/node/start.js";
import { openLog } from "../../src/real/log.js";
import { noteSyncs } from "./synced.js";

/** The process's only argument, as JSON. */
export interface NodeTask {
  readonly id: string;
  readonly file: string;
  readonly noteFile: string;
  readonly wallOffsetMs: number;
  readonly bootId: string;
}

/** The first message of the process. */
export type NodeWord = { readonly ok: true } | { readonly ok: false; readonly message: string };

const { id, file, noteFile, ...world }: NodeTask = JSON.parse(process.argv[2] as string);
const config = loadClusterFile(file);
if (Array.isArray(config)) throw new Error(JSON.stringify(config));
const log = openLog(id, "line");
const tell = (word: NodeWord) => process.send?.(word, undefined, undefined, () => {});

noteSyncs(noteFile);
process.once("disconnect", () => process.exit(0));
process.on("SIGINT", () => {});
startNode({ config, id, dataDir: join(config.data, id), newCluster: false, log, ...world }, (outcome) => {
  if (!outcome.ok) {
    process.send?.({ ok: false, message: outcome.message } satisfies NodeWord, undefined, undefined, () =>
      process.exit(1),
    );
    return;
  }
  const { running } = outcome;
  running.onFatal((message) => {
    log.warn(`stops at once: ${message}`);
    process.exit(1);
  });
  process.once("SIGTERM", () => running.stop(() => process.exit(0)));
  tell({ ok: true });
});
