/** What one element of a large collection costs, beside a string that is as large as the whole collection. */
import { Redis } from "ioredis";
import { MurmurClient } from "../../src/client/client.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { closingAfter } from "../shared/closing.js";
import { benchCluster, pidsOf } from "../shared/cluster.js";
import type { Findings } from "../shared/findings.js";
import { cpuMicros } from "../shared/process-usage.js";
import type { BenchOptions, Row } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";

interface Plan {
  readonly sizes: readonly number[];
  readonly rounds: number;
  /** A round has as many requests as make this many elements in all. */
  readonly elementsPerRound: number;
}

type Request = (index: number) => Promise<unknown>;

/** A request about one element, and the request about a string with which it is compared. */
interface Pair {
  readonly name: string;
  readonly element: Request;
  readonly string: Request;
}

/** About the bytes that are stored for each element, which decide the length of the string. */
const STORED_BYTES = { sortedSet: 27, agreed: 24, set: 18, map: 26 };
/** A string as large as 100,000 elements is beyond the default limit, and so is an agreed collection of that many. */
const VALUE_BYTES_MAX = 4 * 1024 * 1024;
const FILLED_AT_ONCE = 10_000;
const PATIENCE_MS = 30_000;
const MINIMAL = { return: "minimal" } as const;

const COLUMNS = [
  { name: "request", isLabel: true },
  { name: "elements", isLabel: true },
  { name: "CPU ms", digits: 1 },
  { name: "for the string", digits: 1 },
  { name: "ratio", digits: 2 },
];

const nameOf = (index: number) => `player:${index}`;

export function collections(options: BenchOptions, findings: Findings): Promise<void> {
  const plan = planOf(options);
  const say = options.onProgress ?? (() => {});
  return closingAfter(async (keep) => {
    const cluster = await benchCluster(keep, {
      buckets: { sets: { type: "set" }, maps: { type: "map" }, exact: { writes: "agreed" } },
      redis: { rules: [{ keys: "agreed:*", bucket: "exact" }] },
      limits: { valueBytesMax: VALUE_BYTES_MAX, requestDeadlineMs: PATIENCE_MS, peerSilenceMsMax: PATIENCE_MS },
    });
    const db = keep(new MurmurClient({ nodes: cluster.urls, timeoutMs: PATIENCE_MS, hedge: "never" }));
    const redis = new Redis(cluster.redisUrl);
    keep({ close: async () => redis.disconnect() });
    findings.note(
      `Collections: the CPU time of all three nodes for one request at QUORUM, in ${plan.rounds} alternating rounds. Changes are compared with a SET or a put, and reads with a STRLEN or a get.`,
    );
    for (const size of plan.sizes) {
      say(`collections of ${size} elements`);
      const pairs = [
        ...(await sortedSetPairs(redis, size, "merged")),
        ...(await sortedSetPairs(redis, size, "agreed")),
        ...(await setPairs(db, size)),
        ...(await mapPairs(db, size)),
      ];
      const rows: Row[] = [];
      for (const pair of pairs) rows.push(await compare(cluster, pair, size, plan));
      findings.add({
        title: "One element of a collection, and a string as large as the collection",
        columns: COLUMNS,
        rows,
      });
    }
  });
}

function planOf({ quick, tiny }: BenchOptions): Plan {
  if (tiny) return { sizes: [200], rounds: 1, elementsPerRound: 400 };
  if (quick) return { sizes: [10_000], rounds: 3, elementsPerRound: 100_000 };
  return { sizes: [10_000, 100_000], rounds: 3, elementsPerRound: 500_000 };
}

async function fill(size: number, add: (names: string[]) => Promise<unknown>): Promise<void> {
  for (let from = 0; from < size; from += FILLED_AT_ONCE) {
    await add(Array.from({ length: Math.min(FILLED_AT_ONCE, size - from) }, (_, index) => nameOf(from + index)));
  }
}

/** A value that differs from the one before, so that it has to be stored. */
function stringOf(bytes: number, index: number): Buffer {
  return Buffer.alloc(bytes, 0x41 + (index % 26));
}

async function sortedSetPairs(redis: Redis, size: number, kind: "merged" | "agreed"): Promise<Pair[]> {
  const board = `${kind}:board:${size}`;
  const text = `${kind}:text:${size}`;
  const bytes = size * (kind === "agreed" ? STORED_BYTES.agreed : STORED_BYTES.sortedSet);
  const note = kind === "agreed" ? ", agreed" : "";
  await fill(size, (names) => redis.zadd(board, ...names.flatMap((name, index) => [(index * 7919) % 100_003, name])));
  await redis.expire(board, 3600);
  const set: Request = (index) => redis.set(text, stringOf(bytes, index));
  const length: Request = () => redis.strlen(text);
  return [
    { name: `ZADD${note}`, element: (index) => redis.zadd(board, -index, nameOf(index % size)), string: set },
    { name: `ZSCORE${note}`, element: (index) => redis.zscore(board, nameOf(index % size)), string: length },
    { name: `ZREVRANGE 0 9${note}`, element: () => redis.zrevrange(board, 0, 9), string: length },
  ];
}

function plainRequests(db: MurmurClient, key: string, bytes: number): { put: Request; get: Request } {
  const plain = db.bucket("plain");
  return { put: (index) => plain.put(key, stringOf(bytes, index)), get: () => plain.get(key) };
}

async function setPairs(db: MurmurClient, size: number): Promise<Pair[]> {
  const sets = db.bucket("sets");
  const key = `set:${size}`;
  await fill(size, (names) => sets.addTo(key, names, MINIMAL));
  const { put, get } = plainRequests(db, key, size * STORED_BYTES.set);
  return [
    { name: "addTo", element: (index) => sets.addTo(key, `new:${index}`, MINIMAL), string: put },
    { name: "removeFrom", element: (index) => sets.removeFrom(key, nameOf(index % size), MINIMAL), string: put },
    { name: "has", element: (index) => sets.has(key, nameOf(index % size)), string: get },
  ];
}

async function mapPairs(db: MurmurClient, size: number): Promise<Pair[]> {
  const maps = db.bucket("maps");
  const key = `map:${size}`;
  await fill(size, (names) =>
    maps.editMap(key, { set: Object.fromEntries(names.map((name) => [name, 12_345])) }, MINIMAL),
  );
  const { put, get } = plainRequests(db, key, size * STORED_BYTES.map);
  return [
    {
      name: "editMap",
      element: (index) => maps.editMap(key, { set: { [nameOf(index % size)]: index } }, MINIMAL),
      string: put,
    },
    { name: "field", element: (index) => maps.field(key, nameOf(index % size)), string: get },
  ];
}

async function compare(cluster: TestCluster, pair: Pair, size: number, plan: Plan): Promise<Row> {
  const requests = Math.ceil(plan.elementsPerRound / size);
  let sent = 0;
  const cpuMsOf = async (request: Request) => {
    const before = cpuMicros(pidsOf(cluster)) ?? 0;
    for (let left = requests; left > 0; left--) await request(sent++);
    return ((cpuMicros(pidsOf(cluster)) ?? 0) - before) / 1000 / requests;
  };
  // This round only warms the nodes up.
  await cpuMsOf(pair.element);
  const elementMs: number[] = [];
  const stringMs: number[] = [];
  for (let round = 0; round < plan.rounds; round++) {
    stringMs.push(await cpuMsOf(pair.string));
    elementMs.push(await cpuMsOf(pair.element));
  }
  // The system counts CPU time in steps of 10 ms, and not at all where it has no /proc.
  const isCounted = !elementMs.includes(0) && !stringMs.includes(0);
  return {
    request: pair.name,
    elements: size.toLocaleString("en-US"),
    "CPU ms": isCounted ? spreadOf(elementMs) : undefined,
    "for the string": isCounted ? spreadOf(stringMs) : undefined,
    ratio: isCounted ? ratioSpread(elementMs, stringMs) : undefined,
  };
}
