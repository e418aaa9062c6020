/**
 * The question before a command that cannot be taken back.
 */

import { createInterface } from "node:readline";
import { CommandFailure, EXIT, usage } from "./exit.js";
import { invocation } from "./invocation.js";

/** Asks the question, and ends the command unless the user says yes. */
export async function confirm(question: string, verb = "deleted"): Promise<void> {
  const { stdin, stderr } = invocation();
  stderr.write(`${question} [y/N] `);
  const lines = createInterface({ input: stdin });
  const { value: answer } = (await lines[Symbol.asyncIterator]().next()) as { value: string | undefined };
  lines.close();
  if (!stdin.isTTY || answer === undefined) stderr.write("\n");
  if (answer === undefined) throw usage(`nothing was ${verb}, because no answer came; in a script, give --yes`);
  if (!/^y(es)?$/i.test(answer.trim())) throw new CommandFailure(EXIT.failure, `nothing was ${verb}`);
}
