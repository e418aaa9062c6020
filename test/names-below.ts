/** Lists folders in the same way on every system. */
import { readdirSync } from "node:fs";
import { sep } from "node:path";

/** The paths of all files and folders below a folder, relative to it, and with slashes on Windows too. */
export function namesBelow(folder: string | URL): string[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" }).map((name) => name.replaceAll(sep, "/"));
}

/** The pages of the manual, relative to docs/. The site's folder is left out, since it holds installed packages. */
export function manualPages(): string[] {
  return namesBelow(new URL("../../docs/", import.meta.url)).filter(
    (name) => name.endsWith(".md") && !name.startsWith(".vitepress/"),
  );
}
