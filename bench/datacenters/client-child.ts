/** A client of one datacenter, on a host of its own there. The bench asks it to measure, and to write steadily. */
import { readFileSync } from "node:fs";
import { setTimeout as wait } from "node:timers/promises";
import { MurmurClient } from "../../src/client/client.js";
import type { MurmurError } from "../../src/client/errors.js";

export type ClientQuestion =
  | {
      readonly kind: "measure";
      readonly levels: readonly string[];
      readonly lastingMs: number;
      readonly valueBytes: number;
    }
  | { readonly kind: "begin"; readonly level: string }
  | { readonly kind: "end" }
  | { readonly kind: "read"; readonly keys: readonly string[]; readonly level: string };

/** How long the answered requests of one kind took, the shortest first, and how many failed with which code. */
export interface Measured {
  readonly request: "get" | "put";
  readonly level: string;
  readonly ms: number[];
  readonly failures: Record<string, number>;
}

export interface Written {
  readonly keys: readonly string[];
  readonly failures: Record<string, number>;
  /** The longest time without an acknowledgement. */
  readonly gapMs: number;
}

const [datacenter = "", ca = "", token = "", ...nodes] = process.argv.slice(2);
const options = { ca: readFileSync(ca, "utf8"), token: readFileSync(token, "utf8").trim() };
const client = new MurmurClient({ ...options, nodes, datacenter });
const bucket = client.bucket("hosts");

const WORKERS = 1;
const KEYS = 200;
/** Each worker begins a request in each of these intervals, so that the load does not depend on the answers. */
const PACE_MS = 150;

async function measure({ levels, lastingMs, valueBytes }: ClientQuestion & { kind: "measure" }): Promise<Measured[]> {
  const arms = levels.flatMap((level) =>
    (["get", "put"] as const).map((request): Measured => ({ request, level, ms: [], failures: {} })),
  );
  const value = "v".repeat(valueBytes);
  const endMs = performance.now() + lastingMs;
  const work = async (arm: Measured) => {
    await wait(Math.random() * PACE_MS);
    while (performance.now() < endMs || arm.ms.length === 0) {
      const startedMs = performance.now();
      const key = `measured-${Math.floor(Math.random() * KEYS)}`;
      try {
        if (arm.request === "get") await bucket.get(key, { consistency: arm.level });
        else await bucket.put(key, value, { consistency: arm.level });
        arm.ms.push(performance.now() - startedMs);
      } catch (error) {
        count(arm.failures, error);
      }
      await wait(Math.max(0, startedMs + PACE_MS - performance.now()));
    }
  };
  await Promise.all(arms.flatMap((arm) => Array.from({ length: WORKERS }, () => work(arm))));
  for (const { ms } of arms) ms.sort((a, b) => a - b);
  return arms;
}

function count(failures: Record<string, number>, error: unknown): void {
  const { code, message } = error as MurmurError;
  const name = code ?? message;
  failures[name] = (failures[name] ?? 0) + 1;
}

let isOver = false;
let writing: Promise<Written>;
let rounds = 0;

/** Writes new keys until `isOver`. */
async function write(level: string): Promise<Written> {
  const keys: string[] = [];
  const failures: Record<string, number> = {};
  let gapMs = 0;
  let lastMs = performance.now();
  const run = ++rounds;
  const work = async (worker: number) => {
    for (let index = 0; !isOver; index++) {
      const key = `${datacenter}-${run}-${worker}-${index}`;
      try {
        await bucket.put(key, `value of ${key}`, { consistency: level });
        keys.push(key);
        gapMs = Math.max(gapMs, performance.now() - lastMs);
        lastMs = performance.now();
      } catch (error) {
        count(failures, error);
      }
      await wait(10);
    }
  };
  await Promise.all([0, 1, 2, 3].map(work));
  return { keys, failures, gapMs };
}

/** The keys that do not have their value, or got no answer. */
async function read(keys: readonly string[], level: string): Promise<string[]> {
  const missing: string[] = [];
  const rest = [...keys];
  const work = async () => {
    for (let key = rest.pop(); key !== undefined; key = rest.pop()) {
      const { value } = await bucket.get(key, { consistency: level }).catch(() => ({ value: undefined }));
      if (value !== `value of ${key}`) missing.push(key);
    }
  };
  await Promise.all(Array.from({ length: 16 }, work));
  return missing;
}

async function answer(question: ClientQuestion): Promise<unknown> {
  if (question.kind === "measure") return measure(question);
  if (question.kind === "read") return read(question.keys, question.level);
  if (question.kind === "begin") {
    isOver = false;
    writing = write(question.level);
    return true;
  }
  isOver = true;
  return writing;
}

process.on("message", async (question: ClientQuestion) => process.send?.(await answer(question)));
process.on("disconnect", () => process.exit());
