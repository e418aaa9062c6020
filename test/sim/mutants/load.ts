/**
 * Loads ES modules in half the time of Node's own loader, in which most of a mutant's run would pass. It serves the core
 * and the simulator, which have only static imports. It needs --experimental-vm-modules.
 */
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { type Module, SourceTextModule, SyntheticModule } from "node:vm";

const require = createRequire(import.meta.url);
const modules = new Map<string, Module>();

/** Like `import()` of a path. Links are not resolved, so the imports of a linked file stay in the mutant's build. */
export async function load<Exports>(file: string): Promise<Exports> {
  const module = cached(file, ofFile);
  if (module.status === "unlinked") await module.link(resolve);
  await module.evaluate();
  return module.namespace as Exports;
}

function resolve(name: string, importer: Module): Module {
  return name.startsWith(".") ? cached(join(importer.identifier, "..", name), ofFile) : cached(name, ofLibrary);
}

function cached(name: string, create: (name: string) => Module): Module {
  if (!modules.has(name)) modules.set(name, create(name));
  return modules.get(name) as Module;
}

function ofFile(file: string): Module {
  return new SourceTextModule(readFileSync(file, "utf8"), {
    identifier: file,
    initializeImportMeta: (meta) => Object.assign(meta, { url: pathToFileURL(file).href }),
  });
}

function ofLibrary(name: string): Module {
  const exports = { default: require(name), ...require(name) };
  return new SyntheticModule(Object.keys(exports), function () {
    for (const [key, value] of Object.entries(exports)) this.setExport(key, value);
  });
}
