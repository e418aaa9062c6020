/**
 * Transactions: transfers between two and between ten accounts, and writes of ten keys without a read.
 *
 * A transfer reads its accounts in one request, and writes them in another if none has changed. Otherwise it begins
 * again. In the end the balances must add up to 0.
 */
import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import type { BenchOptions, Result } from "../shared/report.js";
import type { Client } from "./client.js";
import type { Call } from "./commits.js";
import { compare, VALUE, type Workload } from "./comparison.js";

/** A transaction draws its keys from this many. */
const ACCOUNTS = 20;

const WORKLOADS: readonly Workload[] = [
  ...transfersOf(2),
  ...transfersOf(10),
  { name: "create-10", about: "transactions that create 10 keys.", clients: [16], callOf: createTen },
  {
    name: "put-10",
    about: `transactions that write 10 of the same ${ACCOUNTS} keys, without conditions.`,
    clients: [1, 64],
    mode: "contended",
    callOf: (client, prefix) => () => client.putAll(drawn(prefix, 10), VALUE, false),
  },
];

export function run(options: BenchOptions): Promise<Result> {
  return compare({ name: "transactions", title: "Transactions" }, WORKLOADS, options);
}

function transfersOf(keys: number): Workload[] {
  const callOf: Workload["callOf"] = (client, prefix) => (onRun) => client.transfer(drawn(prefix, keys), onRun);
  const about = (whose: string) => `transfers among ${keys} of ${whose} ${ACCOUNTS} accounts.`;
  return [
    { name: `own-${keys}`, about: about("a client's own"), clients: [16], callOf, audit },
    { name: `shared-${keys}`, about: about("the same"), clients: [1, 16, 64], mode: "contended", callOf, audit },
  ];
}

async function audit(client: Client, prefix: string): Promise<void> {
  const sum = (await client.balances(keysOf(prefix, ACCOUNTS))).reduce((all, balance) => all + balance, 0);
  assert.equal(sum, 0, `the balances add up to ${sum}`);
}

function createTen(client: Client, prefix: string): Call {
  let count = 0;
  return async () => {
    const { ok } = await client.putAll(keysOf(`${prefix}-${count++}`, 10), VALUE, true);
    if (!ok) throw new Error("a new key had a value");
  };
}

function keysOf(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}-${index}`);
}

function drawn(prefix: string, count: number): string[] {
  const pool = keysOf(prefix, ACCOUNTS);
  return Array.from({ length: count }, () => pool.splice(randomInt(pool.length), 1)).flat();
}
