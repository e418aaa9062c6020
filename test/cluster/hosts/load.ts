/**
 * A client on another host, for `hosts.long.ts`: it writes and reads new keys all the time, until it is asked for its
 * results. Then it can read all of them again through one node.
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { text } from "node:stream/consumers";
import { MurmurClient } from "../../../src/client/client.js";

export type Question =
  { readonly kind: "rounds" } | { readonly kind: "end" } | { readonly kind: "read"; readonly node: string };

const [ca = "", token = "", ...nodes] = process.argv.slice(2);
const options = { ca: readFileSync(ca, "utf8"), token: readFileSync(token, "utf8").trim() };
const client = new MurmurClient({ ...options, nodes });
const bucket = client.bucket("load");
const written: string[] = [];
const faults: string[] = [];
let isOver = false;

async function write(writer: number): Promise<void> {
  for (let round = 0; !isOver; round++) {
    const key = `${writer}-${round}`;
    try {
      await bucket.put(key, `value of ${key}`);
      written.push(key);
      const { value } = await bucket.get(key);
      if (value !== `value of ${key}`) faults.push(`${key} is ${value}`);
    } catch (error) {
      faults.push(`${key}: ${error}`);
    }
  }
}

/** Reads all keys at ONE through a node that is alone: it must have the right value, or say that it cannot answer. */
async function readAt(node: string): Promise<{ right: number; unanswered: number; wrong: string[] }> {
  const agent = new Agent({ ca: options.ca, keepAlive: true, maxSockets: 16 });
  const headers = { authorization: `Bearer ${options.token}` };
  const result = { right: 0, unanswered: 0, wrong: [] as string[] };
  const read = async (key: string) => {
    const sent = request(`${node}/v1/buckets/load/keys/${key}?r=ONE&timeout=500ms`, { agent, headers }).end();
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    const body = await text(response);
    const status = response.statusCode ?? 0;
    if (status >= 500) result.unanswered++;
    else if (status === 200 && body === `value of ${key}`) result.right++;
    else result.wrong.push(`${key} is ${status} ${body}`);
  };
  await Promise.all(written.map(read));
  agent.destroy();
  return result;
}

const writers = Promise.all([0, 1, 2, 3].map(write));

process.on("message", async (question: Question) => {
  if (question.kind === "end") {
    isOver = true;
    await writers;
  }
  process.send?.(question.kind === "read" ? await readAt(question.node) : { rounds: written.length, faults });
});
