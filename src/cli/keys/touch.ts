/**
 * `murmur touch`: extends the life of a key without changing or creating it.
 */

import { jsonOf, problemFailure } from "../connection/cluster.js";
import { EXIT, type ExitCode } from "../exit.js";
import { printJson, say } from "../output/terminal.js";
import { openForKey, traceHeader, type WriteOptions } from "./get-put.js";
import { keyRequest } from "./key-request.js";
import { askAboutKey } from "./session-file.js";

export async function touch(bucket: string, key: string, options: WriteOptions): Promise<ExitCode> {
  const { cluster, name } = await openForKey(bucket, key, options);
  const request = keyRequest("POST", bucket, key, options, { "Content-Type": "application/json" });
  const body = Buffer.from('{"touch":true}');
  const response = await askAboutKey(cluster, bucket, key, options, { ...request, body });
  if (options.trace) traceHeader(`touch ${name}`, response);
  if (response.status !== 200) throw problemFailure(response);

  const { value: found } = jsonOf(response) as { readonly value: boolean };
  if (options.json) printJson({ found });
  if (found) return EXIT.ok;
  say(`${name}: not found`);
  return EXIT.notFound;
}
