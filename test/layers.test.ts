/** Which folders of src/ may import which, and which must be deterministic. What is not listed here is forbidden. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { posix } from "node:path";
import { test } from "node:test";
import { SHARED_WITH_PAGES } from "../src/server/http/web-files.js";
import { namesBelow } from "./names-below.js";

const MAY_IMPORT: Record<string, readonly string[]> = {
  util: [],
  core: ["util"],
  // Simulated sessions keep what they have seen with the code of the real client.
  sim: ["client/sessions", "core", "util"],
  api: ["core", "util"],
  machine: ["api", "core", "util"],
  "cluster-file": ["api", "core", "util"],
  backup: ["cluster-file", "machine", "api", "core", "util"],
  server: ["backup", "cluster-file", "machine", "api", "core", "util"],
  client: ["api/wire", "core/crdt", "core/ring", "util"],
  testing: ["server", "backup", "cluster-file", "machine", "client", "api", "core", "util"],
  // A browser loads only the files of web/ and SHARED_WITH_PAGES, which may import nothing. Types come from `#built/`.
  web: [],
  cli: ["testing", "web", "sim", "server", "backup", "cluster-file", "machine", "client", "api", "core", "util"],
  "index.ts": ["server", "cluster-file", "core"],
};
/** The client's package contains these files of api/, so they may import nothing themselves. */
const API_FOR_CLIENT = ["api/problem-codes.js", "api/passed-options.js"];
/** A part of the core may import the parts in the rows above its own. */
const CORE_ROWS = [
  ["config", "ports", "previous-release"],
  ["crdt", "ring", "turn"],
  ["rpc", "jobs"],
  ["membership", "replica"],
  ["coordinator", "repair", "cluster-log", "pubsub"],
  ["rebalance", "queue", "dynamo-core"],
  // The features stand above the Dynamo core, which can be read without them.
  ["agreement", "feed", "indexes"],
  ["node"],
];
/** The protocols of clients. They meet in server/edge/, and only the start of a node knows them all. */
const PROTOCOLS = ["server/http/", "server/redis/", "server/dynamodb/"];
/** DynamoDB's API runs on top of HTTP. These are the only imports by which one protocol knows another. */
const ON_TOP_OF_HTTP: [from: RegExp, to: RegExp][] = [
  [
    /^server\/dynamodb\/(endpoint|service|call)\.ts$/,
    /^server\/http\/server\/(body|http-call|http-edge|http-exchange|priority-headers|responses)\.js$/,
  ],
  [/^server\/http\/server\//, /^server\/dynamodb\/(endpoint|wire)\.js$/],
];
/** The simulator runs these folders, so the world reaches them only through core/ports.ts. */
const PURE = ["core", "sim", "util"];
const PURE_PACKAGES = ["murmurhash3js", "node:zlib"];
const IMPURE =
  /Math\.random|new Date|Date\.now|\.localeCompare|\bset(Timeout|Interval|Immediate)\(|new Promise|\basync\b|\bawait\b/;
const IMPORT = /(?:^(?:import|export) [^";]*?from |^import |\bimport\(\s*)"([^"]+)"/gm;

const partOf = (path: string) => (path.split("/")[1] ?? "").replace(/\.[jt]s$/, "");
const rowOf = (path: string) => CORE_ROWS.findIndex((row) => row.includes(partOf(path)));

function mayImportInServer(file: string, path: string): boolean {
  const protocol = PROTOCOLS.find((folder) => path.startsWith(folder));
  if (protocol === undefined || file.startsWith(protocol) || file === "server/start.ts") return true;
  return ON_TOP_OF_HTTP.some(([from, to]) => from.test(file) && to.test(path));
}

/** `file` is a path below src/. */
function faultsOf(file: string, text: string): string[] {
  const top = file.split("/")[0] as string;
  const allowed = MAY_IMPORT[top];
  // The client's package contains the wire protocol too.
  const isForClient = top === "client" || file.startsWith("api/wire/");
  if (allowed === undefined || (top === "core" && rowOf(file) < 0)) return [`${file} is in no layer`];
  const mayImport = (target: string, statement: string): boolean => {
    if ([...API_FOR_CLIENT, ...SHARED_WITH_PAGES].includes(file.replace(/ts$/, "js"))) return false;
    if (target.startsWith("#built/")) return top === "web" && statement.startsWith("import type ");
    if (!target.startsWith(".")) {
      return PURE.includes(top) ? PURE_PACKAGES.includes(target) : top !== "web" || !target.startsWith("node:");
    }
    const path = posix.join(posix.dirname(file), target);
    // The client's package has no zod, so it takes only the wire protocol and types from the rest of the contract.
    if (isForClient && /^api\/(?!wire\/)/.test(path))
      return statement.startsWith("import type ") || API_FOR_CLIENT.includes(path);
    if (top === "web" && SHARED_WITH_PAGES.includes(path)) return true;
    if (!path.startsWith(`${top}/`)) return allowed.some((folder) => path.startsWith(`${folder}/`));
    if (top === "server") return mayImportInServer(file, path);
    return top !== "core" || partOf(path) === partOf(file) || rowOf(path) < rowOf(file);
  };
  const faults = [...text.matchAll(IMPORT)]
    .filter(([statement, target]) => !mayImport(target as string, statement))
    .map(([, target]) => `${file} imports ${target}`);
  return PURE.includes(top) && IMPURE.test(text) ? [...faults, `${file} goes around the ports`] : faults;
}

test("every source file imports only what its layer may, and pure folders use only the ports", () => {
  const src = new URL("../../src/", import.meta.url);
  const files = namesBelow(src).filter((name) => name.endsWith(".ts"));
  assert.ok(files.length > 100, "the sources were not found");
  assert.deepEqual(
    files.flatMap((file) => faultsOf(file, readFileSync(new URL(file, src), "utf8"))),
    [],
  );
});

/** The files that import themselves through other files. `texts` has the text of each file by its path. */
function filesInCycles(texts: Readonly<Record<string, string>>): string[] {
  const importsOf = (file: string, text: string) =>
    [...text.matchAll(IMPORT)].map(([, target = ""]) => posix.join(posix.dirname(file), target.replace(/js$/, "ts")));
  const imports = new Map(Object.entries(texts).map(([file, text]) => [file, importsOf(file, text)]));
  return [...imports.keys()].filter((file) => {
    const reached = new Set(imports.get(file));
    for (const each of reached) for (const next of imports.get(each) ?? []) reached.add(next);
    return reached.has(file);
  });
}

test("the client has no cycle of imports, not even of types", () => {
  const client = new URL("../../src/client/", import.meta.url);
  const files = namesBelow(client).filter((name) => name.endsWith(".ts"));
  const texts = Object.fromEntries(files.map((file) => [file, readFileSync(new URL(file, client), "utf8")]));
  assert.deepEqual(filesInCycles(texts), []);

  const withCycle = { ...texts, "types/address.ts": 'import type { MurmurClient } from "../client.js";' };
  assert.ok(filesInCycles(withCycle).includes("client.ts"), "the search has missed a cycle");
});

test("the rule finds imports that go up or sideways, unknown folders, and the world in the core", () => {
  const offenders: [file: string, text: string][] = [
    ["util/a.ts", 'import { Raft } from "../core/cluster-log/raft.js";'],
    ["util/a.ts", 'export { Logo } from "../web/parts/marks.js";'],
    ["core/repair/a.ts", 'import type {\n  Write,\n} from "../coordinator/write.js";'],
    ["sim/a.ts", 'import "../server/start.js";'],
    ["client/a.ts", 'const { Node } = await import("../core/node/node.js");'],
    ["client/a.ts", 'import { PROBLEMS } from "../api/problem.js";'],
    ["api/a.ts", 'import type { Edge } from "../server/edge/edge.js";'],
    ["machine/storage/a.ts", 'import { NewBackup } from "../../backup/backup-folder.js";'],
    ["cluster-file/a.ts", 'import { openLog } from "../machine/system/log.js";'],
    ["backup/a.ts", 'import { openLayout } from "../server/data-directory.js";'],
    ["server/edge/a.ts", 'import type { HttpRequest } from "../http/server/http-call.js";'],
    ["server/layout/a.ts", 'import type { RouteCall } from "../http/routes/route.js";'],
    ["server/redis/a.ts", 'import { refuse } from "../http/server/responses.js";'],
    ["server/dynamodb/service.ts", 'import { read } from "../http/routes/read-key.js";'],
    ["server/http/routes/a.ts", 'import { targetOf } from "../../dynamodb/wire.js";'],
    ["core/ring/a.ts", 'import { readFileSync } from "node:fs";'],
    ["web/a.ts", 'import { start } from "#built/server/start.js";'],
    ["web/parts/a.ts", 'import { utf8 } from "../../util/bytes.js";'],
    ["util/words.ts", 'import { utf8 } from "./bytes.js";'],
    ["core/cluster-log/a.ts", "const now = Date.now();"],
    ["core/node/a.ts", "setTimeout(tick, 10);"],
    ["core/unlisted/a.ts", ""],
    ["unlisted/a.ts", ""],
  ];
  for (const [file, text] of offenders) assert.equal(faultsOf(file, text).length, 1, `${file}: ${text}`);
});
