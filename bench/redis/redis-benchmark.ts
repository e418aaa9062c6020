/**
 * What Redis' clients get: Redis' own benchmark against one node of a cluster, and against Redis with two replicas.
 *
 * The two take turns, with single commands and with pipelines. Each figure is divided by others of the same round.
 */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { startRedis } from "../other-stores/redis.js";
import { Missing, NODES } from "../other-stores/store.js";
import { beginTurn } from "../profile/profile.js";
import { closingAfter } from "../shared/closing.js";
import { benchCluster, pidsOf } from "../shared/cluster.js";
import { killAtEnd } from "../shared/leftovers.js";
import { versionOf } from "../shared/programs.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";

interface Server {
  readonly name: string;
  readonly port: string;
  readonly pids: readonly (number | undefined)[];
  /** The number of commands of a turn. */
  readonly commands: number;
}

interface Arm {
  readonly server: Server;
  readonly command: (typeof COMMANDS)[number];
  readonly pipeline: number;
  readonly rates: number[];
  readonly micros: number[];
}

const COMMANDS = ["SET", "GET", "INCR"] as const;
const PIPELINES = [1, 16];
const KEYS = 100_000;
export const CONNECTIONS = 50;
const MURMUR = "MurmurDB";
const REDIS = "Redis";

export async function run({ quick, tiny, onProgress: say = () => {} }: BenchOptions): Promise<Result> {
  if (versionOf("redis-benchmark", "--version", /(\d\S+)/) === undefined)
    throw new Missing("redis-benchmark is not installed (Debian: redis-tools)");
  const rounds = tiny ? 1 : quick ? 2 : 5;
  const commands = tiny ? 800 : quick ? 3200 : 9600;
  return closingAfter(async (keep) => {
    const cluster = await benchCluster(keep, { nodes: NODES, buckets: { redis: { type: "redis" } } });
    const servers: Server[] = [
      { name: MURMUR, port: portOf(cluster.node("n1").redisUrl), pids: pidsOf(cluster), commands },
    ];
    const notes = [`${MURMUR}: ${NODES} nodes at QUORUM, with fsync. All commands go to one node.`];
    try {
      const { about, pids, access } = await startRedis(keep, "always");
      servers.push({ name: REDIS, port: portOf(access.addresses[0]), pids, commands: 5 * commands });
      notes.push(about);
    } catch (error) {
      if (!(error instanceof Missing)) throw error;
      notes.push(`Without Redis: ${error.message}`);
    }
    const armsOf = () =>
      PIPELINES.flatMap((pipeline) =>
        COMMANDS.flatMap((command) =>
          servers.map((server): Arm => ({ server, command, pipeline, rates: [], micros: [] })),
        ),
      );
    say("warming up");
    for (const arm of tiny ? [] : armsOf()) await send(arm);
    const arms = armsOf();
    for (let round = 1; round <= rounds; round++) {
      say(`round ${round} of ${rounds}`);
      for (const arm of round % 2 === 0 ? arms.toReversed() : arms) await measure(arm);
    }
    return resultOf(arms, [
      `redis-benchmark -r ${KEYS} -c ${CONNECTIONS}; ${rounds} alternating rounds; median (least - most). µs: CPU time of all servers for a command.`,
      ...notes,
    ]);
  });
}

function portOf(url = ""): string {
  return new URL(url).port;
}

async function measure(arm: Arm): Promise<void> {
  const { server, command, pipeline } = arm;
  const endTurn = beginTurn(pipeline === 1 ? command : `${command} in pipelines of ${pipeline}`, server.pids);
  arm.rates.push(await send(arm));
  arm.micros.push((endTurn(server.commands) ?? Number.NaN) / server.commands);
}

/** Returns the commands per second. redis-benchmark exits with 1 at the first error that it is answered. */
async function send({ server, command, pipeline }: Arm): Promise<number> {
  const flags = { p: server.port, t: command, r: KEYS, c: CONNECTIONS, n: server.commands, P: pipeline };
  const argv = Object.entries(flags).flatMap(([flag, value]) => [`-${flag}`, String(value)]);
  const running = promisify(execFile)("redis-benchmark", [...argv, "--csv"]);
  killAtEnd(running.child);
  const { stdout } = await running;
  const rate = new RegExp(`^"${command}","([\\d.]+)"`, "m").exec(stdout)?.[1];
  if (rate === undefined) throw new Error(`redis-benchmark has printed no figure for ${command}:\n${stdout}`);
  return Number(rate);
}

function resultOf(arms: readonly Arm[], notes: readonly string[]): Result {
  const rowOf = ({ server, command, pipeline, rates, micros }: Arm): Row => {
    const ratioTo = (name: string, length: number) => {
      const other = arms.find((arm) => arm.server.name === name && arm.command === command && arm.pipeline === length);
      return other === undefined || other.rates === rates ? undefined : ratioSpread(rates, other.rates);
    };
    const { median } = spreadOf(micros);
    return {
      command,
      pipeline: String(pipeline),
      server: server.name,
      "commands/s": spreadOf(rates),
      "of single commands": ratioTo(server.name, 1),
      "of Redis": ratioTo(REDIS, pipeline),
      µs: Number.isNaN(median) ? undefined : median,
    };
  };
  return {
    name: "redis",
    command: "npm run bench -- redis",
    title: "Commands a second through Redis' protocol",
    columns: [
      ...["command", "pipeline", "server"].map((name) => ({ name, isLabel: true })),
      ...["commands/s", "of single commands", "of Redis", "µs"].map((name) => ({ name })),
    ],
    rows: arms.map(rowOf),
    reference: REDIS,
    notes,
  };
}
