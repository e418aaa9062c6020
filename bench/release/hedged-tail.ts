/** The hedged tail of each build beside a stalled replica, as its own `murmur bench --fault stall` measures it. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { closingAfter, temporaryFolder } from "../shared/closing.js";
import { killAtEnd } from "../shared/leftovers.js";
import type { Table } from "../shared/report.js";
import { spreadOf } from "../shared/spread.js";
import { type Build, inOrderOf } from "./builds.js";

export interface TailPlan {
  readonly nodes: number;
  readonly runs: number;
  readonly flags: readonly string[];
}

/** A percentile is missing if too few reads lie above it. */
type Percentiles = Readonly<Record<string, number | undefined>>;

/** The part of the command's JSON that is used here. */
interface Tail {
  readonly sides: readonly [
    { readonly readsMs: Percentiles; readonly ownHedges: { readonly extraReadsPercent?: number } },
  ];
  readonly floorMs: Percentiles;
}

const MEASURES: Readonly<Record<string, (tail: Tail) => number | undefined>> = {
  "p50 ms": ({ sides }) => sides[0].readsMs.p50,
  "p99 ms": ({ sides }) => sides[0].readsMs.p99,
  "p99.9 ms": ({ sides }) => sides[0].readsMs["p99.9"],
  "p99.9 of the floor's": ({ sides, floorMs }) => Number(sides[0].readsMs["p99.9"]) / Number(floorMs["p99.9"]),
  "extra reads %": ({ sides }) => sides[0].ownHedges.extraReadsPercent,
};

export async function hedgedTails(
  builds: readonly Build[],
  plan: TailPlan,
  say: (text: string) => void,
): Promise<Table> {
  const arms = builds.map((build) => ({ build, tails: [] as Tail[] }));
  for (let run = 0; run < plan.runs; run++) {
    say(`the hedged tail, run ${run + 1} of ${plan.runs}`);
    for (const { build, tails } of inOrderOf(run, arms)) tails.push(await tailOf(build, plan));
  }
  const rows = arms.map(({ build, tails }) => {
    const cells = Object.entries(MEASURES).map(([name, figureOf]) => {
      const values = tails.map((tail) => figureOf(tail) ?? 0);
      return [name, values.every((value) => value > 0) ? spreadOf(values) : undefined];
    });
    return { build: build.name, ...Object.fromEntries(cells) };
  });
  const columns = [{ name: "build", isLabel: true }, ...Object.keys(MEASURES).map((name) => ({ name }))];
  return { title: `Hedged reads on ${plan.nodes} nodes, one of which stalls`, columns, rows };
}

function tailOf({ name, folder }: Build, { nodes, flags }: TailPlan): Promise<Tail> {
  return closingAfter(async (keep) => {
    const file = join(keep(temporaryFolder()).path, "cluster.yaml");
    // The command takes only the settings of this file, and finds free ports for its own cluster.
    const nodeOf = (_: unknown, index: number) => ({
      id: `n${index + 1}`,
      host: "127.0.0.1",
      http: 8101 + index,
      peer: 9101 + index,
    });
    writeFileSync(file, JSON.stringify({ cluster: "release", nodes: Array.from({ length: nodes }, nodeOf) }));
    const words = ["bench", "--fault", "stall", "--json", "--config", file, ...flags];
    const command = killAtEnd(spawn(process.execPath, [join(folder, "dist/src/cli/main.js"), ...words]));
    const ended = once(command, "close");
    keep({
      close: async () => {
        command.kill("SIGINT");
        await ended;
      },
    });
    const [output, errors] = await Promise.all([text(command.stdout), text(command.stderr), ended]);
    if (command.exitCode !== 0) throw new Error(`murmur bench of ${name} has failed:\n${errors}${output}`);
    return JSON.parse(output) as Tail;
  });
}
