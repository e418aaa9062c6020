/** For tests of printed commands: a real shell splits them into words, so that their quoting is tested too. */
import { execFileSync } from "node:child_process";

/** The arguments of each call of `program` in a script. The program itself does not run. */
export function callsIn(script: string, program: string, env: Readonly<Record<string, string>> = {}): string[][] {
  const noting = `${program}() { printf '%s\\0' "$@"; echo; }`;
  const output = execFileSync("sh", ["-ec", `${noting}\n${script}`], {
    encoding: "utf8",
    env: { ...process.env, ...env },
  });
  return output
    .split("\0\n")
    .slice(0, -1)
    .map((call) => call.split("\0"));
}
