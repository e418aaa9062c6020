/** A thread that counts the records in the store of a running node. On the thread of the load, that would show as latency. */
import { parentPort } from "node:worker_threads";
import { SPACE } from "../../src/core/replica/storage-keys.js";
import { connectReader } from "../../src/machine/storage/open.js";

export type Sizes = Record<string, { records: number; bytes: number }>;

export interface Census {
  readonly spaces: Sizes;
  readonly buckets: Sizes;
}

const SPACE_NAMES = new Map<number | undefined, string>(Object.entries(SPACE).map(([name, space]) => [space, name]));
/** The eleventh byte of a row is the length of the name of its bucket, which follows: see core/replica/storage-keys.ts. */
const RECORDS = `
  SELECT hex(substr(key, 1, 1)) AS space,
    CASE WHEN substr(key, 1, 1) = x'0${SPACE.records}' THEN substr(key, 12, unicode(substr(key, 11, 1))) END AS bucket,
    count(*), sum(bytes)
  FROM (
    SELECT key, length(key) + length(value) AS bytes FROM rows WHERE typeof(value) = 'blob'
    UNION ALL SELECT key, length(key) + length(value) FROM large
  ) GROUP BY space, bucket`;

function censusOf(store: string): Census {
  const census: Census = { spaces: {}, buckets: {} };
  const reader = connectReader(store);
  try {
    const groups = reader.prepare<[], [string, Buffer | null, number, number]>(RECORDS).raw().all();
    for (const [space, bucket, records, bytes] of groups) {
      const name = SPACE_NAMES.get(Number.parseInt(space, 16)) ?? space;
      const before = census.spaces[name] ?? { records: 0, bytes: 0 };
      census.spaces[name] = { records: before.records + records, bytes: before.bytes + bytes };
      if (bucket !== null) census.buckets[bucket.toString()] = { records, bytes };
    }
    return census;
  } finally {
    reader.close();
  }
}

parentPort?.on("message", (store: string) => parentPort?.postMessage(censusOf(store)));
