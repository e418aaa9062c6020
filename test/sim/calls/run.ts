/**
 * Runs histories of the real client against simulated nodes.
 *
 *     npm run histories -- --from 1 --count 1000    lists the seeds that fail
 *     npm run histories -- --seed 17                shrinks one, and prints its trace
 *     npm run histories -- --mutant NAME            records the first history that fails with this defect
 */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { KEEP_LINKS, withBuild } from "../mutants/build.js";
import { CALL_MUTANTS } from "../mutants/call-mutants.js";
import { recordFound } from "./found.js";
import { drawScript } from "./script.js";
import { reportOf, shrunk } from "./shrink.js";
import { simulate } from "./simulate.js";

const say = (line: string) => process.stdout.write(`${line}\n`);
const { values } = parseArgs({
  options: {
    from: { type: "string", default: "1" },
    count: { type: "string", default: "1000" },
    seed: { type: "string" },
    mutant: { type: "string" },
    record: { type: "string" },
  },
});

if (values.seed !== undefined) say(await reportOf(await shrunk(drawScript(Number(values.seed)))));
else if (values.mutant !== undefined) await huntMutant(values.mutant);
else await runSeeds(Number(values.from), Number(values.count));

async function runSeeds(from: number, count: number): Promise<void> {
  let [runs, failures] = [0, 0];
  for (let seed = from; seed < from + count; seed++) {
    runs++;
    const { violations } = await simulate(drawScript(seed));
    if (violations.length === 0) continue;
    failures++;
    say(`seed ${seed}: ${violations[0]}`);
    if (values.record === undefined) continue;
    recordFound(values.record, await shrunk(drawScript(seed)));
    break;
  }
  const { user, system } = process.cpuUsage();
  const perSecond = Math.round(runs / ((user + system) / 1e6));
  say(`${failures} of ${runs} histories have failed; ${perSecond} histories per second of CPU time`);
  process.exitCode = failures > 0 ? 1 : 0;
}

async function huntMutant(name: string): Promise<void> {
  const mutant = CALL_MUTANTS.find((each) => each.name === name);
  if (mutant === undefined) throw new Error(`there are only ${CALL_MUTANTS.map((each) => each.name).join(", ")}`);
  await withBuild(mutant, async (folder) => {
    const argv = [
      join(folder, "test/sim/calls/run.js"),
      "--record",
      name,
      "--from",
      values.from,
      "--count",
      values.count,
    ];
    spawnSync(process.execPath, [...KEEP_LINKS, ...argv], { stdio: "inherit" });
  });
}
