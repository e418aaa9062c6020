/**
 * The process of a load generator. It runs the plans that it receives, one at a time, and ends together with its
 * parent.
 */
import { Generator } from "./generator.js";
import type { LoadPlan } from "./plan.js";
import type { LoadMessage, LoadOrder } from "./process.js";

const PROGRESS_EVERY_MS = 250;

let running: Generator | undefined;

async function measure(plan: LoadPlan): Promise<void> {
  const generator = new Generator(plan);
  running = generator;
  const sendProgress = () => send({ kind: "progress", progress: generator.progress });
  let timer: NodeJS.Timeout | undefined;
  const reports = await generator.run(() => {
    sendProgress();
    timer = setInterval(sendProgress, PROGRESS_EVERY_MS);
  });
  clearInterval(timer);
  send({ kind: "reports", reports });
}

function send(message: LoadMessage): void {
  if (process.connected) process.send?.(message);
}

process.on("message", (order: LoadOrder) => {
  if (order.kind === "stop") running?.stop();
  else measure(order.plan).catch((error: Error) => send({ kind: "failed", message: error.message }));
});
process.once("disconnect", () => process.exit());
// Ctrl-C sends a signal to all processes of the group, but the parent decides when to stop, so that the report still
// comes.
for (const signal of ["SIGINT", "SIGHUP"] as const) process.on(signal, () => {});
