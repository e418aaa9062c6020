/**
 * What DynamoDB's API adds to a request: GetItem and PutItem beside a get and a put of the same JSON in an agreed
 * bucket of the same cluster, and beside dynalite. The three take turns, and each ratio is taken within a round.
 */
import { join } from "node:path";
import { freePorts } from "../../src/testing/processes.js";
import { fetchedPackage } from "../other-stores/fetched.js";
import { NODES } from "../other-stores/store.js";
import { beginTurn } from "../profile/profile.js";
import { ChosenStores, ROUND_SECONDS_MIN, ROUNDS } from "../shared/choice.js";
import { closingAfter, type Keep, temporaryFolder } from "../shared/closing.js";
import { benchCluster, pidsOf, portsOf } from "../shared/cluster.js";
import { allRequests, closedLoop, type Load, withConnections } from "../shared/http-load.js";
import { ProgramFolder } from "../shared/programs.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";
import { BUCKET, CREATE_TABLE, OF_DYNAMODB, OF_MURMUR, type Requests } from "./requests.js";

interface Server {
  readonly name: string;
  readonly port: number;
  readonly pids: readonly (number | undefined)[];
  readonly requests: Requests;
}

interface Arm {
  readonly server: Server;
  readonly operation: keyof Requests;
  readonly loads: Load[];
  readonly micros: number[];
}

const DYNALITE_VERSION = "4.0.0";
const CONNECTIONS = 16;
const FILL_ATTEMPTS_MAX = 5;
const NATIVE = "MurmurDB, own HTTP API";

export async function run({ quick, tiny, onProgress: say = () => {} }: BenchOptions): Promise<Result> {
  const rounds = quick ? 1 : ROUNDS;
  const turnMs = tiny ? 50 : quick ? 2000 : ROUND_SECONDS_MIN * 1000;
  const keys = Array.from({ length: tiny ? CONNECTIONS : 2000 }, (_, index) => `item-${index}`);
  const nodes = tiny ? 1 : NODES;
  return closingAfter(async (keep) => {
    const others = new ChosenStores(["dynalite"], tiny ? [] : ["dynalite"]);
    const dynalite = await others.start("dynalite", () => startDynalite(keep, say));
    const cluster = await benchCluster(keep, { nodes, buckets: { [BUCKET]: { type: "row", writes: "agreed" } } });
    const murmur = { port: portsOf(cluster)[0] as number, pids: pidsOf(cluster) };
    const servers: Server[] = [
      { name: "MurmurDB, DynamoDB's API", ...murmur, requests: OF_DYNAMODB },
      { name: NATIVE, ...murmur, requests: OF_MURMUR },
      ...(dynalite === undefined ? [] : [dynalite]),
    ];
    const armsOf = (): Arm[] =>
      (["GetItem", "PutItem"] as const).flatMap((operation) =>
        servers.map((server) => ({ server, operation, loads: [], micros: [] })),
      );
    say("filling, and warming up");
    for (const server of servers) await fill(server, keys);
    for (const arm of tiny ? [] : armsOf()) await measure(arm, keys, turnMs);
    const arms = armsOf();
    for (let round = 1; round <= rounds; round++) {
      say(`round ${round} of ${rounds}`);
      for (const arm of round % 2 === 0 ? arms.toReversed() : arms) await measure(arm, keys, turnMs);
    }
    return resultOf(arms, [
      `${keys.length} items, ${CONNECTIONS} connections; ${rounds} alternating rounds; median (least - most). µs: CPU time of all servers for a request.`,
      `MurmurDB: ${nodes} nodes at QUORUM, with fsync. All requests go to one node. Its own API uses an agreed row bucket without indexes.`,
      ...(dynalite === undefined ? others.notes : [`dynalite ${DYNALITE_VERSION}: one process, in memory.`]),
    ]);
  });
}

async function startDynalite(keep: Keep, say: (text: string) => void): Promise<Server> {
  const main = join(await fetchedPackage("dynalite", DYNALITE_VERSION, say), "node_modules/dynalite/cli.js");
  const [port] = (await freePorts(1)) as [number];
  const flags = ["--host", "127.0.0.1", "--port", String(port), "--createTableMs", "0"];
  const program = keep(new ProgramFolder(temporaryFolder().path)).run(process.execPath, [main, ...flags]);
  await program.says(/listening/i);
  return { name: "dynalite", port, pids: [program.pid], requests: OF_DYNAMODB };
}

/** Tries several times, because a new table may not be active yet, and a cold node may shed load. */
async function fill({ name, port, requests }: Server, keys: readonly string[]): Promise<void> {
  const send = (list: readonly string[]) => withConnections(port, CONNECTIONS, (open) => allRequests(open, list));
  for (let attempt = 1; attempt <= FILL_ATTEMPTS_MAX; attempt++) {
    if (requests === OF_DYNAMODB) await send([CREATE_TABLE]);
    if ((await send(keys.map(requests.PutItem))).failures === 0) return;
  }
  throw new Error(`${name} has not stored all items`);
}

async function measure(
  { server, operation, loads, micros }: Arm,
  keys: readonly string[],
  turnMs: number,
): Promise<void> {
  let sent = 0;
  const next = () => server.requests[operation](keys[sent++ % keys.length] as string);
  const endTurn = beginTurn(`${operation}, ${server.name}`, server.pids);
  const load = await withConnections(server.port, CONNECTIONS, (open) => closedLoop(open, next, turnMs));
  loads.push(load);
  micros.push((endTurn(load.answers) ?? 0) / load.answers);
}

function resultOf(arms: readonly Arm[], notes: readonly string[]): Result {
  // The CPU time is unknown without /proc, and in a turn that is shorter than a tick.
  const hasCpu = arms.every(({ micros }) => micros.every((each) => each > 0));
  const rowOf = (arm: Arm): Row => {
    const native = arms.find(({ server, operation }) => server.name === NATIVE && operation === arm.operation) as Arm;
    return {
      request: arm.operation,
      server: arm.server.name,
      "requests/s": spreadOf(arm.loads.map(({ perSecond }) => perSecond)),
      µs: hasCpu ? spreadOf(arm.micros) : undefined,
      "of own API's CPU": hasCpu && arm !== native ? ratioSpread(arm.micros, native.micros) : undefined,
      failed: String(arm.loads.reduce((sum, { failures }) => sum + failures, 0)),
    };
  };
  return {
    name: "dynamodb",
    command: "npm run bench -- dynamodb",
    title: "GetItem and PutItem through DynamoDB's API",
    columns: [
      ...["request", "server"].map((name) => ({ name, isLabel: true })),
      ...["requests/s", "µs", "of own API's CPU", "failed"].map((name) => ({ name })),
    ],
    rows: arms.map(rowOf),
    reference: "dynalite",
    notes,
  };
}
