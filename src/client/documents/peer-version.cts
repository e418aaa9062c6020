/**
 * Finds the version of an installed package. This file is CommonJS in both builds of the client, because ES modules and CommonJS
 * have no common way to ask where a package is.
 */
import fs = require("node:fs");
import path = require("node:path");

/** Undefined: it cannot be found, as in a bundle. The file is read directly, since a package need not export it. */
function peerVersion(name: string): string | undefined {
  try {
    const files = (require.resolve.paths(name) ?? []).map((folder) => path.join(folder, name, "package.json"));
    const file = files.find((each) => fs.existsSync(each));
    return file === undefined ? undefined : JSON.parse(fs.readFileSync(file, "utf8")).version;
  } catch {
    return undefined;
  }
}

export = peerVersion;
