/**
 * Stores that grow step by step.
 *
 * Filling MurmurDB by requests would take most of the time, and with format 1 write 140 GB for a million keys. So the
 * rows go into one file, in the format of the measured build and in the order in which clients would write them, which
 * gives the same tree. Each node gets a copy.
 */
import { copyFileSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import type { Durability } from "../../src/core/config/cluster.js";
import { DEFAULT_LIMITS, type Limits } from "../../src/core/config/limits.js";
import type { Content } from "../../src/core/crdt/lattice.js";
import { register } from "../../src/core/crdt/register.js";
import { encodeRecord, encodeStorageKey, orderedToken } from "../../src/core/replica/storage-keys.js";
import { formatOf } from "../../src/machine/storage/format.js";
import { connect, writeStore } from "../../src/machine/storage/open.js";
import { Table } from "../../src/machine/storage/table.js";
import { TEST_LIMITS } from "../../src/testing/options.js";
import type * as testing from "../../src/testing/start-cluster.js";
import { NO_BYTES } from "../../src/util/bytes.js";
import { tokenOf } from "../../src/util/hash.js";
import { TEXT_TYPE } from "../../src/util/json-value.js";
import { startCassandra } from "../other-stores/cassandra.js";
import type { Access } from "../other-stores/store.js";
import { profileCluster } from "../profile/profile.js";
import { type Keep, temporaryFolder } from "../shared/closing.js";
import { NODE_WARM_UP_MS, pidsOf } from "../shared/cluster.js";
import { limitsFromTest } from "../shared/test-limits.js";
import { TESTING_FILE } from "./options.js";
import { anyValue, keyOf } from "./values.js";

export interface GrowingStore {
  readonly about: string;
  readonly access: Access;
  /** The data of each node. */
  readonly folders: readonly string[];
  /** See `Contender`. */
  readonly warmUpMs: number;
  readonly hasSlowSpells?: boolean;
  pids(): readonly (number | undefined)[];
  /** Starts the nodes anew, with the first `keys` keys. Undefined: the store is filled by requests alone. */
  readonly fill?: (keys: number) => Promise<void>;
  /** Has this process write now what the nodes would write later. Undefined: they do it soon by themselves. */
  readonly flush?: () => void;
}

export interface Shape {
  readonly nodes: number;
  readonly valueBytes: number;
  readonly durability: Durability;
  /** The value of each key, in place of a random text of `valueBytes`. */
  readonly contentOf?: (index: number) => Content;
}

/** A node reads its whole copy before it is ready. */
const START_MS_MAX = 3_600_000;
const FILL_CACHE_KIB = 1024 * 1024;
/** Between these rows Ctrl-C is noticed. */
const ROWS_PER_TURN = 10_000;
/** Old enough not to count as writes under way. */
const AGE_MS = 60_000;

export async function growingCassandra(keep: Keep, say: (text: string) => void): Promise<GrowingStore> {
  const { pids, folders = [], ...store } = await startCassandra(keep, say);
  return { ...store, folders, pids: () => pids };
}

export async function growingMurmur(keep: Keep, checkout: string, shape: Shape): Promise<GrowingStore> {
  const { nodes, valueBytes, durability } = shape;
  const { startCluster }: typeof testing = await import(pathToFileURL(join(checkout, TESTING_FILE)).href);
  // Only the limits that `startCluster` changes are set back: another build may not know the others.
  const defaults = Object.keys(TEST_LIMITS).map((key) => [key, DEFAULT_LIMITS[key as keyof Limits]]);
  const limits = { ...Object.fromEntries(defaults), ...limitsFromTest() };
  const cluster = await startCluster({ nodes, durability, limits, deadlineMs: START_MS_MAX });
  keep({ close: () => cluster.stop() });
  await profileCluster(keep, cluster);
  const folders = cluster.nodes.map(({ folder }) => folder);
  const format = formatIn(folders[0] as string);
  const file = join(keep(temporaryFolder()).path, "store.db");
  writeStore(file, "WAL", (to) => to.pragma(`user_version = ${format}`), format);
  let filled = 0;
  return {
    about: `storage format ${format}, \`durability: ${durability}\`.`,
    access: { client: "murmurdb", folder: checkout, addresses: cluster.urls },
    folders,
    warmUpMs: NODE_WARM_UP_MS,
    pids: () => pidsOf(cluster),
    fill: async (keys) => {
      await Promise.all(cluster.nodes.map(({ id }) => cluster.kill(id)));
      await addRows(file, filled, keys, valueBytes, keyOf, shape.contentOf);
      filled = keys;
      for (const folder of folders) {
        rmSync(folder, { recursive: true });
        mkdirSync(folder);
        copyFileSync(file, join(folder, "store.db"));
      }
      await cluster.start();
    },
    flush: () => {
      for (const folder of folders) pragmaIn(folder, "wal_checkpoint(PASSIVE)");
    },
  };
}

function formatIn(folder: string): number {
  using store = connect(join(folder, "store.db"));
  return formatOf(store);
}

function pragmaIn(folder: string, pragma: string): unknown {
  const store = connect(join(folder, "store.db"));
  const result = store.pragma(pragma, { simple: true });
  store.close();
  return result;
}

/** Adds the keys from `from` to `to` - 1, in one transaction and without a log. */
export async function addRows(
  file: string,
  from: number,
  to: number,
  valueBytes: number,
  nameOf = keyOf,
  contentOf = (_index: number): Content => ({ contentType: TEXT_TYPE, value: Buffer.from(anyValue(valueBytes)) }),
): Promise<void> {
  const store = connect(file);
  try {
    store.unsafeMode().exec(`PRAGMA journal_mode = OFF; PRAGMA cache_size = -${FILL_CACHE_KIB}; BEGIN`);
    const table = new Table(store);
    const stamp = { timeUs: (Date.now() - AGE_MS) * 1000, actor: 1n };
    for (let index = from; index < to; index++) {
      const key = Buffer.from(nameOf(index));
      const { contentType, value } = contentOf(index);
      const row = encodeStorageKey({
        placement: 0,
        token: orderedToken(tokenOf(key)),
        bucket: "values",
        key,
        sort: NO_BYTES,
      });
      const state = { stamp, tombstone: false, contentType, value, expiresAtMs: undefined };
      table.put(row, encodeRecord(row, register.encode(state)));
      if (index % ROWS_PER_TURN === 0) await nextTurn();
    }
    store.exec("COMMIT; PRAGMA journal_mode = WAL");
  } finally {
    store.close();
  }
}
