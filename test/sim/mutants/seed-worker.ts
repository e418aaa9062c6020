/** The worker thread: runs seeds with the build in a given folder, and answers with the failure, if any. */
import { join } from "node:path";
import { parentPort, workerData } from "node:worker_threads";
import { load } from "./load.js";
import type { Walk } from "./mutant.js";

export interface Trial {
  readonly seed: number;
  /** Without a walk, the seed is one of the simulation of whole clusters. */
  readonly walk: Walk | undefined;
}

interface Modules {
  "transaction-walk.js": typeof import("../../../src/sim/transaction-walk.js");
  "agreement-walk.js": typeof import("../../../src/sim/agreement-walk.js");
  "script/draw.js": typeof import("../../../src/sim/script/draw.js");
  "simulation.js": typeof import("../../../src/sim/simulation.js");
}

const folder: string = workerData;
const moduleOf = <File extends keyof Modules>(file: File) => load<Modules[File]>(join(folder, "src", "sim", file));

parentPort?.on("message", async (trial: Trial) => parentPort?.postMessage(await failureOf(trial)));

async function failureOf({ seed, walk }: Trial): Promise<string | undefined> {
  if (walk === "transactions") return (await moduleOf("transaction-walk.js")).walkTransactions(seed).fault;
  if (walk === "agreement") {
    const { walkAgreement } = await moduleOf("agreement-walk.js");
    return walkAgreement(seed, { nodes: 3 }) ?? walkAgreement(seed, { nodes: 5 });
  }
  const { drawScript } = await moduleOf("script/draw.js");
  return (await moduleOf("simulation.js")).simulate(drawScript(seed)).failure;
}
