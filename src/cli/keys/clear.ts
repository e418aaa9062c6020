/**
 * `murmur clear`: clears a range of a key's cells in one write.
 */
import { partitionPath } from "../../util/network.js";
import { checkBucket, checkKey } from "../arguments.js";
import { askJson } from "../connection/cluster.js";
import { EXIT, type ExitCode } from "../exit.js";
import { printJson, say, shown } from "../output/terminal.js";
import { type KeyOptions, openForKeys } from "./get-put.js";

/** The options that select cells by their sort keys. */
export interface CellOptions {
  readonly from?: string;
  readonly to?: string;
  readonly prefix?: string;
}

export async function clear(bucket: string, key: string, options: KeyOptions & CellOptions): Promise<ExitCode> {
  checkBucket(bucket);
  checkKey(key);
  const { from, to, prefix, consistency: w, timeout } = options;
  // The request is not repeated after an unknown outcome: a late first attempt would clear cells that were written since.
  const query = { limit: "all", from, to, prefix, w, timeout };
  await askJson(await openForKeys(options), { method: "DELETE", path: partitionPath(bucket, key), query });
  const isAll = from === undefined && to === undefined && prefix === undefined;
  if (options.json) printJson({ ok: true });
  else say(`${bucket}/${shown(key)}: ${isAll ? "all cells are" : "the range is"} cleared`);
  return EXIT.ok;
}
