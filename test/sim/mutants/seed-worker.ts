/** The worker thread: runs seeds with the build in a given folder, and responds with the failure, if any. */
import { join } from "node:path";
import { parentPort, workerData } from "node:worker_threads";
import { load } from "./load.js";
import type { Walk } from "./mutant.js";

export interface Trial {
  readonly seed: number;
  /** Without a walk, the seed is one of the simulation of whole clusters. */
  readonly walk: Walk | undefined;
}

/** The modules by their paths in a build. */
interface Modules {
  "test/sim/walks/transaction-walk.js": typeof import("../walks/transaction-walk.js");
  "test/sim/walks/agreement-walk.js": typeof import("../walks/agreement-walk.js");
  "src/sim/script/draw.js": typeof import("../../../src/sim/script/draw.js");
  "src/sim/simulation.js": typeof import("../../../src/sim/simulation.js");
}

const folder: string = workerData;
const moduleOf = <File extends keyof Modules>(file: File) => load<Modules[File]>(join(folder, file));

parentPort?.on("message", async (trial: Trial) => parentPort?.postMessage(await failureOf(trial)));

async function failureOf({ seed, walk }: Trial): Promise<string | undefined> {
  if (walk === "transactions")
    return (await moduleOf("test/sim/walks/transaction-walk.js")).walkTransactions(seed).fault;
  if (walk === "agreement") {
    const { walkAgreement } = await moduleOf("test/sim/walks/agreement-walk.js");
    return walkAgreement(seed, { nodes: 3 }) ?? walkAgreement(seed, { nodes: 5 });
  }
  const { drawScript } = await moduleOf("src/sim/script/draw.js");
  return (await moduleOf("src/sim/simulation.js")).simulate(drawScript(seed)).failure;
}
