/** A merge function cannot end its node or take its memory, and its process does not outlive the node. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { after, test } from "node:test";

const folder = mkdtempSync(join(tmpdir(), "murmur-merge-"));
after(() => rmSync(folder, { recursive: true }));

const moduleOf = (path: string) => JSON.stringify(import.meta.resolve(`../../../src/${path}`));

/** Stands in for a node. It merges the key `greedy`, and then another key until that succeeds. */
const NODE = `
  import { eventually } from ${JSON.stringify(import.meta.resolve("../../eventually.js"))};
  import { DEFAULT_LIMITS } from ${moduleOf("core/config/limits.js")};
  import { Mergers } from ${moduleOf("server/merge-function/runner.js")};
  const [mergeFile, times, bytes] = process.argv.slice(1);
  const warnings = [];
  const limits = { ...DEFAULT_LIMITS, mergeMsMax: 60_000 };
  const host = { limits, meter: { count() {} }, log: { warn: (sentence) => warnings.push(sentence) } };
  const mergers = new Mergers({ buckets: new Map(), defaults: { mergeFile } }, host);
  await new Promise((resolve) => mergers.open(resolve));
  const siblings = Array(4).fill({ contentType: "application/octet-stream", value: Buffer.alloc(Number(bytes), 1) });
  const merge = (key) => new Promise((resolve) => mergers.merge("b", key, siblings, resolve));
  let merged = 0;
  for (let count = 0; count < times; count++) if (await merge("greedy")) merged++;
  await eventually(async () => (await merge("modest")) !== undefined);
  console.log(JSON.stringify({ merged, warning: warnings[0] ?? "" }));
`;

interface Options {
  readonly flags?: readonly string[];
  readonly env?: Record<string, string>;
  readonly times?: number;
  readonly siblingBytes?: number;
}

let files = 0;

function startNode(code: string, { flags = [], env, times = 1, siblingBytes = 1 }: Options = {}) {
  const file = join(folder, `${files++}.mjs`);
  const body = `const kept = []; if (key === "greedy") { ${code} } return "merged";`;
  writeFileSync(file, `export default async (siblings, { key }) => { ${body} };`);
  const words = [...flags, "--input-type=module", "--eval", NODE, file, String(times), String(siblingBytes)];
  return spawn(process.execPath, words, {
    cwd: folder,
    env: { ...process.env, ...env },
    stdio: ["ignore", "pipe", "ignore"],
  });
}

async function outcomeOf(code: string, options?: Options): Promise<{ merged: number; warning: string }> {
  const node = startNode(code, options);
  const [output, ending] = await Promise.all([text(node.stdout), once(node, "exit")]);
  assert.deepEqual(ending, [0, null], "the node has survived, and has ended by itself");
  return JSON.parse(output);
}

const ARRAYS_OF_160_MB = "for (let count = 0; count < 200; count++) kept.push(Array(100_000).fill(count));";
const LARGE_HEAP = "--max-old-space-size=512";
const GREEDY: readonly [name: string, code: string, options?: Options][] = [
  ["ever more objects", "for (;;) kept.push({});"],
  ["one huge string", 'kept.push("x".repeat(300_000_000).toUpperCase());'],
  ["one huge array", "kept.push(Array(30_000_000).fill(0.5), Array(30_000_000).fill(0.5));"],
  ["buffers", "for (let count = 0; count < 60; count++) kept.push(Buffer.alloc(10_000_000, 1));"],
  ["more than its heap, in a node with a larger one", ARRAYS_OF_160_MB, { flags: [LARGE_HEAP] }],
  ["more than its heap, with a larger one in NODE_OPTIONS", ARRAYS_OF_160_MB, { env: { NODE_OPTIONS: LARGE_HEAP } }],
];

for (const [name, code, options] of GREEDY) {
  test(`a function that allocates ${name} fails, and the node merges other keys afterwards`, async () => {
    const { merged, warning } = await outcomeOf(code, options);
    assert.equal(merged, 0);
    assert.match(warning, /clients get the siblings: .*\.mjs: .*mergeHeapBytesMax/);
  });
}

test("the garbage of many merges of the largest state does not end a function", async () => {
  const code = `
    if (siblings.some(({ value }) => value.buffer.byteLength !== value.length)) throw new Error("shared memory");
    kept.push(Buffer.concat(siblings.map(({ value }) => value)), Array(4_000_000).fill(0.5));`;
  assert.deepEqual(await outcomeOf(code, { times: 30, siblingBytes: 4 * 1024 * 1024 }), { merged: 30, warning: "" });
});

test("a function in an endless loop ends when its node is killed", async () => {
  await using server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as { port: number };
  const node = startNode(`
    const socket = (await import("node:net")).connect(${port}, "127.0.0.1");
    await new Promise((resolve) => socket.on("connect", resolve));
    for (;;);`);
  const [socket] = (await once(server, "connection")) as [Socket];
  node.kill("SIGKILL");
  // Only the end of the function's process closes its socket.
  assert.equal(await text(socket), "");
});
