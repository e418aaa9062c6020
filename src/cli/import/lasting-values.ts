/**
 * The values of an export that never expire. In a bucket with a `ttl` they are written with `ttl: none`, which nodes
 * before release 0.5.0 refuse. An import that has begun would then store only a part of its file, so it asks first.
 */
import type { ClusterStatus } from "../../api/reports/reports.js";
import { askJson, Cluster, RESPONSE_TIMEOUT_MS } from "../connection/cluster.js";
import { type CommandFailure, failure } from "../exit.js";
import type { OpBody, Put } from "../export/exported.js";
import type { ImportRecord } from "./records.js";

type Records = AsyncIterable<ImportRecord>;

/**
 * Whether this is a value of an export. Only those have the field `expiresAt`, be it undefined: other files, and the
 * lines of `murmur get --json`, say nothing about expiry.
 */
function isExportedValue(content: Put | OpBody): content is Put {
  return "expiresAt" in content;
}

export function neverExpires(content: Put | OpBody): boolean {
  return isExportedValue(content) && content.expiresAt === undefined;
}

/**
 * The records for a bucket with a `ttl`. Throws if they need `ttl: none`, and a node that would get them is too old.
 * `readAgain` reads the file once more. A pipe cannot do that, so there any value of an export counts.
 */
export async function checkedForOldNodes(
  records: Records,
  readAgain: (() => Promise<Records>) | undefined,
  cluster: Cluster,
  bucket: string,
): Promise<Records> {
  const old = await oldNodesOf(cluster);
  if (old.length === 0) return records;
  const refusal = failure(
    `values that never expire would get the ttl of the bucket ${bucket}: upgrade ${old.join(", ")} to release 0.5.0 ` +
      "or later, or name an upgraded node with --node",
  );
  if (readAgain === undefined) return withoutExportedValues(records, refusal);
  for await (const record of await readAgain()) {
    if ("write" in record && neverExpires(record.write.content)) throw refusal;
  }
  return records;
}

async function* withoutExportedValues(records: Records, refusal: CommandFailure): AsyncGenerator<ImportRecord> {
  for await (const record of records) {
    if ("write" in record && isExportedValue(record.write.content)) throw refusal;
    yield record;
  }
}

/**
 * Only the node that takes a write reads its `ttl`, so other members may be of any release. One that does not respond
 * now does no harm either: if it refuses a batch later, the client sends that to another node.
 */
async function oldNodesOf({ urls, expected }: Cluster): Promise<string[]> {
  const asked = urls.map((url) =>
    askJson<ClusterStatus>(new Cluster([url], RESPONSE_TIMEOUT_MS, expected), "/v1/cluster"),
  );
  const reports = (await Promise.allSettled(asked)).flatMap((each) => (each.status === "fulfilled" ? each.value : []));
  return reports.filter(({ version }) => /^0\.[0-4]\./.test(version)).map(({ self }) => self);
}
