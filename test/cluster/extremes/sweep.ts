/** Sends the extremes of all parameters, headers and fields to three nodes, none of which may fail. */
import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { freePorts } from "../../../src/testing/processes.js";
import { happens, pick, SeededRandom, shuffled } from "../../../src/util/seeded-random.js";
import { eventually } from "../../eventually.js";
import { SEED } from "../../seed.js";
import { clusterFile, Nodes } from "./cluster.js";
import { bucketsOf, type Input, inputsOf, isHuge, type Operation, operations, requestOf } from "./requests.js";
import { NO_ANSWER, Sender } from "./sender.js";

/** Frames are cheaper. The rest goes over HTTP. */
const FRAMES_SHARE = 0.95;
/** How often a request has a second extreme, one that was accepted before. */
const PAIRS_SHARE = 0.3;
/** How often a value goes to a bucket that has accepted its parameter before. Many are for one kind of bucket only. */
const FITTING_SHARE = 0.7;
const AT_ONCE = 16;
/** The extremes are dealt out to so many files, so that each file stays far below its time limit. */
const SHARDS = 3;
/** These statuses ask a client to try again. Nodes shed load for a moment after heavy requests, on a busy machine. */
const TRY_AGAIN = [503, 504];

/** Undefined: the request could not be sent. */
type Status = number | undefined;

export async function withNodes(context: TestContext, use: (sender: Sender) => Promise<void>): Promise<void> {
  const ports = await freePorts(6);
  const nodes = new Nodes(clusterFile(ports));
  await nodes.start();
  await Promise.all([...nodes.running.values()].map((node) => new Promise<void>((resolve) => node.onReady(resolve))));
  const sender = new Sender(ports[0] as number);
  context.after(() => {
    sender.close();
    return nodes.close();
  });
  await use(sender);
  for (const { httpUrl } of nodes.running.values()) {
    const answer = await fetch(`${httpUrl}/v1/buckets/b/keys/after?w=ALL&timeout=30s`, { method: "PUT", body: "all" });
    assert.equal(answer.status, 204, await answer.text());
  }
}

/** Whether the request got past the checks. */
function isTaken(status: Status): boolean {
  return status !== undefined && (status < 400 || status === 404);
}

/** Shards count from 1. */
export async function sweep(context: TestContext, sender: Sender, shard: number): Promise<void> {
  const random = new SeededRandom(SEED);
  const underWay = new Set<string>();
  const faults: string[] = [];
  let sent = 0;
  let accepted = 0;
  // An assertion of a node is an uncaught exception here. This names the requests that may have caused it.
  const tell = () => context.diagnostic(`seed ${SEED}; under way:\n${[...underWay].join("\n")}`);
  process.on("uncaughtExceptionMonitor", tell);
  context.after(() => process.off("uncaughtExceptionMonitor", tell));

  const send: Send = async (operation, bucket, inputs) => {
    const values = inputs.map(({ name, text }) => `${JSON.stringify(name)}=${JSON.stringify(text.slice(0, 60))}`);
    const label = `${operation.method} ${operation.path} in ${bucket}: ${values.join(" ")}`;
    underWay.add(label);
    const status = await sender.send(requestOf(operation, bucket, inputs), happens(random, FRAMES_SHARE));
    underWay.delete(label);
    if (status === 500 || status === NO_ANSWER) faults.push(`${label}: ${status}`);
    sent = sent + 1;
    accepted = accepted + Number(isTaken(status));
    return status;
  };

  for (const operation of operations()) await sweepOne(operation, shard, random, send);
  assert.deepEqual(faults, [], `seed ${SEED}`);
  assert.ok(accepted > sent / 5, `only ${accepted} of ${sent} requests got past the checks`);
  context.diagnostic(`${sent} requests, ${accepted} got past the checks`);
}

type Send = (operation: Operation, bucket: string, inputs: readonly Input[]) => Promise<Status>;

async function sweepOne(operation: Operation, shard: number, random: SeededRandom, send: Send): Promise<void> {
  const all = bucketsOf(operation);
  // A route without buckets is swept whatever it answers, so it needs no second try.
  const isFinal = (status: Status) => all.length === 1 || !TRY_AGAIN.includes(status ?? 0);
  const usual = await Promise.all(all.map((bucket) => eventually(() => send(operation, bucket, []), isFinal)));
  const buckets = all.filter((_, index) => isTaken(usual[index]) || all.length === 1);
  assert.ok(buckets.length > 0, `${operation.method} ${operation.path} took no ordinary request: ${usual}`);
  const inputs = new Map(buckets.map((bucket) => [bucket, inputsOf(operation, bucket)]));
  const [first = []] = inputs.values();
  // These differ from their twins only in the path or in the answer.
  const isTwin = operation.method === "HEAD" || operation.path.includes("64/");
  const cases = first.flatMap((input, index) => (isTwin && input.in !== "path" ? [] : index));
  const left = shuffled(random, cases).filter((index) => index % SHARDS === shard - 1);
  const taken: { readonly bucket: string; readonly input: Input }[] = [];
  const fitting = new Map<string, string[]>();
  const work = async () => {
    for (let index = left.pop(); index !== undefined; index = left.pop()) {
      const { name } = first[index] as Input;
      const known = fitting.get(name) ?? [];
      const bucket = pick(random, known.length > 0 && happens(random, FITTING_SHARE) ? known : buckets);
      const input = inputs.get(bucket)?.[index] as Input;
      if (!isTaken(await send(operation, bucket, [input])) || isHuge(input)) continue;
      fitting.set(name, [...new Set(fitting.get(name)).add(bucket)]);
      const other = happens(random, PAIRS_SHARE) && taken.findLast((each) => each.bucket === bucket);
      if (other) await send(operation, bucket, [other.input, input]);
      taken.push({ bucket, input });
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));
}
