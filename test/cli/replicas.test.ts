/** `murmur get --replicas`: what a node finds at the owners of a key, and what the command prints of it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EMPTY_CONTEXT } from "../../src/core/crdt/causal-context.js";
import type { ReplicaCopy } from "../../src/core/node/replicas.js";
import { SimCluster } from "../../src/sim/sim-cluster.js";
import { textOf, utf8 } from "../../src/util/bytes.js";
import { FakeNode, murmur, reply } from "./harness.js";

test("each owner's copy is shown with its writer, and stays as it is", () => {
  const cluster = new SimCluster({
    seed: "replicas",
    limits: { syncIntervalMs: 3_000_000, settleMs: 0, hintRowsMax: 0 },
  });
  cluster.startAll();
  const key = { bucket: "b", key: utf8("ada"), timeoutMs: 200 };
  const put = (at: string, value: string) => {
    const op = { kind: "put", contentType: "text/plain", value: utf8(value), expiresAtMs: undefined } as const;
    assert.ok(cluster.write(at, { ...key, op, context: EMPTY_CONTEXT, level: "QUORUM" }).ok);
    cluster.run(100);
  };
  const look = () => {
    let copies: readonly ReplicaCopy[] = [];
    cluster.member("n1").replicas(key, (found) => {
      copies = found;
    });
    cluster.run(250);
    const lineOf = ({ node, state, contents, written }: ReplicaCopy) =>
      [node, state, ...contents.map(({ value }) => textOf(value)), written?.node ?? "-"].join(" ");
    return copies.map(lineOf).sort();
  };
  assert.deepEqual(look(), ["n1 same -", "n2 same -", "n3 same -"]);
  put("n1", "old");
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  put("n2", "new");
  cluster.network.heal();
  const differing = ["n1 same new n2", "n2 same new n2", "n3 behind old n1"];
  assert.deepEqual([look(), look()], [differing, differing]);
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  assert.equal(look()[2], "n3 silent -");
  cluster.run(10_000);
  assert.equal(look()[2], "n3 down -");
});

test("the table has a line for each owner and each sibling, and a sentence says what differs", async (context) => {
  const node = await FakeNode.start();
  context.after(() => node.stop());
  const value = (text: string) => ({ contentType: "text/plain", value: btoa(text) });
  const written = { time: "2026-12-25T10:00:00.000001Z", actor: "00000000000000ab", node: "n2" };
  const replicas = [
    { node: "n1", state: "same", rebuilding: false, values: [value("book"), value("pen\n")], written },
    { node: "n2", state: "behind", rebuilding: false, values: [], written: { ...written, node: undefined } },
    { node: "n3", state: "behind", rebuilding: true, values: [] },
    { node: "n4", state: "down", rebuilding: false, values: [] },
  ];
  const get = (...words: string[]) => murmur(["get", "carts", "ada", "--replicas", "--node", node.url, ...words]);
  node.instead = (_asked, response) => reply(response, 200, { replicas });
  assert.deepEqual(await get(), {
    code: 4,
    stdout: [
      "node  state               timestamp                    writer            value",
      "n1    same                2026-12-25T10:00:00.000001Z  n2                book",
      '                                                                         "pen\\n"',
      "n2    behind              2026-12-25T10:00:00.000001Z  00000000000000ab  (deleted or expired)",
      "n3    behind, rebuilding  -                            -                 (nothing)",
      "n4    down                ?                            ?                 ?\n",
    ].join("\n"),
    stderr:
      "carts/ada: n2, n3 are behind; n4 is down; nothing was repaired; a get with --consistency ALL would do that\n",
  });
  replicas.length = 1;
  const json = await get("--json");
  assert.deepEqual([json.code, JSON.parse(json.stdout)], [0, { replicas }]);
  for (const words of [["bob"], ["--consistency", "ONE"], ["--trace"]]) assert.equal((await get(...words)).code, 2);
});

test("siblings have their dots, and each replica has the vector clock of what it has seen", () => {
  const cluster = new SimCluster({
    seed: "dots",
    types: ["siblings"],
    limits: { syncIntervalMs: 3_000_000, settleMs: 0, hintRowsMax: 0 },
  });
  cluster.startAll();
  const put = (at: string, bucket: string, value: string) => {
    const op = { kind: "put", contentType: "text/plain", value: utf8(value), expiresAtMs: undefined } as const;
    const request = { bucket, key: utf8("ada"), timeoutMs: 200, op, context: EMPTY_CONTEXT, level: "QUORUM" } as const;
    assert.ok(cluster.write(at, request).ok);
    cluster.run(100);
  };
  const look = (bucket: string) => {
    let copies: readonly ReplicaCopy[] = [];
    cluster.member("n1").replicas({ bucket, key: utf8("ada"), timeoutMs: 200 }, (found) => {
      copies = found;
    });
    cluster.run(250);
    return copies.toSorted((one, other) => one.node.localeCompare(other.node));
  };
  put("n1", "b", "a register");
  for (const bucket of ["siblings", "b"]) assert.ok(look(bucket).every((copy) => copy.vectorClock === undefined));

  put("n1", "siblings", "book");
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  put("n2", "siblings", "pen");
  cluster.network.heal();
  const lines = look("siblings").map(({ node, contents, dots = [], vectorClock }) => {
    const siblings = contents.map(({ value }, index) => `${textOf(value)} by ${dots[index]?.node}`);
    const entries = (stamps: typeof dots) => stamps.map(({ node, stamp }) => `${node} ${stamp.timeUs}`).sort();
    assert.deepEqual(entries(vectorClock?.vector ?? []), entries(dots));
    return `${node}: ${siblings.join(", ")}`;
  });
  assert.deepEqual(lines, ["n1: book by n1, pen by n2", "n2: book by n1, pen by n2", "n3: book by n1"]);
});

test("replicas with the same siblings share a table of dots", async (context) => {
  const node = await FakeNode.start();
  context.after(() => node.stop());
  const book = { time: "2026-12-25T10:00:00.000001Z", actor: "00000000000000ab", node: "n2" };
  const pen = { time: "2026-12-25T10:00:00.000002Z", actor: "00000000000000cd" };
  const value = (text: string, dot: object) => ({ contentType: "text/plain", value: btoa(text), dot });
  const both = {
    state: "same",
    values: [value("book", book), value("pen\x1b", pen)],
    written: pen,
    vectorClock: { vector: [book, pen], dots: [] },
  };
  const replicas = [
    { node: "n1", ...both },
    { node: "n2", state: "behind", values: [], written: pen, vectorClock: { vector: [book], dots: [pen] } },
    { node: "n3", ...both },
    { node: "n4", state: "behind", values: [] },
    { node: "n5", state: "down", values: [] },
  ];
  const get = () => murmur(["get", "carts", "ada", "--replicas", "--node", node.url]);
  node.instead = (_asked, response) => reply(response, 200, { type: "siblings", replicas });
  const { stdout, stderr } = await get();
  const [, ...ofClocks] = stdout.split("\n\n");
  assert.deepEqual(ofClocks.join("\n").split("\n"), [
    "on n1 and n3:",
    "  sibling with dot  n2@2026-12-25T10:00:00.000001Z                book",
    '  sibling with dot  00000000000000cd@2026-12-25T10:00:00.000002Z  "pen\\u001b"',
    "  vector clock      00000000000000cd@2026-12-25T10:00:00.000002Z",
    "                    n2@2026-12-25T10:00:00.000001Z",
    "on n2:",
    "  vector clock  n2@2026-12-25T10:00:00.000001Z",
    "                00000000000000cd@2026-12-25T10:00:00.000002Z  (this write alone)",
    "",
  ]);
  assert.match(stderr, /^the siblings are concurrent: .*\ncarts\/ada: n2, n4 are behind/);
});
