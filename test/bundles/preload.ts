/** Node.js loads this before a program, from the folder of the bundles. If the program has one, that runs instead. */
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import Module from "node:module";
import { join } from "node:path";
import { PROGRAMS } from "./programs.js";

/** By this time a node has started, and has mostly served some requests. */
const FIRST_SAVE_MS = 3000;

const [, program, firstWord = ""] = process.argv;
// Only the original `runMain` obeys --import, with which a node is profiled or weighed.
const hasImports = `${process.env.NODE_OPTIONS} ${process.execArgv}`.includes("--import");
const bundled = hasImports ? undefined : Object.entries(PROGRAMS).find(([, file]) => file === program);
if (bundled !== undefined && require("node:worker_threads").isMainThread) Module.runMain = () => runBundle(...bundled);

function runBundle(name: string, file: string): void {
  const { cachedDataVersionTag }: typeof import("node:v8") = require("node:v8");
  const { Script }: typeof import("node:vm") = require("node:vm");
  const filename = join(__dirname, `${name}.cjs`);
  const cache = `${filename}.${cachedDataVersionTag()}.${/^[a-z]{0,20}/.exec(firstWord)}`;
  const cachedData = existsSync(cache) ? readFileSync(cache) : undefined;
  const script = new Script(readFileSync(filename, "utf8"), { filename, cachedData });
  // A code cache holds only for the flags with which it was made, and so does the one of Node's own modules. So the
  // flags change only when a node has loaded its code and started its thread.
  const setFlags = () => {
    if (name === "test-node" || firstWord === "node") require("../../src/machine/system/v8-flags.js");
  };
  const saveCache = (code = 0) => code === 0 && !existsSync(cache) && save(cache, script.createCachedData());
  if (cachedData === undefined) process.once("exit", saveCache);
  else process.once("worker", (worker) => worker.once("online", setFlags));
  setTimeout(() => {
    saveCache();
    process.off("exit", saveCache);
    setFlags();
  }, FIRST_SAVE_MS).unref();
  script.runInThisContext()(Module.createRequire(file), __dirname);
}

function save(file: string, bytes: Buffer): void {
  try {
    writeFileSync(`${file}.${process.pid}`, bytes);
    renameSync(`${file}.${process.pid}`, file);
  } catch {
    // Some tests limit what a process may write. A later process then saves the cache.
  }
}
