/** Makes builds with a defect, in temporary folders. Only the changed files are written, and the rest are links. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, sep } from "node:path";
import { edited, type Mutant } from "./mutant.js";

const ROOT = join(import.meta.dirname, "../../../..");

/** The folder with the `src` of the build without defects. */
export const SOUND_BUILD = join(ROOT, "dist");

/** The changed files of a mutant by name, with their new text. Throws if an edit no longer applies. */
export function changedFiles({ name, edits }: Mutant): Map<string, string> {
  const changed = new Map<string, string>();
  for (const edit of edits) {
    const before = changed.get(edit.file) ?? readFileSync(join(SOUND_BUILD, "src", edit.file), "utf8");
    try {
      changed.set(edit.file, edited(before, [edit]));
    } catch (error) {
      throw new Error(`the mutant ${name} does not apply any more: ${(error as Error).message}`);
    }
  }
  return changed;
}

/** Without these flags, Node.js resolves the imports of a linked file in the build without defects. */
export const KEEP_LINKS = ["--preserve-symlinks", "--preserve-symlinks-main"];

/** Calls `use` with a folder that is like `SOUND_BUILD` but for the mutant's edits, and removes that afterwards. */
export async function withBuild<Result>(mutant: Mutant, use: (folder: string) => Promise<Result>): Promise<Result> {
  const changed = new Map([...changedFiles(mutant)].map(([file, text]) => [join(SOUND_BUILD, "src", file), text]));
  const root = mkdtempSync(join(tmpdir(), "murmur-mutant-"));
  try {
    mirror(ROOT, root, changed);
    return await use(join(root, "dist"));
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
}

function mirror(from: string, to: string, changed: ReadonlyMap<string, string>): void {
  mkdirSync(to, { recursive: true });
  for (const name of readdirSync(from)) {
    const [source, target] = [join(from, name), join(to, name)];
    const text = changed.get(source);
    if (text !== undefined) writeFileSync(target, text);
    else if (changed.keys().some((file) => file.startsWith(source + sep))) mirror(source, target, changed);
    else symlinkSync(source, target);
  }
}
