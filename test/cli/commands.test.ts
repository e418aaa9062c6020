/**
 * The command `murmur` as users and scripts see it: exit codes, stdout and stderr, and
 * the requests that it sends.
 */

import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, closeSync, existsSync, openSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, test } from "node:test";
import { PARAMETERS } from "../../src/api/parameters.js";
import { configCheck } from "../../src/cli/config/check.js";
import { openCluster } from "../../src/cli/connection/cluster.js";
import { buildProgram } from "../../src/cli/program.js";
import { LIMITS } from "../../src/core/config/limits.js";
import { PRODUCTION } from "../patience.js";
import { clusterFile, FakeNode, MAIN, murmur, problem, reply, temporaryFolder } from "./harness.js";

const folder = temporaryFolder();
let node: FakeNode;

/** Gives each test of a suite a new fake node. */
function withNode(): void {
  beforeEach(async () => {
    node = await FakeNode.start();
    node.buckets = [];
  });
  afterEach(() => node.stop());
}

describe("keys", () => {
  withNode();

  test("put sends the value, get prints the value and nothing else", async () => {
    const put = await murmur([
      "put",
      "users",
      "ada",
      '{"name":"Ada"}',
      "--consistency",
      "all",
      "--ttl",
      "60s",
      "--node",
      node.url,
    ]);
    assert.deepEqual([put.code, put.stdout], [0, ""]);
    assert.match(put.stderr, /users\/ada: stored 14 bytes of application\/json\n$/);
    const { method, path, query, headers, body } = node.last;
    assert.deepEqual([method, path, String(query)], ["PUT", "/v1/buckets/users/keys/ada", "w=all&ttl=60s"]);
    assert.deepEqual([headers["content-type"], String(body)], ["application/json", '{"name":"Ada"}']);
    const got = await murmur(["get", "users", "ada", "--consistency", "ONE", "--timeout", "500ms", "--node", node.url]);
    assert.deepEqual(got, { code: 0, stdout: '{"name":"Ada"}', stderr: "" });
    assert.equal(String(node.last.query), "r=ONE&timeout=500ms");
  });

  test("each option that is named like a parameter of its request reaches the node", async () => {
    const { commands } = buildProgram({ exitCode: 0, json: false });
    const operations = { get: "read", put: "put", delete: "delete", add: "post" } as const;
    for (const [name, operation] of Object.entries(operations)) {
      const { options } = commands.find((command) => command.name() === name) ?? assert.fail(name);
      // `--return` is sent as the header Prefer, and `--expires-at` excludes `--ttl`.
      const sent = options.filter(
        (option) =>
          !["--return", "--expires-at"].includes(`${option.long}`) && PARAMETERS[operation].has(option.attributeName()),
      );
      const flags = sent.map((option) => (option.isBoolean() ? `${option.long}` : `${option.long}=30s`));
      await murmur([name, "users", "ada", ...flags, "--node", node.url]);
      const expected = sent.map((option) => [option.attributeName(), option.isBoolean() ? "true" : "30s"]);
      assert.deepEqual([...node.last.query].sort(), expected.sort(), name);
    }
  });

  test("a folder on stdin and an argument that is not UTF-8 are refused", async (context) => {
    if (process.platform !== "linux") return context.skip("only Linux shows the bytes of the arguments");
    const stdin = openSync(folder, "r");
    const put = spawnSync(process.execPath, [MAIN, "put", "users", "ada", "--node", node.url], {
      stdio: [stdin, "pipe", "pipe"],
    });
    closeSync(stdin);
    assert.deepEqual([put.status, /stdin is a folder/.test(String(put.stderr))], [2, true]);
    const script = `exec "$0" "$1" get users "$(printf 'caf\\351')"`;
    const latin = spawnSync("sh", ["-c", script, process.execPath, MAIN], { encoding: "utf8" });
    assert.deepEqual([latin.status, /an argument is not UTF-8/.test(latin.stderr)], [2, true]);
    assert.equal(node.asked.length, 0);
  });

  test("a failed command keeps its exit code when nobody reads its output", async () => {
    const child = spawn(process.execPath, [MAIN, "get", "users", "nope", "--json", "--node", node.url]);
    child.stdout.destroy();
    assert.deepEqual(await once(child, "exit"), [3, null]);
  });

  test("bytes from stdin or a file are stored unchanged, with their type", async () => {
    const bytes = Buffer.from([0, 255, 10, 13, 128]);
    const fromStdin = await murmur(["put", "users", "bytes", "--node", node.url, "--json"], bytes);
    assert.deepEqual(JSON.parse(fromStdin.stdout), { ok: true, context: "Y29udGV4dA", node: node.url });
    assert.deepEqual(node.keys.get("users/bytes"), { value: bytes, contentType: "application/octet-stream" });
    assert.equal((await murmur(["put", "users", "empty", "--node", node.url], "")).code, 0);
    assert.equal(node.keys.get("users/empty")?.value.length, 0);
    const file = join(folder, "picture");
    writeFileSync(file, bytes);
    await murmur(["put", "users", "picture", "--file", file, "--content-type", "image/png", "--node", node.url]);
    assert.deepEqual(node.keys.get("users/picture"), { value: bytes, contentType: "image/png" });
  });

  test("a key that a URL would change is sent in base64url; the type of plain text is text", async () => {
    for (const key of ["..", "a/b", "ä €"]) {
      const { code } = await murmur(["put", "users", key, "hello", "--context", "abc", "--node", node.url]);
      assert.deepEqual(
        [code, node.last.path],
        [0, `/v1/buckets/users/keys64/${Buffer.from(key).toString("base64url")}`],
      );
      assert.equal(node.last.headers["murmur-context"], "abc");
      assert.equal(node.keys.get(`users/${key}`)?.contentType, "text/plain; charset=utf-8");
    }
  });

  test("a sort key reaches the node unchanged, even with spaces and special characters of URLs", async () => {
    const cluster = await openCluster({ node: node.url });
    const path = "/v1/buckets/rows/keys/k";
    for (const sort of ["a b", "a+b", " %20", "a:b$c,d", "ä€&=?#/", "a b\0"]) {
      await cluster.ask({ method: "GET", path, query: { sort, timeout: undefined } });
      assert.deepEqual([...node.last.query], [["sort", sort]]);
    }
  });

  test("a timeout that is too long for a timer is sent all the same: the node refuses it", async () => {
    const cluster = await openCluster({ node: node.url }, Number.MAX_SAFE_INTEGER);
    assert.equal((await cluster.ask({ method: "GET", path: "/v1/buckets/users/keys/k" })).status, 404);
  });

  test("delete deletes a key; get of a missing key is exit code 3, with an empty stdout", async () => {
    node.keys.set("users/gone", { value: Buffer.from("x"), contentType: "text/plain" });
    const deleted = await murmur(["delete", "users", "gone", "--node", node.url]);
    assert.deepEqual([deleted.code, node.last.method, node.keys.has("users/gone")], [0, "DELETE", false]);
    assert.deepEqual(await murmur(["get", "users", "gone", "--node", node.url]), {
      code: 3,
      stdout: "",
      stderr: "users/gone: not found\n",
    });
    const json = await murmur(["get", "users", "gone", "--json", "--node", node.url]);
    assert.deepEqual([json.code, JSON.parse(json.stdout).found], [3, false]);
  });

  test("delete --cells deletes until no cell is left, and after a failure prints how many it has deleted", async () => {
    node.instead = ({ path, query }, response) => {
      const isFirst = query.get("from") === null;
      return path === "/v1/buckets/timelines/partitions/ada"
        ? reply(response, 200, isFirst ? { deleted: 100, next: "b" } : { deleted: 1, next: null })
        : false;
    };
    const all = ["delete", "timelines", "ada", "--cells", "--node", node.url];
    const deleted = await murmur(all);
    assert.deepEqual([deleted.code, deleted.stderr], [0, "timelines/ada: 101 cells deleted\n"]);
    assert.deepEqual(JSON.parse((await murmur([...all, "--json"])).stdout), { ok: true, deleted: 101 });
    node.instead = ({ query }, response) =>
      query.get("from") === null
        ? reply(response, 200, { deleted: 100, next: "b" })
        : problem(response, 503, "unavailable");
    const stopped = await murmur(all);
    assert.notEqual(stopped.code, 0);
    assert.match(stopped.stderr, /100 cells deleted so far; the same command deletes the rest/);
  });

  test("--trace draws a timeline of the replicas on stderr", async () => {
    node.keys.set("users/ada", { value: Buffer.from("Ada"), contentType: "text/plain" });
    const got = await murmur(["get", "users", "ada", "--trace", "--node", node.url]);
    assert.equal(got.stdout, "Ada");
    assert.match(
      got.stderr,
      /get users\/ada at QUORUM through http:\/\/127\.0\.0\.1:\d+: [\d.]+ ms in total, 1\.30 ms at the replicas\n/,
    );
    assert.match(got.stderr, / {2}n2 +0\.10 ms -> +1\.30 ms {2}\|[ █▏▎▍▌▋▊▉]{40}\| {2}first, behind, repaired\n/);
    assert.match(got.stderr, / {2}n3 +0\.10 ms -> +- {2}\|[ ·]{40}\| {2}no answer yet\n/);
    const put = await murmur(["put", "users", "ada", "Ada", "--trace", "--node", node.url]);
    assert.match(put.stderr, / {2}n1 +0\.00 ms -> +0\.40 ms {2}\|[█▏▎▍▌▋▊▉]+ +\| {2}self, same\n/);
    assert.match(put.stderr, / {2}n2 +0\.50 ms -> +1\.75 ms {2}\| {11}[█▏▎▍▌▋▊▉ ]{29}\| {2}first, same\n/);
    assert.match(put.stderr, / {2}n3 +0\.50 ms -> +- {2}\| {11}·{29}\| {2}no answer yet\n/);
  });

  test("--trace says whether a hedge has saved time", async () => {
    type Replica = { node: string; askedMs: number; ms: number | null; role: string; state: string };
    const traceOf = async (late: Partial<Replica>, hedge: Partial<Replica>): Promise<string> => {
      const replicas: Replica[] = [
        { node: "n1", askedMs: 0.05, ms: 0.2, role: "self", state: "same" },
        { node: "n2", askedMs: 0.1, ms: null, role: "late", state: "pending", ...late },
        { node: "n3", askedMs: 4.75, ms: 1.25, role: "hedge", state: "same", ...hedge },
      ];
      node.instead = (_asked, response) => reply(response, 200, { found: true, value: "", level: "QUORUM", replicas });
      return (await murmur(["get", "users", "ada", "--trace", "--node", node.url])).stderr;
    };
    const won = await traceOf({}, {});
    assert.match(won, / {2}n3 +4\.75 ms -> +6\.00 ms {2}\| {31}[█▏▎▍▌▋▊▉ ]{9}\| {2}hedge, same\n/);
    assert.match(won, /\n {2}n3 was called as a hedge after 4\.75 ms and answered before n2\n$/);
    const lost = await traceOf({ ms: 5, role: "first", state: "same" }, {});
    assert.match(lost, /\n {2}n3 was called as a hedge after 4\.75 ms, but the late replica answered first\n$/);
    const silent = await traceOf({ ms: 5, role: "first", state: "same" }, { ms: null });
    assert.match(silent, /\n {2}n3 was called as a hedge after 4\.75 ms: no answer yet\n$/);
  });
});

describe("failures", () => {
  withNode();

  const cases: [status: number, code: string, exitCode: number][] = [
    [503, "unavailable", 4],
    [504, "timeout", 4],
    [503, "overloaded", 4],
    [507, "disk-full", 4],
    [400, "bad-request", 2],
  ];
  for (const [status, code, exitCode] of cases) {
    test(`${status} ${code} is exit code ${exitCode}`, async () => {
      node.instead = (_asked, response) => problem(response, status, code, status === 504);
      const { code: ended, stdout, stderr } = await murmur(["put", "users", "ada", "x", "--json", "--node", node.url]);
      assert.deepEqual([ended, JSON.parse(stdout).code], [exitCode, code]);
      assert.equal(stderr, `murmur: ${code}: 2 of 3 needed${status === 504 ? "; it may have been applied" : ""}\n`);
    });
  }

  test("when a node is down the next one is tried; when no node responds it is exit code 5", async () => {
    const gone = await FakeNode.start();
    const goneUrl = gone.url;
    const config = clusterFile(folder, [gone.port, node.port]);
    await gone.stop();
    node.keys.set("users/ada", { value: Buffer.from("Ada"), contentType: "text/plain" });
    assert.deepEqual(await murmur(["get", "users", "ada", "--config", config]), { code: 0, stdout: "Ada", stderr: "" });
    assert.equal((await murmur(["put", "users", "ada", "Ada"], "", { MURMUR_CONFIG: config })).code, 0);
    const { code, stdout, stderr } = await murmur(["get", "users", "ada", "--json", "--node", goneUrl]);
    assert.deepEqual([code, JSON.parse(stdout)], [5, { code: "unreachable", mayHaveApplied: false }]);
    assert.equal(stderr, `murmur: no node answers: ${goneUrl} (refused); is the cluster up? murmur up starts one\n`);
  });

  test("a write without a response may have been applied, and is not sent again", async () => {
    node.instead = (_asked, response) => response.destroy() !== undefined;
    const config = clusterFile(folder, [node.port, node.port + 1]);
    const { code, stderr } = await murmur(["put", "users", "ada", "x", "--config", config]);
    assert.deepEqual([code, node.asked.length], [5, 1]);
    assert.match(stderr, /took the request and did not answer \(hung up\): it may have been applied/);
  });

  test("a wrong command line is exit code 2, with advice", async () => {
    const mistakes: [words: string[], sentence: RegExp][] = [
      [["gte", "users", "ada"], /Did you mean get\?/],
      [["get", "users"], /missing required argument 'keys'/],
      [["get", "users", "", "--node", node.url], /a key is a string that is not empty/],
      [["get", "..", "ada", "--node", node.url], /a bucket's name is .* not dots alone, not "\.\."/],
      [["get", "users", "ada", "--timeout", "5", "--node", node.url], /--timeout: expected a duration/],
      [["status", "--node", "ftp://x"], /--node: expected a URL such as/],
      [["put", "users", "ada", "x", "--file", "y", "--node", node.url], /give VALUE or --file, not both/],
    ];
    const check = async ([words, sentence]: [string[], RegExp]) => {
      const { code, stdout, stderr } = await murmur(words);
      assert.deepEqual([code, stdout], [2, ""], words.join(" "));
      assert.match(stderr, sentence);
    };
    await Promise.all(mistakes.map(check));
    assert.equal(node.asked.length, 0);
  });
});

describe("help and config", () => {
  test("--help begins with examples and lists all commands", async () => {
    const { code, stdout, stderr } = await murmur(["--help"]);
    assert.deepEqual([code, stderr], [0, ""]);
    assert.match(stdout, /^Examples:\n {2}murmur up /);
    const commands = [...stdout.matchAll(/^ {2}([a-z][a-z-]*) /gm)].map(([, name]) => name);
    assert.deepEqual(commands.slice(10, 18), ["up", "node", "init", "certs", "config", "shell", "get", "keys"]);
    const declared = buildProgram({ exitCode: 0, json: false }).commands.map((command) => command.name());
    assert.deepEqual(
      declared.filter((name) => !commands.includes(name)),
      ["start", "stop"],
      "only the words that point to other commands are left out",
    );
    assert.match((await murmur(["put", "--help"])).stdout, /^Examples:\n {2}murmur put users ada/);
  });

  test("a full disk behind stdout is reported", { skip: !existsSync("/dev/full") }, () => {
    const full = openSync("/dev/full", "w");
    const { status, stderr } = spawnSync(process.execPath, [MAIN, "--help"], { stdio: ["ignore", full, "pipe"] });
    closeSync(full);
    assert.equal(status, 1);
    assert.match(stderr.toString(), /^murmur: stdout: ENOSPC/);
  });

  test("a command goes on when its messages cannot be written", { skip: !existsSync("/dev/full") }, async () => {
    const gone = await FakeNode.start();
    const words = [MAIN, "status", "--json", "--node", gone.url];
    await gone.stop();
    const full = openSync("/dev/full", "w");
    const { status, stdout } = spawnSync(process.execPath, words, { stdio: ["ignore", "pipe", full] });
    closeSync(full);
    assert.deepEqual([status, JSON.parse(String(stdout))], [5, { code: "unreachable", mayHaveApplied: false }]);
  });

  test("config limits lists the limits with a word, with the value of the file and the rules between them", async () => {
    const file = clusterFile(temporaryFolder(), [8101], PRODUCTION);
    appendFileSync(file, "limits: { requestDeadlineMs: 3000 }\n");
    const { stdout } = await murmur(["config", "limits", "requestdeadline", "--config", file]);
    assert.match(
      stdout,
      /^requestDeadlineMs: 3000 \(default 2000; from \d+ to \d+\)\n.+\nrequestDeadlineMsMax is at least requestDeadlineMs: /m,
    );
    const all = JSON.parse((await murmur(["config", "limits", "--json", "--config", file])).stdout);
    assert.equal(all.length, Object.keys(LIMITS).length);
    assert.equal((await murmur(["config", "limits", "xyzzy", "--config", file])).code, 3);
  });

  test("config check prints a summary of the file, or every mistake", async () => {
    const good = await murmur(["config", "check", clusterFile(folder, [8101, 8102])]);
    assert.deepEqual([good.code, good.stderr], [0, ""]);
    assert.match(good.stdout, /cluster\.yaml: OK\ncluster demo: 2 nodes \(n1, n2\), 1,024 partitions\n/);
    const bad = join(folder, "bad.yaml");
    writeFileSync(bad, "cluster: demo\nnods: []\n");
    const refused = await murmur(["config", "check", bad]);
    assert.equal(refused.code, 2);
    assert.match(
      refused.stdout,
      /bad\.yaml:1:1: nodes: missing.*\n.*bad\.yaml:2:1: nods: expected a known key, found "nods"; did you mean nodes\?\n$/,
    );
    const json = await murmur(["get", "users", "ada", "--json", "--config", bad]);
    assert.deepEqual([json.code, JSON.parse(json.stdout).mistakes.length], [2, 2]);
    const merging = join(folder, "merging.yaml");
    writeFileSync(join(folder, "wrong.js"), "export default () => {\n  const = 3;\n};\n");
    const node = "nodes: [{ id: n1, host: 127.0.0.1, http: 8101, peer: 9101 }]";
    const named = "{ type: siblings, merge: ./wrong.js }";
    writeFileSync(merging, `cluster: demo\n${node}\nbuckets: { carts: ${named} }\ndefaults: ${named}\n`);
    const wrong = await murmur(["config", "check", merging]);
    assert.deepEqual([wrong.code, wrong.stderr], [2, ""]);
    const found = `${join(folder, "wrong.js")}:2: SyntaxError: Unexpected token '='\n`;
    assert.equal(
      wrong.stdout,
      `${merging}:3:44: buckets.carts.merge: ${found}${merging}:4:36: defaults.merge: ${found}`,
    );
    await assert.rejects(configCheck("a.yaml", { config: "b.yaml" }), { exitCode: 2, message: /not both/ });
    const unknown = await murmur(["node", "m1", "--config", clusterFile(folder, [8101])]);
    assert.match(unknown.stderr, /has no node "m1"; did you mean n1\?/);
    assert.equal(unknown.code, 2);
  });
});
