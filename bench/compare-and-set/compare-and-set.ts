/** Writes of single agreed keys: of a client's own keys, of new keys, and of one key that all clients want. */
import type { BenchOptions, Result } from "../shared/report.js";
import type { Client } from "./client.js";
import type { Call } from "./commits.js";
import { compare, VALUE, type Workload } from "./comparison.js";

const OWN_KEYS = 20;

const WORKLOADS: readonly Workload[] = [
  {
    name: "cas-own",
    about: `compare-and-set of a client's own ${OWN_KEYS} keys.`,
    clients: [1, 16, 64],
    callOf: changeOwn,
  },
  {
    name: "ordinary",
    about: `puts of a client's own ${OWN_KEYS} keys at QUORUM, in a bucket that is not agreed.`,
    clients: [1, 16, 64],
    mode: "ordinary",
    callOf: putOwn,
  },
  { name: "cas-new", about: "compare-and-set of new keys.", clients: [16], callOf: createNew },
  { name: "put-sustained", about: "puts of one key.", clients: [16], mode: "sustained", callOf: putOne },
  { name: "put-hot", about: "puts of one key.", clients: [1, 64], mode: "contended", callOf: putOne },
  {
    name: "update-hot",
    about: "all clients increment one key, each by a read and a compare-and-set.",
    clients: [1, 16, 64],
    mode: "contended",
    callOf: (client, key) => (onRun) => client.increment(key, onRun),
  },
];

export function run(options: BenchOptions): Promise<Result> {
  return compare({ name: "agreed", title: "Writes of agreed keys" }, WORKLOADS, options);
}

function changeOwn(client: Client, prefix: string): Call {
  const versions = new Map<string, string | undefined>();
  let count = 0;
  return async () => {
    const key = `${prefix}-${count++ % OWN_KEYS}`;
    const { ok, version } = await client.compareAndSet(key, VALUE, versions.get(key));
    versions.set(key, version);
    if (!ok) throw new Error(`${key} had another version than its only writer knew`);
  };
}

function putOwn(client: Client, prefix: string): Call {
  let count = 0;
  return () => client.put(`${prefix}-${count++ % OWN_KEYS}`, VALUE);
}

function createNew(client: Client, prefix: string): Call {
  let count = 0;
  return async () => {
    const { ok } = await client.compareAndSet(`${prefix}-${count++}`, VALUE, undefined);
    if (!ok) throw new Error("a new key had a value");
  };
}

function putOne(client: Client, key: string): Call {
  return () => client.put(key, VALUE);
}
