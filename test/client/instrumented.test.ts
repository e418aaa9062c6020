/** The client and the command in a program whose node:http is wrapped, with a real node in this process. */

import { execFile } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { writeTokens } from "../../src/testing/tokens.js";
import { temporaryFolder } from "../cli/harness.js";
import { startOneNode } from "../one-node.js";

const PROGRAM = join(import.meta.dirname, "instrumented-program.js");

test("conditions, types, tokens and traces are right under OpenTelemetry's HTTP instrumentation", async (context) => {
  const { file, tokens } = writeTokens(temporaryFolder(), { program: ["admin"] });
  const node = await startOneNode(`security: { tokensFile: ${JSON.stringify(file)} }`);
  context.after(() => node.stop());
  await promisify(execFile)(process.execPath, [PROGRAM, node.url, tokens.program as string]);
});
