/**
 * `murmur bench`: measures the latency of the user's cluster, or of one like it with a slow replica. Requests are due
 * at a steady rate, like those of many independent clients, and do not wait for earlier responses. Latency counts from
 * the moment when a request was due, so a slow cluster cannot hide it (no coordinated omission).
 */

import { accessSync, constants, statSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { EXIT, type ExitCode, failure, onStopSignals, usage } from "../exit.js";
import { commandLine, ProgressLine, print, printJson, say, shown, type WordedOptions } from "../output/terminal.js";
import { resultJson } from "./json.js";
import { type Measurement, measure } from "./measure.js";
import { resultHtml, resultSvg } from "./page.js";
import { type BenchOptions, type Settings, settingsOf } from "./settings.js";
import { resultText } from "./text.js";
import { judged } from "./verdict.js";

/** Runs the benchmark. `given` has the options as the user has written them, for the HTML page. */
export async function bench(options: BenchOptions, given: WordedOptions): Promise<ExitCode> {
  const settings = settingsOf(options);
  const { html, svg, node } = options;
  if (html !== undefined) checkWritable("--html", html);
  if (svg !== undefined) checkWritable("--svg", svg);
  const result = judged(await measureWithProgress(settings, options));
  if (options.json) printJson(resultJson(result));
  else print(resultText(result));
  // The page goes to other people, and an address as it was written may have a password.
  const command = commandLine("bench", [], { ...given, node: node && result.setup.urls[0] });
  if (html !== undefined) save("--html", html, resultHtml(result, command));
  if (svg !== undefined) save("--svg", svg, resultSvg(result));
  return result.hasFailed ? EXIT.failure : EXIT.ok;
}

async function measureWithProgress(settings: Settings, options: BenchOptions): Promise<Measurement> {
  const stopping = new AbortController();
  using _signals = onStopSignals(() => stopping.abort());
  let current: { share: number | undefined; text: string } = { share: undefined, text: "starting" };
  using line = new ProgressLine(() => current);
  return await measure(settings, options, {
    signal: stopping.signal,
    onStep: (text) => line.interject(text),
    onProgress: (share, text) => {
      current = { share, text };
    },
  });
}

/** Refuses a file before the run, not minutes later. */
function checkWritable(option: string, path: string): void {
  try {
    const found = statSync(path, { throwIfNoEntry: false });
    if (path === "" || found?.isDirectory()) throw new Error("it is a folder");
    accessSync(found === undefined ? dirname(path) : path, constants.W_OK);
  } catch (error) {
    throw usage(
      `${option}: cannot write ${shown(path)} (${(error as Error).message}); name a file in a folder that exists`,
    );
  }
}

function save(option: string, path: string, text: string): void {
  try {
    writeFileSync(path, text);
  } catch (error) {
    throw failure(`${option}: cannot write ${shown(path)}: ${(error as Error).message}`);
  }
  say(`wrote ${shown(path)}`);
}
