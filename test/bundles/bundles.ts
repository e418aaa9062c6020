/**
 * The long tests start thousands of nodes and commands, and loading some 900 modules is most of what each start costs.
 * So they run the same code from one bundle with V8's code cache, which takes a quarter of that time.
 *
 * `npm test`, the tests of the packed package, and long tests with --unbundled load the modules as users do.
 */
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { type BuildOptions, build, type PluginBuild } from "esbuild";
import { PROGRAMS } from "./programs.js";

const PRELOAD = join(import.meta.dirname, "preload.js");

/**
 * Writes the bundles into the folder. Returns the flag with which Node.js runs them in place of their programs. `changed`
 * has the texts of a mutant's files, by their paths.
 */
export async function writeBundles(folder: string, changed: ReadonlyMap<string, string> = new Map()): Promise<string> {
  const options: BuildOptions = {
    outdir: folder,
    outExtension: { ".js": ".cjs" },
    bundle: true,
    platform: "node",
    // preload.ts keeps a code cache, which only a script has.
    format: "cjs",
    supported: { "dynamic-import": false },
    plugins: [{ name: "as-script", setup: (bundler) => setup(bundler, changed) }],
  };
  await build({ ...options, entryPoints: { preload: PRELOAD } });
  await build({
    ...options,
    entryPoints: PROGRAMS,
    banner: { js: '(require, __dirname) => { "use strict";' },
    footer: { js: "}" },
    // Each start reads the whole text. Names stay, so that stack traces can be read.
    minifyWhitespace: true,
    lineLimit: 500,
    legalComments: "none",
  });
  return `--require=${join(folder, "preload.cjs")}`;
}

function setup(bundler: PluginBuild, changed: ReadonlyMap<string, string>): void {
  // The preload sets the flags of a node in its place.
  if (bundler.initialOptions.entryPoints === PROGRAMS)
    bundler.onLoad({ filter: /system.v8-flags\.js$/ }, () => ({ contents: "" }));
  // A bundle has a code cache of its own.
  bundler.onLoad({ filter: /system.compile-cache\.js$/ }, () => ({
    contents: "export function enablePrivateCompileCache() {}",
  }));
  bundler.onLoad({ filter: /dist.(src|test).*\.js$/ }, ({ path }) => ({ contents: asScript(path, changed.get(path)) }));
}

/** Replaces what only a module can do, and what the bundler cannot follow. */
function asScript(file: string, text = readFileSync(file, "utf8")): string {
  let code = text;
  if (file === PROGRAMS["test-node"]) code = code.replace("const require = createRequire(import.meta.url);", "");
  if (file === PROGRAMS.command) code = code.replace(/^#![^\n]*(.*\nimport [^\n]*)(.*)$/s, "$1\n(async () => {$2})();");
  return code
    .replaceAll('createRequire(import.meta.url)("axios")', 'require("axios")')
    .replaceAll("import.meta.dirname", JSON.stringify(dirname(file)))
    .replaceAll("import.meta.filename", JSON.stringify(file))
    .replaceAll("import.meta.url", JSON.stringify(pathToFileURL(file)));
}
