/**
 * Runs histories of the real client against simulated nodes.
 *
 *     npm run histories -- --from 1 --count 1000    lists the seeds that fail
 *     npm run histories -- --seed 17                shrinks one, and prints its trace
 */
import { parseArgs } from "node:util";
import { drawScript } from "./script.js";
import { shrunkReport } from "./shrink.js";
import { simulate } from "./simulate.js";

const say = (line: string) => process.stdout.write(`${line}\n`);
const text = { type: "string" } as const;
const { values } = parseArgs({ options: { from: text, count: text, seed: text } });

if (values.seed !== undefined) say(await shrunkReport(drawScript(Number(values.seed))));
else await runSeeds(Number(values.from ?? 1), Number(values.count ?? 1000));

async function runSeeds(from: number, count: number): Promise<void> {
  let failures = 0;
  for (let seed = from; seed < from + count; seed++) {
    const { violations } = await simulate(drawScript(seed));
    if (violations.length === 0) continue;
    failures++;
    say(`seed ${seed}: ${violations[0]}`);
  }
  const { user, system } = process.cpuUsage();
  const perSecond = Math.round(count / ((user + system) / 1e6));
  say(`${failures} of ${count} histories have failed; ${perSecond} histories per second of CPU time`);
  process.exitCode = failures > 0 ? 1 : 0;
}
