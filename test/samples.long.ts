/** Runs the samples in README.md and docs/ as they stand there: commands with a shell, code with its own language. */
import assert from "node:assert/strict";
import { execFile, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { extname, join } from "node:path";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { loadClusterFile } from "../src/cluster-file/cluster-file.js";
import { type ClusterConfig, EXACT_BUCKET } from "../src/core/config/cluster.js";
import { freePorts } from "../src/testing/processes.js";
import type { TestCluster } from "../src/testing/start-cluster.js";
import { startCluster } from "./patient-cluster.js";
import { MAIN_FILE as MAIN } from "./process-cluster.js";
import { OF_PEERS, samples } from "./samples.js";

/** Inside the package, so that `murmurdb/…` is this checkout. */
const folder = join(import.meta.dirname, "samples/");
/** The address at which samples expect the cluster of `npm start`. */
const STARTED = "http://127.0.0.1:8101";
/** The ports of the node that a sample starts itself. */
const OWN_PORTS = ["8201", "9201"];

let cluster: TestCluster;

/** The buckets of this repository's cluster.yaml. */
const { buckets } = loadClusterFile(join(import.meta.dirname, "../../cluster.yaml")) as ClusterConfig;
const typed = [...buckets]
  .filter(([name]) => name !== EXACT_BUCKET)
  .map(([name, { type }]) => [name, { type }] as const);
/** The buckets that docs/transactions.md tells its readers to create. */
const agreed = ["accounts", "members", "emails"].map((name) => [name, { writes: "agreed" }] as const);

before(async () => {
  cluster = await startCluster({ redis: "exact", buckets: Object.fromEntries([...typed, ...agreed]) });
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "murmur"), `#!/bin/sh\nexec "${process.execPath}" "${MAIN}" "$@"\n`, { mode: 0o755 });
  // For `npx murmur`, the real npx would first link this checkout into its cache.
  writeFileSync(join(folder, "npx"), '#!/bin/sh\nexec "$@"\n', { mode: 0o755 });
});
after(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

/** Shell samples start a process per line, and Go is compiled, which takes long. */
const isShort = (name: string) => process.env.MURMUR_REQUIRE_ALL === "1" || !/\.(sh|go)$/.test(name);

/** The commands that run samples, by the ending of their names. */
const COMMANDS: Readonly<Record<string, readonly string[]>> = {
  sh: ["sh", "-e"],
  py: ["python3"],
  go: ["go", "run"],
  mjs: [process.execPath],
  cjs: [process.execPath],
};

/** Whether this machine has the language of a sample. */
function runs([command]: readonly string[]): boolean {
  return spawnSync("sh", ["-c", `command -v ${command}`]).status === 0;
}

for (const [name, code] of [...samples()].filter(([name]) => isShort(name))) {
  const words = COMMANDS[extname(name).slice(1)] as readonly string[];
  test(`the sample ${name} runs`, { skip: !runs(words) }, async () => {
    const file = join(folder, name);
    const ports = await freePorts(OWN_PORTS.length);
    const free = OWN_PORTS.reduce((text, port, index) => text.replaceAll(port, String(ports[index])), code);
    writeFileSync(file, free.replaceAll(STARTED, cluster.urls[0] as string));
    const { NODE_TEST_CONTEXT: _context, ...inherited } = process.env;
    const env = { ...inherited, PATH: `${folder}:${inherited.PATH}`, MURMUR_CONFIG: cluster.file };
    const [command, ...options] = words;
    const child = spawn(command as string, [...options, file], { cwd: folder, env, stdio: ["ignore", "pipe", "pipe"] });
    let said = "";
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding("utf8").on("data", (text: string) => {
        said += text;
        // A server runs until it is told to stop, and must then end by itself.
        if (text === "listening\n") child.kill("SIGTERM");
      });
    }
    const [code_] = await once(child, "close");
    assert.equal(code_, 0, said);
  });
}

test("the samples for a global set-up reset their cluster", async () => {
  for (const name of ["global-setup.mjs", "reset-cluster.cjs"])
    writeFileSync(join(folder, name), samples().get(name) as string);
  const suite = `import { MurmurClient } from "murmurdb/client";
    import setup from "./global-setup.mjs";
    import { resetCluster } from "./reset-cluster.cjs";
    await setup();
    const orders = new MurmurClient({ nodes: process.env.TEST_NODES.split(","), timeoutMs: 30_000 }).bucket("orders");
    await orders.put("17", "tea");
    await resetCluster();
    console.log((await orders.keys()).keys);`;
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "--eval", suite], {
    cwd: folder,
  });
  assert.equal(stdout, "[]\n");
});

test("each export of the package has a sample", () => {
  const { exports } = JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8"));
  const all = [...samples().values(), ...samples([OF_PEERS]).values()].join("\n");
  const lacking = Object.keys(exports).filter((way) => !all.includes(`from 'murmurdb${way.slice(1)}'`));
  assert.deepEqual(lacking, []);
});
