/** The worker thread: runs seeds with the build in a given folder, and answers with the failure, if any. */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { parentPort, workerData } from "node:worker_threads";
import type { Walk } from "./mutant.js";

export interface Trial {
  readonly seed: number;
  /** Without a walk, the seed is one of the simulation of whole clusters. */
  readonly walk: Walk | undefined;
}

const folder: string = workerData;
const load = (file: string) => import(pathToFileURL(join(folder, "src", "sim", file)).href);

parentPort?.on("message", async (trial: Trial) => parentPort?.postMessage(await failureOf(trial)));

async function failureOf({ seed, walk }: Trial): Promise<string | undefined> {
  if (walk === "transactions") return (await load("transaction-walk.js")).walkTransactions(seed).fault;
  if (walk === "agreement") {
    const { walkAgreement } = await load("agreement-walk.js");
    return walkAgreement(seed, { nodes: 3 }) ?? walkAgreement(seed, { nodes: 5 });
  }
  const { drawScript } = await load("script/draw.js");
  return (await load("simulation.js")).simulate(drawScript(seed)).failure;
}
