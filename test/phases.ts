/** Times the phases of a run of tests, and notes them for the summary of .ci/run. .ci/phases describes the lines. */
import { appendFileSync } from "node:fs";

const file = process.env.MURMUR_PHASES;
// Some tests start a run of their own, whose phases are not part of the summary.
delete process.env.MURMUR_PHASES;

/** Notes that a phase begins. The function that it returns ends the phase, and prints its time. */
export function beginPhase(name: string): (outcome: "passed" | "failed") => void {
  const startedMs = performance.now();
  note("began", name);
  return (outcome) => {
    note(outcome, name);
    process.stderr.write(`phase: ${name} took ${Math.round((performance.now() - startedMs) / 1000)} s\n`);
  };
}

function note(event: string, name: string): void {
  try {
    if (file) appendFileSync(file, `${event}\t${Math.floor(Date.now() / 1000)}\t${name}\n`);
  } catch {
    // A time that cannot be noted must not fail the tests.
  }
}
