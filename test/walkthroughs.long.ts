/**
 * Follows the pages that lead a reader step by step, and compares what their commands print. A comment above a code block
 * says what the reader does with it:
 *
 *     <!-- file: NAME -->       saves it
 *     <!-- program: NAME -->    saves it, and runs it with Node.js
 *     <!-- run -->              pastes it into a shell
 *     <!-- fails -->            pastes this one command, which must fail
 *     <!-- output -->           expects it from the last command; "…" stands for any text
 *     <!-- soon -->             the same, but repeats the last command until it prints this
 *     <!-- up -->               runs `murmur up`; here the nodes are those of a test cluster, on free ports
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { parse } from "yaml";
import { freePorts, releasePorts } from "../src/testing/processes.js";
import type { ClusterOptions, TestCluster } from "../src/testing/start-cluster.js";
import { murmur, start, temporaryFolder } from "./cli/harness.js";
import { eventually } from "./eventually.js";
import { pageText } from "./pages.js";
import { COMMAND_MS_MAX, DETECTS_FAILURES_SLOWLY, PATIENT, withPace } from "./patience.js";
import { startCluster } from "./patient-cluster.js";
import { MAIN_FILE } from "./process-cluster.js";
import { WALKTHROUGHS } from "./samples.js";

const STEP = /^<!-- (\w+)(?:: (\S+))? -->\n```\w*\n(.*?)^```$/gms;

/** A reader with a project and a cluster. */
class Reader {
  /** Inside the package, so that `murmurdb/…` is this checkout. */
  private readonly folder = mkdtempSync(join(import.meta.dirname, "walkthrough-"));
  private options: ClusterOptions = {};
  private cluster: TestCluster | undefined;
  private commands = "";
  private printed = "";

  /** `runningFile` is the file of a cluster that the test has started in place of the step `up`. */
  constructor(private readonly runningFile?: string) {}

  async follow(action: string, name: string, code: string): Promise<void> {
    if (action === "file") return this.save(name, code);
    if (action === "run") return this.run(code);
    if (action === "fails") return this.run(`! ${code}`);
    if (action === "up") return this.up();
    if (action === "output") return assert.match(this.printed, patternOf(code));
    if (action === "soon") return this.repeatUntil(patternOf(code));
    assert.equal(action, "program");
    this.save(name, code);
    return this.run(`node ${name}`);
  }

  async leave(): Promise<void> {
    await this.cluster?.stop();
    rmSync(this.folder, { recursive: true });
  }

  private save(name: string, code: string): void {
    if (name === "cluster.yaml") {
      const { nodes, replication, buckets } = parse(code);
      this.options = { nodes: nodes.length, replication, buckets };
    }
    const urlOf = (_: string, number: string) => (this.cluster as TestCluster).node(`n${number}`).url;
    writeFileSync(join(this.folder, name), code.replace(/http:\/\/127\.0\.0\.1:810(\d)/g, urlOf));
  }

  private async up(): Promise<void> {
    if (this.cluster !== undefined) return this.cluster.start();
    this.cluster = await startCluster(this.options, DETECTS_FAILURES_SLOWLY);
  }

  private async run(commands: string): Promise<void> {
    const { NODE_TEST_CONTEXT: _context, FORCE_COLOR: _color, ...inherited } = process.env;
    // The command names itself by this variable in its hints, and npx sets it.
    const env = { ...inherited, MURMUR_CONFIG: this.runningFile ?? this.cluster?.file, npm_lifecycle_event: "npx" };
    const script = commands.replaceAll("npx murmur", `node "${MAIN_FILE}"`);
    // A program may start a cluster of its own, and then work with it.
    const options = { cwd: this.folder, env, timeout: 2 * COMMAND_MS_MAX };
    const { stdout } = await promisify(execFile)("sh", ["-ec", `exec 2>&1\n${script}`], options).catch((error) =>
      assert.fail(`${commands}\nhas failed:\n${error.stdout}`),
    );
    this.commands = commands;
    this.printed = stdout.trimEnd();
  }

  private async repeatUntil(pattern: RegExp): Promise<void> {
    const again = () => this.run(this.commands).then(() => this.printed);
    await eventually(again, (printed) => pattern.test(printed));
  }
}

function patternOf(output: string): RegExp {
  const parts = output
    .trimEnd()
    .split("…")
    .map((part) => part.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"));
  return new RegExp(`^${parts.join(".*")}$`, "s");
}

for (const page of WALKTHROUGHS) {
  test(`${page} works from top to bottom, and prints what it says`, async (context) => {
    const reader = new Reader();
    context.after(() => reader.leave());
    const text = pageText(page);
    const steps = [...text.matchAll(STEP)];
    assert.doesNotMatch(text.replace(STEP, ""), /^```(?!sh\nnpm ci\n)\w/m, "only the installation is not followed");
    for (const [, action = "", name = "", code = ""] of steps) await reader.follow(action, name, code);
  });
}

/** Saves a cluster file, runs `murmur up` until all its nodes are ready, calls `use`, and presses Ctrl-C. */
async function whileUp(file: string, text: string, use: () => Promise<void>): Promise<void> {
  writeFileSync(file, withPace(text, PATIENT));
  const up = start(["up", "--json", "--config", file], {}, dirname(file));
  let output = "";
  up.process.stdout?.on("data", (chunk: string) => {
    output += chunk;
  });
  try {
    const areReady = () => output.split("\n").length > parse(text).nodes.length;
    await eventually(() => areReady() || up.process.exitCode !== null, COMMAND_MS_MAX);
    if (!areReady()) assert.fail((await up.ended).stderr);
    await eventually(
      () => murmur(["get", "users", "ada", "--consistency", "ALL", "--config", file]),
      ({ stderr }) => /not found/.test(stderr),
    );
    await use();
  } finally {
    up.process.kill("SIGINT");
    await up.ended;
  }
}

test("the README's commands print what it says and lose no update, and its cluster file runs after npm start", async (context) => {
  const ports = await freePorts(10);
  context.after(() => releasePorts(ports));
  const onFreePorts = (text: string) =>
    text.replace(/\b([89])10([1-5])\b/g, (_, kind, node) => String(ports[Number(node) - 1 + (kind === "9" ? 5 : 0)]));
  const all = [...onFreePorts(pageText("README.md")).matchAll(STEP)];
  const codeOf = (wanted: string) => all.find(([, action]) => action === wanted)?.[3] ?? "";
  const steps = all.filter(([, action = ""]) => ["run", "fails", "output"].includes(action));
  assert.ok(steps.some(([, action]) => action === "fails"));
  const file = join(temporaryFolder(), "cluster.yaml");
  const reader = new Reader(file);
  context.after(() => reader.leave());

  await whileUp(file, onFreePorts(pageText("cluster.yaml")), async () => {
    await reader.follow("program", "hello.mjs", codeOf("sample"));
    for (const [, action = "", name = "", code = ""] of steps) await reader.follow(action, name, code);
    const { stdout } = await murmur(["conflicts", "--json", "--config", file]);
    assert.deepEqual(JSON.parse(stdout).conflicts, []);
    assert.equal((await murmur(["get", "carts", "eve", "--config", file])).stdout, "book,pen");
  });

  const ownName = all.find(([, action]) => action === "file")?.[2] ?? "";
  assert.notEqual(ownName, "cluster.yaml", "the reader would overwrite a tracked file");
  assert.ok(codeOf("up").includes(`--config ${ownName}`));
  await whileUp(join(dirname(file), ownName), codeOf("file"), () =>
    reader.follow("program", "hello.mjs", codeOf("sample")),
  );
});
