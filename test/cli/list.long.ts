/** `murmur keys` and `murmur range`: they read all pages up to the limit, and print how to continue. */
import assert from "node:assert/strict";
import { after, before, beforeEach, test } from "node:test";
import { textOfLine } from "../../src/cli/output/one-line.js";
import { ProcessCluster } from "../process-cluster.js";
import { FakeNode, murmur, problem, reply } from "./harness.js";

let node: FakeNode;
/** All keys of the bucket. The token of a page is an index in this list. */
let keys: string[];
before(async () => {
  node = await FakeNode.start();
});
after(() => node.stop());
beforeEach(() => {
  node.asked.length = 0;
  keys = Array.from({ length: 2500 }, (_, index) => `key ${index}`);
  node.instead = ({ path, query }, response) => {
    if (path === "/v1/cluster") return reply(response, 200, { nodes: [], buckets: [{ bucket: "users" }] });
    assert.equal(path, "/v1/buckets/users/keys");
    const from = Number(query.get("after") ?? 0);
    const end = from + Number(query.get("limit"));
    return reply(response, 200, { keys: keys.slice(from, end), next: end < keys.length ? String(end) : null });
  };
});

const list = (...words: string[]) => murmur(["keys", "users", ...words, "--node", node.url]);

test("keys prints all keys, one a line, from as many pages as needed", async () => {
  const { code, stdout, stderr } = await list("--consistency", "ONE", "--timeout", "2s");
  assert.deepEqual([code, stderr, stdout], [0, "", `${keys.join("\n")}\n`]);
  assert.deepEqual(
    node.asked.map(({ query }) => String(query)),
    ["", "&after=1000", "&after=2000"].map((place) => `limit=1000${place}&r=ONE&timeout=2s`),
  );
});

test("--limit ends the listing, and a message says how to continue it", async () => {
  const first = await list("--limit", "1200");
  assert.equal(first.stdout, `${keys.slice(0, 1200).join("\n")}\n`);
  assert.equal(first.stderr, "there may be more: go on with --after 1200\n");
  assert.equal(node.last.query.get("limit"), "200");
  const rest = await list("--after", "1200");
  assert.deepEqual([rest.stderr, rest.stdout], ["", `${keys.slice(1200).join("\n")}\n`]);
});

test("a key with a line break is printed as a JSON string; --json prints objects", async () => {
  keys = ["a b", "line\nbreak", "\u0000"];
  assert.equal((await list()).stdout, 'a b\n"line\\nbreak"\n"\\u0000"\n');
  const lines = (await list("--json")).stdout.trim().split("\n");
  assert.deepEqual(
    lines.map((line) => JSON.parse(line) as object),
    keys.map((key) => ({ bucket: "users", key })),
  );
});

test("delete takes the keys that keys has printed, as arguments, on stdin, and with zero bytes between them", async () => {
  const strange = ["a b", "a\tb", "line\nbreak", "\0", '"quoted"', '"a\\nb"', "-", "--json", "-x7", "-x", "it's"];
  keys = strange;
  const store = () => {
    for (const key of strange) node.keys.set(`users/${key}`, { value: Buffer.from("x"), contentType: "text/plain" });
  };
  const listing = node.instead;
  node.instead = (asked, response) => asked.method === "GET" && listing(asked, response);
  const lines = (await list()).stdout;
  const zeroes = (await list("--null")).stdout.split("\0").slice(0, -1);
  assert.deepEqual(zeroes.slice(0, 3), ["a b", "a\tb", "line\nbreak"]);
  const remove = (words: string[], input?: string) => murmur(["delete", "users", ...words], input);
  store();
  const piped = await remove(["-", "--node", node.url], lines);
  assert.deepEqual([piped.code, piped.stderr, node.keys.size], [0, "users: 11 keys deleted\n", 0]);
  store();
  assert.equal((await remove(["--node", node.url, "--", ...zeroes])).code, 0);
  assert.equal(node.keys.size, 0);
  store();
  const looped = await Promise.all(
    lines
      .trimEnd()
      .split("\n")
      .map((line) => remove([line, "--node", node.url])),
  );
  assert.deepEqual([looped.every(({ code }) => code === 0), node.keys.size], [true, 0]);
});

test("a delete of many keys that fails says how many are deleted; one that is not clear deletes nothing", async () => {
  node.instead = ({ path }, response) => path.endsWith("/bad") && problem(response, 503, "unavailable");
  const remove = (words: string[], input?: string | Uint8Array) =>
    murmur(["delete", "users", ...words, "--node", node.url], input);
  const torn = await remove(["a", "bad", "b"]);
  assert.deepEqual([torn.code, torn.stdout], [4, ""]);
  assert.match(torn.stderr, /^2 keys deleted so far; the same command deletes the rest\nmurmur: unavailable: /);
  node.asked.length = 0;
  const latin = await remove(["-"], Buffer.from([0x63, 0x61, 0x66, 0xe9, 10]));
  assert.deepEqual([latin.code, /^murmur: line 1 of stdin is not UTF-8/.test(latin.stderr)], [2, true]);
  for (const words of [
    ["a", "b", "--sort", "s"],
    ["a", "-n"],
    ["-n", "a"],
    ["a", "--cels"],
  ]) {
    assert.equal((await remove(words)).code, 2, words.join(" "));
  }
  assert.equal(node.asked.length, 0);
});

test("an empty bucket has no keys; a listing that fails in the middle says how to continue it", async () => {
  keys = [];
  assert.deepEqual(await list(), { code: 0, stdout: "", stderr: "" });
  node.instead = ({ query }, response) =>
    query.has("after") ? problem(response, 504, "timeout") : reply(response, 200, { keys: ["a"], next: "AQ" });
  const torn = await list();
  assert.deepEqual([torn.code, torn.stdout], [4, "a\n"]);
  assert.match(torn.stderr, /^go on with --after AQ\n.*timeout: /);
  node.instead = (_asked, response) => reply(response, 200, {});
  assert.equal((await list()).code, 1);
  for (const limit of ["0", "-1", "many"]) assert.equal((await list(`--limit=${limit}`)).code, 2);
});

test("a range says how to continue it after any sort key, also when a later page fails", async () => {
  const cells = (sorts: readonly string[]) => sorts.map((sort) => ({ sort, value: "eA==", contentType: "text/plain" }));
  let next = "a\tb\0";
  node.instead = ({ query }, response) =>
    query.get("from") === next
      ? problem(response, 503, "unavailable")
      : reply(response, 200, { cells: cells(["a", '"q"', "a\tb"]), next });
  const range = (...words: string[]) => murmur(["range", "rows", "k", ...words, "--node", node.url]);
  const stdout = 'a\tx\n"\\"q\\""\tx\n"a\\tb"\tx\n';
  const torn = await range();
  assert.deepEqual([torn.code, torn.stdout], [4, stdout]);
  assert.match(torn.stderr, /^go on with --after \$'a\\tb'\nmurmur: unavailable: /);
  const short = await range("--limit", "3");
  assert.deepEqual(short, { code: 0, stdout, stderr: "there may be more: go on with --after $'a\\tb'\n" });
  await range("--after", "a\tb");
  assert.equal(node.last.query.get("from"), next);
  next = "b;c";
  assert.match((await range("--limit", "3")).stderr, /go on with --from 'b;c'\n$/);
  next = "b\0c\0";
  assert.match((await range("--limit", "3")).stderr, /go on with --after '"b\\u0000c"'\n$/);
  await range("--after", '"b\\u0000c"');
  assert.equal(node.last.query.get("from"), next);
  assert.equal((await range("--limit", "0")).code, 2);
});

test("the printed keys of a real cluster are valid input for get", async () => {
  const cluster = await ProcessCluster.create({ nodes: 3 });
  try {
    await cluster.startAll();
    const plain = Array.from({ length: 30 }, (_, index) => `key/${index}`);
    const names = [...plain, "line\nbreak", "a\u2028b", '"quoted"', '"', "x;y", "\0"];
    await Promise.all(names.map((name) => cluster.put("n1", "b", name, "value")));
    const listed = await cluster.command(["keys", "b"]);
    const lines = listed.out.trim().split("\n");
    assert.deepEqual(lines.map(textOfLine).sort(), names.toSorted());
    const got = await cluster.command(["get", "b", "absent", "-", "--hedge", "p95"], listed.out);
    assert.equal(got.out, lines.map((line) => `${line}\tvalue\n`).join(""));
    assert.equal(got.code, 3);
    assert.match(got.err, /^b\/absent: not found\n/);
  } finally {
    await cluster.close();
  }
});
