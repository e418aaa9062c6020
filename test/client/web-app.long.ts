/** examples/web-app.js as a process, with busy browsers, on real nodes that restart and die. */

import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { murmur } from "../cli/harness.js";
import { eventually, thinkTime } from "../eventually.js";
import { DETECTS_FAILURES_SLOWLY, PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";

const PROGRAM = join(import.meta.dirname, "../../../examples/web-app.js");
/** What nginx allows by default: for all headers of a response, and for one header of a request. */
const RESPONSE_HEAD_BYTES_MAX = 4096;
const REQUEST_LINE_BYTES_MAX = 8192;

let cluster: TestCluster;
let app: ChildProcess;
let url: string;
let output = "";

async function asAdmin(line: string): Promise<string> {
  const env = { MURMUR_TOKEN: cluster.tokens.admin as string };
  const { code, stdout, stderr } = await murmur([...line.split(" "), "--node", cluster.node("n1").url], "", env);
  assert.equal(code, 0, stderr);
  return stdout.trim();
}

before(async () => {
  cluster = await startCluster({ tokens: { admin: ["admin"] } }, DETECTS_FAILURES_SLOWLY);
  const env = { ...process.env, MURMUR_TOKEN: await asAdmin("token create app --role admin") };
  app = spawn(process.execPath, [PROGRAM, "0", ...cluster.urls], { env });
  for (const stream of [app.stdout, app.stderr]) stream?.on("data", (text) => (output += text));
  await eventually(() => output.includes("listening") || app.exitCode !== null);
  url = /listening at (\S+)/.exec(output)?.[1] ?? assert.fail(output);
});
after(async () => {
  app?.kill("SIGKILL");
  await cluster.stop();
});

class Browser {
  private readonly cookies = new Map<string, string>();

  async send(method: string, path: string, body?: object): Promise<{ status: number; text: string }> {
    const cookie = [...this.cookies.values()].join("; ");
    assert.ok(`Cookie: ${cookie}`.length < REQUEST_LINE_BYTES_MAX);
    const headers = { cookie, "content-type": "application/json" };
    const response = await fetch(url + path, { method, headers, body: body ? JSON.stringify(body) : null });

    assert.ok([...response.headers].flat().join(": ").length < RESPONSE_HEAD_BYTES_MAX);
    const lines = response.headers.getSetCookie();
    if (method === "GET") assert.deepEqual(lines, []);
    for (const line of lines) this.cookies.set(line.replace(/=.*/, ""), line.replace(/;.*/, ""));
    return { status: response.status, text: await response.text() };
  }

  async succeed<Body>(method: string, path: string, body?: object): Promise<Body> {
    const { status, text } = await this.send(method, path, body);
    assert.ok(status < 300, `${method} ${path}: ${status}\n${output}`);
    return text && JSON.parse(text);
  }
}

/** Signs in, saves while other requests are under way, checks the next page, and signs out. */
async function visit(browser: Browser, user: string, round: number): Promise<void> {
  const page = () =>
    Promise.all([browser.succeed("GET", `/users/${user}`), browser.succeed<unknown[]>("GET", `/users/${user}/posts`)]);
  const text = `post ${round}`;
  await browser.succeed("POST", "/login", { user });
  // The post and the like are double clicks.
  const post = { text, at: Date.now() };
  const [{ id }] = await Promise.all([
    browser.succeed<{ id: string }>("POST", "/posts", post),
    browser.succeed("POST", "/posts", post),
    browser.succeed("PUT", "/profile", { round }),
    page(),
  ]);
  await Promise.all([1, 2].map(() => browser.succeed("POST", `/posts/${id}/likes`)));

  const [profile, posts] = await page();
  assert.deepEqual([profile, posts[0]], [{ round }, { id, text, likes: 1 }]);
  assert.notEqual((posts[1] as typeof post | undefined)?.text, text);
  await browser.succeed("DELETE", "/login");
}

test("no request fails or misses its user's writes, through a rolling restart and a kill -9", async (context) => {
  const failures: unknown[] = [];
  let visits = 0;
  let isOver = false;
  // The cookies of the regular come to cover all keys, and those of the guest only a few.
  const regular = new Browser();
  const loads = Object.entries({ regular: () => regular, guest: () => new Browser() }).map(async ([user, browser]) => {
    for (let round = 0; !isOver; round++) {
      await visit(browser(), user, round).catch((error) => failures.push(error));
      visits++;
      await thinkTime();
    }
  });

  const steps = [
    ...cluster.nodes.flatMap(({ id }) => [() => cluster.drain(id), () => cluster.start(id)]),
    () => cluster.kill("n2"),
    () => cluster.start("n2"),
  ];
  try {
    for (const step of steps) {
      await step();
      const wanted = visits + 4;
      await eventually(() => visits >= wanted);
    }
  } finally {
    isOver = true;
    await Promise.all(loads);
  }
  assert.deepEqual(failures, []);
  context.diagnostic(`${visits} visits of 11 requests`);
});

test("a node's 410 or 401 reaches the visitor as 500, and SIGTERM ends the application", async () => {
  const browser = new Browser();
  await browser.succeed("GET", "/health");
  await browser.succeed("POST", "/login", { user: "ada" });
  const firstFailure = (path: string) =>
    eventually(
      () => browser.send("GET", path),
      ({ status }) => status !== 200 && status !== 503,
    );
  const hidden = { status: 500, text: "Internal Server Error" };

  const db = new MurmurClient({ nodes: cluster.urls, token: cluster.tokens.admin, timeoutMs: PATIENCE_MS });
  await db.dropBucket("app-posts").finally(() => db.close());
  assert.deepEqual(await firstFailure("/users/ada/posts"), hidden);
  await asAdmin("token revoke app");
  assert.deepEqual(await firstFailure("/users/ada"), hidden);
  await eventually(() => /status: 410.*status: 401/s.test(output));

  app.kill("SIGTERM");
  assert.deepEqual(await once(app, "exit"), [0, null]);
});
