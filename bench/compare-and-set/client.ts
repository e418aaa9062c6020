/** What the benches of agreed keys ask of one client, and how `MurmurClient` and a connection to etcd do it. */
import { setTimeout as sleep } from "node:timers/promises";
import type { MurmurClient } from "../../src/client/client.js";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import { backoffMs } from "../../src/client/requests/retry.js";
import { REAL_WORLD } from "../../src/client/time/world.js";
import type { EtcdConnection, Outcome } from "./etcd-connection.js";

/**
 * A client makes one call at a time. Calls that read and then write begin again after a conflict. They call `onRun` in
 * each run, and end if that throws. A key without a value counts as 0.
 */
export interface Client {
  put(key: string, value: string): Promise<unknown>;
  /** Without a `version`, the key must have no value. */
  compareAndSet(key: string, value: string, version: string | undefined): Promise<Outcome>;
  increment(key: string, onRun: () => void): Promise<unknown>;
  /** Writes all keys in one transaction. */
  putAll(keys: readonly string[], value: string, ifAbsent: boolean): Promise<{ readonly ok: boolean }>;
  /** The first account pays 1 to each of the others. */
  transfer(keys: readonly string[], onRun: () => void): Promise<unknown>;
  /** Reads the balances of one moment. */
  balances(keys: readonly string[]): Promise<number[]>;
}

/** The check of the balances is not measured, and may have to wait for locks that a round has left. */
const AUDIT = { timeoutMs: 30_000 } as const;

function amountOf(index: number, accounts: number): number {
  return index === 0 ? 1 - accounts : 1;
}

export function murmurClient(db: MurmurClient, name: string): Client {
  const bucket = db.bucket(name);
  return {
    put: (key, value) => bucket.put(key, value),
    compareAndSet: (key, value, version) => bucket.compareAndSet(key, value, { version }),
    increment: (key, onRun) =>
      bucket.update<number>(key, (count = 0) => {
        onRun();
        return count + 1;
      }),
    putAll: (keys, value, ifAbsent) =>
      db.transact({ writes: keys.map((key) => ({ bucket: name, key, value, ifAbsent })) }),
    transfer: (keys, onRun) =>
      db.transaction(async (tx) => {
        onRun();
        const found = await tx.getMany<number>(name, keys);
        for (const [index, key] of keys.entries())
          tx.put(name, key, (found[index]?.value ?? 0) + amountOf(index, keys.length));
      }),
    balances: (keys) =>
      db.transaction(async (tx) => (await tx.getMany<number>(name, keys)).map(({ value = 0 }) => value), AUDIT),
  };
}

/** After a conflict it waits with the backoff of `MurmurClient`. */
export function etcdClient(etcd: EtcdConnection): Client {
  const add = async (keys: readonly string[], amountAt: (index: number) => number, onRun: () => void) => {
    for (let runs = 1; ; runs++) {
      onRun();
      const found = await etcd.read(keys);
      const changed = found.map((entry, index) => ({ ...entry, value: String(Number(entry.value) + amountAt(index)) }));
      if ((await etcd.write(changed, true)).ok) return;
      await sleep(backoffMs(runs, CLIENT_LIMITS, REAL_WORLD.random));
    }
  };
  return {
    put: (key, value) => etcd.write([{ key, value }], false),
    compareAndSet: (key, value, version) => etcd.compareAndSet({ key, value, version }),
    increment: (key, onRun) => add([key], () => 1, onRun),
    putAll: (keys, value, ifAbsent) =>
      etcd.write(
        keys.map((key) => ({ key, value })),
        ifAbsent,
      ),
    transfer: (keys, onRun) => add(keys, (index) => amountOf(index, keys.length), onRun),
    balances: async (keys) => (await etcd.read(keys)).map(({ value }) => Number(value)),
  };
}
