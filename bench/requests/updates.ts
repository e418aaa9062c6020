/**
 * What an update costs: a change that depends on the stored state, so that one replica makes it before the others merge
 * the result. Increments and additions to small sets take turns with puts, and are divided by those of the same round.
 */
import { beginTurn } from "../profile/profile.js";
import { closedLoop, withConnections } from "../shared/closed-loop.js";
import { closingAfter } from "../shared/closing.js";
import { benchCluster, pidsOf, portsOf } from "../shared/cluster.js";
import type { BenchOptions, Result } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";

interface Kind {
  readonly name: string;
  readonly method: "PUT" | "POST";
  readonly bucket: string;
  body(serial: number): string;
}

const KEYS = 3000;
const CONNECTIONS_PER_NODE = 21;
const ELEMENTS = 7;
const PUT = "put";
const KINDS: readonly Kind[] = [
  { name: PUT, method: "PUT", bucket: "values", body: () => JSON.stringify("v".repeat(100)) },
  { name: "increment", method: "POST", bucket: "counters", body: () => '{"add":1}' },
  { name: "addition to a set", method: "POST", bucket: "sets", body: (serial) => `{"add":["e${serial % ELEMENTS}"]}` },
];

export async function run({ quick, tiny, onProgress: say = () => {} }: BenchOptions): Promise<Result> {
  const [warmUps, rounds, roundMs] = tiny ? [0, 1, 50] : quick ? [1, 2, 300] : [6, 7, 1500];
  const arms = KINDS.map((kind) => ({ kind, serial: 0, rates: [] as number[], micros: [] as number[] }));
  let failures = 0;
  await closingAfter(async (keep) => {
    const cluster = await benchCluster(keep, { buckets: { counters: { type: "counter" }, sets: { type: "set" } } });
    const load = (arm: (typeof arms)[number]) =>
      Promise.all(
        portsOf(cluster).map((port) =>
          withConnections(port, CONNECTIONS_PER_NODE, (connections) =>
            closedLoop(connections, () => requestOf(arm.kind, arm.serial++), roundMs),
          ),
        ),
      );
    say("warming up");
    for (let round = 0; round < warmUps; round++) for (const arm of arms) await load(arm);
    for (let round = 1; round <= rounds; round++) {
      say(`round ${round} of ${rounds}`);
      for (const arm of round % 2 === 0 ? [...arms].reverse() : arms) {
        const endTurn = beginTurn(`requests (${arm.kind.name})`, pidsOf(cluster));
        const loads = await load(arm);
        const sum = (of: "answers" | "failures" | "perSecond") => loads.reduce((total, each) => total + each[of], 0);
        arm.micros.push((endTurn(sum("answers")) ?? 0) / sum("answers"));
        arm.rates.push(sum("perSecond"));
        failures += sum("failures");
      }
    }
  });
  const putMicros = arms[0]?.micros ?? [];
  return {
    name: "updates",
    command: "npm run bench -- updates",
    title: "Updates of counters and sets, beside puts",
    columns: [
      { name: "request", isLabel: true },
      { name: "per second", digits: 0 },
      { name: "µs of CPU", digits: 0 },
      { name: "of a put's CPU", digits: 2 },
    ],
    rows: arms.map(({ kind, rates, micros }) => ({
      request: kind.name,
      "per second": spreadOf(rates),
      "µs of CPU": spreadOf(micros).median,
      "of a put's CPU": putMicros.includes(0) ? undefined : ratioSpread(micros, putMicros),
    })),
    reference: PUT,
    hasFailed: failures > 0,
    notes: [
      `Three nodes, three replicas, QUORUM, synced. Each node has ${CONNECTIONS_PER_NODE} requests in flight, over HTTP.`,
      `${KEYS} keys; a set has up to ${ELEMENTS} elements. ${rounds} alternating rounds of ${roundMs} ms. CPU: of all nodes.`,
      ...(failures === 0 ? [] : [`${failures} requests were answered with an error; they are not counted.`]),
    ],
  };
}

function requestOf({ method, bucket, body }: Kind, serial: number): string {
  const text = body(serial);
  const lines = [
    `${method} /v1/buckets/${bucket}/keys/k${serial % KEYS}?timeout=30s HTTP/1.1`,
    "Host: 127.0.0.1",
    "Content-Type: application/json",
    `Content-Length: ${text.length}`,
  ];
  return `${lines.join("\r\n")}\r\n\r\n${text}`;
}
