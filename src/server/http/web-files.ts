/**
 * The files of the web pages (src/web), for any HTTP server: a node's dashboard and the playground both use them.
 *
 * A server reads all of them when it starts, less than a megabyte. So no path of a request reaches the disk, and the
 * pages stay those of the server's own release when another one is installed. They hold no data of the cluster.
 */
import { hash } from "node:crypto";
import { existsSync, globSync, readFileSync } from "node:fs";
import type { IncomingHttpHeaders } from "node:http";
import { createRequire } from "node:module";
import { delimiter, dirname, extname, join, sep } from "node:path";
import { fileURLToPath } from "node:url";

/** The files of util/ that the pages import too. Each has its path below src/, so that those imports find it. */
export const SHARED_WITH_PAGES: readonly string[] = ["words", "text", "field-words", "trace", "event-parser"].map(
  (name) => `util/${name}.js`,
);

/** A page may load files of its own server, and ask that server. No text can become markup or a script. */
const POLICY = [
  "default-src 'none'",
  ...["script", "style", "font", "img", "connect"].map((kind) => `${kind}-src 'self'`),
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join("; ");

const TYPES: Readonly<Record<string, string>> = {
  ".js": "text/javascript; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".svg": "image/svg+xml",
  ".woff2": "font/woff2",
};

/** Files of npm packages: a module by which the package is found, and the file beside that module. */
const LIBRARIES: Readonly<Record<string, readonly [module: string, file: string]>> = {
  "lib/preact.js": ["htm", "../preact/standalone.module.js"],
  "lib/uplot.js": ["uplot", "uPlot.esm.js"],
  "lib/uplot.css": ["uplot", "uPlot.min.css"],
  "lib/geist.woff2": ["@fontsource-variable/geist", "files/geist-latin-wght-normal.woff2"],
  "lib/geist-mono.woff2": ["@fontsource-variable/geist-mono", "files/geist-mono-latin-wght-normal.woff2"],
};

export interface WebFile {
  readonly type: string;
  readonly body: Buffer;
  readonly etag: string;
}

export interface WebPage {
  readonly title: string;
  /** The page's module and its own style sheets, as paths below src/web, such as `dashboard/main.js`. */
  readonly script: string;
  readonly styles: readonly string[];
}

/** The files by the path of their requests, and the errors of those that could not be read. */
interface WebFiles {
  readonly files: ReadonlyMap<string, WebFile>;
  readonly errors: readonly string[];
}

let loaded: WebFiles | undefined;

/** Reads the files, unless this process has them already. Returns the errors: a server can work without its pages. */
export function loadWebFiles(): readonly string[] {
  loaded ??= readFiles();
  return loaded.errors;
}

/** The file for the path of a request, such as `/web/parts/style.css`, or undefined if there is none. */
export function webFile(path: string): WebFile | undefined {
  loaded ??= readFiles();
  return loaded.files.get(path);
}

/** The HTML for `/`. Its links are relative, so a proxy may put the server below a path. */
export function webPage({ title, script, styles }: WebPage): WebFile {
  const sheets = ["parts/style.css", ...styles].map((path) => `<link rel="stylesheet" href="web/${path}">`);
  const command = commandName(process.env);
  const lines = [
    "<!doctype html>",
    '<html lang="en">',
    '<meta charset="utf-8">',
    '<meta name="viewport" content="width=device-width, initial-scale=1">',
    `<meta name="murmur-command" content="${command}">`,
    `<title>${title}</title>`,
    '<link rel="icon" href="web/parts/icon.svg">',
    ...sheets,
    `<script type="module" src="web/${script}"></script>`,
    `<body><noscript>This page needs JavaScript. In a terminal, try: ${command} status</noscript></body>`,
    "</html>",
  ];
  return fileOf("text/html; charset=utf-8", Buffer.from(`${lines.join("\n")}\n`));
}

/** How the command is typed in a terminal of this machine. npm and npx add `murmur` to the PATH only for what they start. */
export function commandName({ PATH = "", npm_lifecycle_event }: NodeJS.ProcessEnv): "murmur" | "npx murmur" {
  const isOnPath = PATH.split(delimiter).some((folder) => folder !== "" && existsSync(join(folder, "murmur")));
  return isOnPath && npm_lifecycle_event === undefined ? "murmur" : "npx murmur";
}

/**
 * The response with a file. `headers` alternates names and values. A browser asks each time whether its copy is good.
 */
export function webResponse(
  { type, body, etag }: WebFile,
  asked: IncomingHttpHeaders,
): { readonly status: number; readonly headers: string[]; readonly body?: Buffer } {
  const headers = ["ETag", etag, "Cache-Control", "no-cache", "Content-Security-Policy", POLICY];
  if (asked["if-none-match"]?.includes(etag)) return { status: 304, headers };
  headers.push("Content-Type", type, "Content-Length", String(body.length), "X-Content-Type-Options", "nosniff");
  return { status: 200, headers, body };
}

function fileOf(type: string, body: Buffer): WebFile {
  return { type, body, etag: `"${hash("sha256", body, "base64url").slice(0, 22)}"` };
}

function readFiles(): WebFiles {
  const files = new Map<string, WebFile>();
  const errors: string[] = [];
  const add = (name: string, place: string) => {
    files.set(`/${name.replaceAll(sep, "/")}`, fileOf(TYPES[extname(name)] as string, readFileSync(place)));
  };
  const attempt = (read: () => void) => {
    try {
      read();
    } catch (error) {
      errors.push((error as Error).message);
    }
  };
  attempt(() => {
    const src = fileURLToPath(new URL("../../", import.meta.url));
    const own = globSync("web/**", { cwd: src }).filter((name) => extname(name) in TYPES);
    for (const name of [...own, ...SHARED_WITH_PAGES]) add(name, join(src, name));
  });
  const { resolve } = createRequire(import.meta.url);
  for (const [name, [module, file]] of Object.entries(LIBRARIES)) {
    attempt(() => add(`web/${name}`, join(dirname(resolve(module)), file)));
  }
  return { files, errors };
}
