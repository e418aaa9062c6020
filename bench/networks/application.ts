/** The process with the clients of one build. It has its own name lookups, and its own proxies. */
import dns from "node:dns";
import { setTimeout as sleep } from "node:timers/promises";
import type { MurmurClient } from "../../src/client/client.js";
import { type Build, clientIn } from "../release/builds.js";
import { timeoutFromTest } from "../shared/test-limits.js";
import { type Call, callOf, download } from "./calls.js";
import type { Condition } from "./conditions.js";
import { OWN_NAME } from "./resolver.js";
import { type Network, networkOf } from "./routes.js";
import { CLIENTS, type ClientName, DOWNLOADING, NEW_CLIENT, scheduleOf } from "./schedule.js";
import type { Outcome } from "./verdict.js";

export type Order =
  | { readonly step: "prepare"; readonly build: Build; readonly condition: Condition; readonly ports: number[] }
  | { readonly step: "warm-up" | "measure"; readonly lastingMs: number };

export interface TimedCall extends Outcome {
  /** The kind and size of the call, and whether it was alone, mixed, beside a download or by a new client. */
  readonly cell: string;
}

interface Application {
  readonly condition: Condition;
  readonly network: Network;
  readonly clients: Map<ClientName, MurmurClient>;
  newClient(): Promise<MurmurClient>;
}

interface Task {
  readonly cell: string;
  readonly dueMs: number;
  run(): Promise<unknown>;
}

/** A call fails if it has not ended this long after the last one was due. */
const GRACE_MS = timeoutFromTest() ?? 12_000;
const OWN_LOOKUPS_APART_MS = 500;

async function prepared(build: Build, condition: Condition, ports: readonly number[]): Promise<Application> {
  const Client = await clientIn(build);
  const network = await networkOf(condition.route, ports);
  const timeoutMs = timeoutFromTest() ?? condition.timeoutMs;
  const newClient = async () => new Client({ ...(await network.addresses()), timeoutMs });
  const clients = new Map<ClientName, MurmurClient>();
  // A client connects with its first call.
  for (const name of CLIENTS) clients.set(name, await newClient());
  return { condition, network, clients, newClient };
}

function tasksOf({ condition, clients, newClient }: Application, lastingMs: number): Task[] {
  const asFirstCall = async (call: Call, index: number) => {
    const db = await newClient();
    await call(db, index).finally(() => db.close());
  };
  const calls = scheduleOf(condition, lastingMs).map(({ client, kind, size, index, dueMs }) => {
    const call = client === DOWNLOADING && size === "large" ? download : callOf(kind, size);
    const cell = `${size} ${kind}, ${client === kind ? "alone" : client}`;
    if (client === NEW_CLIENT) return { cell, dueMs, run: () => asFirstCall(call, index) };
    return { cell, dueMs, run: () => call(clients.get(client) as MurmurClient, index) };
  });
  if (condition.route.kind !== "name") return calls;

  const lookups = Array.from({ length: lastingMs / OWN_LOOKUPS_APART_MS }, (_, index) => ({
    cell: "the application's own lookup",
    dueMs: (index + 1) * OWN_LOOKUPS_APART_MS,
    run: () => new Promise((resolve) => dns.lookup(OWN_NAME, {}, resolve)),
  }));
  return [...calls, ...lookups].sort((one, other) => one.dueMs - other.dueMs);
}

async function runOnSchedule(tasks: readonly Task[], lastingMs: number): Promise<TimedCall[]> {
  const startedMs = performance.now();
  const overdue = sleep(lastingMs + GRACE_MS, `the call has not ended ${GRACE_MS / 1000} s after the last one began`);
  const timed = async ({ cell, run }: Task): Promise<TimedCall> => {
    const beganMs = performance.now();
    const error = await Promise.race([run().then(() => undefined, String), overdue]);
    return { cell, tookMs: performance.now() - beganMs, error };
  };

  const calls: Promise<TimedCall>[] = [];
  for (const task of tasks) {
    const waitMs = startedMs + task.dueMs - performance.now();
    if (waitMs > 0) await sleep(Math.ceil(waitMs));
    calls.push(timed(task));
  }
  return Promise.all(calls);
}

let application: Application;

async function carryOut(order: Order): Promise<TimedCall[]> {
  if (order.step === "prepare") {
    application = await prepared(order.build, order.condition, order.ports);
    return [];
  }

  const { step, lastingMs } = order;
  const faults = step === "measure" ? application.network.disturb?.(lastingMs) : undefined;
  const [calls] = await Promise.all([runOnSchedule(tasksOf(application, lastingMs), lastingMs), faults]);
  return calls;
}

process.on("message", async (order: Order) => process.send?.(await carryOut(order)));
process.once("disconnect", () => process.exit());
