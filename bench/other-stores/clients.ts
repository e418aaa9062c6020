/**
 * The stores through their usual clients for Node.js, with `ONE` and `QUORUM` as near to MurmurDB's as each of them has it.
 *
 * The packages are not among the dependencies (see fetched.ts), so what is used of them is declared here.
 */
import { createRequire } from "node:module";
import { join } from "node:path";
import { clientIn } from "../release/builds.js";
import { timeoutFromTest } from "../shared/test-limits.js";
import type { Level } from "./load.js";
import type { Access } from "./store.js";

export interface StoreClient {
  read(key: string, level: Level): Promise<unknown>;
  write(key: string, value: string, level: Level): Promise<unknown>;
  readMany?(keys: readonly string[], level: Level): Promise<unknown[]>;
  writeMany?(keys: readonly string[], value: string, level: Level): Promise<unknown>;
}

export interface CassandraDriver {
  readonly Client: new (options: object) => CassandraClient;
  readonly policies: {
    readonly speculativeExecution: {
      readonly ConstantSpeculativeExecutionPolicy: new (delayMs: number, executionsMax: number) => object;
    };
  };
  readonly types: { readonly consistencies: { readonly one: number; readonly quorum: number } };
}

interface CassandraClient {
  execute(
    query: string,
    values?: readonly unknown[],
    options?: object,
  ): Promise<{ readonly rows: readonly Readonly<Record<string, string>>[] }>;
  batch(statements: readonly object[], options: object): Promise<unknown>;
  shutdown(): Promise<void>;
}

interface Redis {
  createClient(options: object): RedisClient;
  createClientPool(options: object, pool: object): RedisPool;
}

interface RedisClient {
  connect(): Promise<unknown>;
  get(key: string): Promise<string | null>;
  set(key: string, value: string): Promise<unknown>;
  wait(replicas: number, timeoutMs: number): Promise<number>;
}

interface RedisPool {
  connect(): Promise<unknown>;
  execute<Result>(work: (client: RedisClient) => Promise<Result>): Promise<Result>;
}

interface Etcd {
  readonly Etcd3: new (options: object) => EtcdClient;
}

interface EtcdClient {
  get(key: string): { serializable(isIt: boolean): { string(): Promise<string | null> } };
  put(key: string): { value(value: string): { exec(): Promise<unknown> } };
}

export async function clientOf(access: Access): Promise<StoreClient> {
  const { client, folder, addresses } = access;
  if (client === "murmurdb") return murmur(access);
  const library = createRequire(join(folder, "package.json"))(client);
  if (client === "cassandra-driver") return cassandra(library as CassandraDriver, access);
  return client === "redis" ? redis(library as Redis, addresses) : etcd(library as Etcd, addresses);
}

async function murmur(access: Access): Promise<StoreClient> {
  const MurmurClient = await clientIn(access);
  const db = new MurmurClient({ nodes: access.addresses, token: access.token, timeoutMs: timeoutFromTest() });
  const bucket = db.bucket("values");
  return {
    read: async (key, consistency) => (await bucket.get(key, { consistency })).value,
    write: (key, value, consistency) => bucket.put(key, value, { consistency }),
    readMany: async (keys, consistency) => (await bucket.getMany(keys, { consistency })).map(({ value }) => value),
    writeMany: (keys, value, consistency) =>
      db.batch({ writes: keys.map((key) => ({ bucket: "values", key, value })), consistency, partial: false }),
  };
}

/** Connects to Cassandra, and creates the keyspace `bench` with three replicas. */
export async function cassandraKeyspace(
  { Client }: CassandraDriver,
  contactPoints: readonly string[],
  options: object = {},
): Promise<CassandraClient> {
  const client = new Client({ contactPoints, localDataCenter: "datacenter1", ...options });
  const replication = "{ 'class': 'SimpleStrategy', 'replication_factor': 3 }";
  await client.execute(`CREATE KEYSPACE IF NOT EXISTS bench WITH replication = ${replication}`);
  return client;
}

async function cassandra(driver: CassandraDriver, { addresses, speculatesAfterMs }: Access): Promise<StoreClient> {
  const { types, policies } = driver;
  const isTuned = speculatesAfterMs !== undefined;
  const Policy = policies.speculativeExecution.ConstantSpeculativeExecutionPolicy;
  const options = isTuned ? { policies: { speculativeExecution: new Policy(speculatesAfterMs, 1) } } : {};
  const client = await cassandraKeyspace(driver, addresses, options);
  const table = isTuned ? "bench.tuned" : "bench.data";
  const settings = isTuned ? ` WITH speculative_retry = '${speculatesAfterMs}ms'` : "";
  await client.execute(`CREATE TABLE ${table} (k text PRIMARY KEY, v text)${settings}`);
  const select = `SELECT v FROM ${table} WHERE k = ?`;
  const insert = `INSERT INTO ${table} (k, v) VALUES (?, ?)`;
  const optionsFor = (level: Level) => ({
    prepare: true,
    // The driver speculates only on statements that are marked so.
    isIdempotent: isTuned,
    consistency: level === "ONE" ? types.consistencies.one : types.consistencies.quorum,
  });
  return {
    read: async (key, level) => (await client.execute(select, [key], optionsFor(level))).rows[0]?.v,
    write: (key, value, level) => client.execute(insert, [key, value], optionsFor(level)),
  };
}

/** The replica beside the primary that makes a majority of three. */
const REPLICAS_WAITED_FOR = 1;
const REPLICA_TIMEOUT_MS = 2_000;

async function redis({ createClient, createClientPool }: Redis, [url]: readonly string[]): Promise<StoreClient> {
  const client = createClient({ url });
  // WAIT blocks its connection, so each such write needs one of its own.
  const pool = createClientPool({ url }, { minimum: 1, maximum: 64 });
  await Promise.all([client.connect(), pool.connect()]);
  const writeToMajority = async (key: string, value: string) => {
    const [, replicas] = await pool.execute((own) =>
      Promise.all([own.set(key, value), own.wait(REPLICAS_WAITED_FOR, REPLICA_TIMEOUT_MS)]),
    );
    if (replicas < REPLICAS_WAITED_FOR) throw new Error("no replica has answered");
  };
  return {
    read: (key) => client.get(key),
    write: (key, value, level) => (level === "ONE" ? client.set(key, value) : writeToMajority(key, value)),
  };
}

function etcd({ Etcd3 }: Etcd, hosts: readonly string[]): StoreClient {
  const client = new Etcd3({ hosts });
  return {
    read: (key, level) =>
      client
        .get(key)
        .serializable(level === "ONE")
        .string(),
    write: (key, value) => client.put(key).value(value).exec(),
  };
}
