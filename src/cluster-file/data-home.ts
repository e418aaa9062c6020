/**
 * The folders and files that a cluster file names. Relative paths begin beside that file, and `~` is the home folder.
 *
 * A cluster's data is beside its cluster file by default. Installers delete everything below node_modules. So for a
 * cluster file in there, the data is in the project that has installed the package.
 */
import { existsSync, realpathSync } from "node:fs";
import { homedir } from "node:os";
import { join, resolve, sep } from "node:path";

/** A folder for data. `trouble` says what is wrong with its path, and gives a remedy. */
export interface DataFolder {
  readonly path: string;
  /** Whether the folder exists. If it does, its data is used in spite of `trouble`. */
  readonly exists: boolean;
  readonly trouble: string | undefined;
}

/**
 * The folder that `data` names. Releases up to 0.1.0 did not replace `~`, and made a folder of that name. If it exists,
 * it has the data, and is still used.
 */
export function dataFolder(written: string, beside: string): DataFolder {
  const literal = resolve(beside, written);
  const path = pathOf(written, beside);
  const exists = existsSync(literal);
  if (path !== literal) {
    if (!exists) return { path, exists, trouble: undefined };
    const remedy = `write "./${written}" to leave them there, or stop the nodes and move that folder to ${path}`;
    return { path: literal, exists, trouble: `~ is the home folder, but the data are in ${literal}; ${remedy}` };
  }
  return { path, exists, trouble: oddPath(written) };
}

function oddPath(written: string): string | undefined {
  if (written !== written.trim()) return "a space stands at an end of the path; remove it";
  const [name] = /^~[^/\\]+|\$\w+|\$\{\w+\}|%\w+%/.exec(written) ?? [];
  if (name === undefined) return undefined;
  return `${name} is not replaced by another path here; write that path itself, or ~ for your home folder`;
}

/** The absolute path of a file that a cluster file names. */
export function fileNamed(written: string, beside: string): string {
  const literal = resolve(beside, written);
  const path = pathOf(written, beside);
  // Only a folder named `~` is looked for. The path itself may lead to a volume that hangs.
  return path !== literal && existsSync(literal) ? literal : path;
}

function pathOf(written: string, beside: string): string {
  return /^~(\/|$)/.test(written) ? join(homedir(), written.slice(1)) : resolve(beside, written);
}

/** Returns the folder itself or, if it is below node_modules, the folder that contains the outermost node_modules. */
export function homeOf(folder: string): string {
  // A linked package is stored elsewhere, and installers do not delete it there.
  const steps = realOf(folder).split(sep);
  const installed = steps.indexOf("node_modules");
  return installed < 0 ? folder : steps.slice(0, installed).join(sep) || sep;
}

function realOf(folder: string): string {
  try {
    return realpathSync(folder);
  } catch {
    return folder;
  }
}
