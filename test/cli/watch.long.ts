/** `murmur watch`: its output while nodes send events, become silent, die and come back. */

import assert from "node:assert/strict";
import type { ServerResponse } from "node:http";
import { after, before, beforeEach, describe, test } from "node:test";
import type { StatsEvent } from "../../src/api/reports/events.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES } from "../patience.js";
import { ProcessCluster } from "../process-cluster.js";
import { clusterFile, FakeNode, murmur, problem, type Running, start, temporaryFolder } from "./harness.js";

type Line = Readonly<Record<string, unknown>>;

function statsOf(node: string, changes: Partial<StatsEvent> = {}): StatsEvent {
  return {
    at: 1,
    intervalMs: 1000,
    node,
    perSecond: { reads: {}, writes: {}, hedges: {}, readRepairs: 0 },
    requests: { pending: 0, answered: 0 },
    rows: 10,
    hintsPending: 0,
    rebuilding: 0,
    loopLagMs: 0.5,
    rssBytes: 64 * 1024 * 1024,
    heapBytes: 1,
    ...changes,
  };
}

/** A fake node whose events are sent by a test. */
class EventNode {
  stream: ServerResponse | undefined;
  opened = 0;
  constructor(
    readonly id: string,
    readonly node: FakeNode,
  ) {
    node.instead = (asked, response) => {
      assert.deepEqual([asked.method, asked.path], ["GET", "/v1/events"]);
      response.writeHead(200, { "Content-Type": "text/event-stream" });
      this.stream = response;
      this.opened++;
      this.send("hello", { node: id, members: [] });
      return true;
    };
  }

  send(event: string, data: object): void {
    this.stream?.write(`event: ${event}\ndata: ${JSON.stringify(data)}\n\n`);
  }
}

/** The lines that a running command has printed so far. */
function linesOf({ process: child }: Running): string[] {
  const lines: string[] = [];
  let rest = "";
  child.stdout?.on("data", (text: string) => {
    const parts = (rest + text).split("\n");
    rest = parts.pop() as string;
    lines.push(...parts);
  });
  return lines;
}

describe("murmur watch with fake nodes", () => {
  const folder = temporaryFolder();
  let nodes: FakeNode[];
  let eventNodes: EventNode[];
  let file: string;
  before(async () => {
    nodes = [await FakeNode.start(), await FakeNode.start()];
    file = clusterFile(
      folder,
      nodes.map(({ port }) => port),
    );
  });
  beforeEach(() => {
    eventNodes = nodes.map((node, index) => new EventNode(`n${index + 1}`, node));
  });
  after(() => Promise.all(nodes.map((node) => node.stop())));

  const opened = () => eventually(() => eventNodes.every(({ opened }) => opened === 1));

  test("prints the sum of all nodes, a mark for each node, and changes of nodes with the node that saw them", async () => {
    const running = start(["watch", "--config", file, "--count", "1"]);
    const [one, two] = eventNodes as [EventNode, EventNode];
    await opened();
    one.send("member", { at: 1, by: "n1", node: "n2", change: "down" });
    one.send("member", { at: 1, by: "n1", node: "n2", change: "rebuilding" });
    const perSecond = {
      reads: { ok: 1200, timeout: 34 },
      writes: { ok: 100.4 },
      hedges: { sent: 2.5 },
      readRepairs: 0.3,
    };
    one.send("stats", statsOf("n1", { perSecond, requests: { pending: 1, answered: 900, p50Ms: 1.5, p99Ms: 12.25 } }));
    const more = { perSecond: { ...perSecond, reads: { "not-found": 300 } }, rebuilding: 4 };
    two.send("stats", statsOf("n2", { ...more, requests: { pending: 0, answered: 10, p50Ms: 0.5, p99Ms: 123.4 } }));
    const { code, stdout, stderr } = await running.ended;
    assert.equal(code, 0);
    const [down, rebuilding, head, figures, end] = stdout.split("\n");
    assert.match(down as string, /^\d\d:\d\d:\d\d {2}n2 is down, says n1$/);
    assert.match(rebuilding as string, /^\d\d:\d\d:\d\d {2}n2 is rebuilding, says n1$/);
    assert.deepEqual(head?.split(/ {2,}/), [
      ...["time", "up", "reads/s", "writes/s", "failed/s", "hedges/s", "repairs/s", "p50 ms", "p99 ms", "lag ms"],
      ...["records held", "rss MiB", "nodes by load"],
    ]);
    assert.deepEqual(figures?.trim().split(/ {2,}/).slice(1), [
      ...["2/2", "1,534", "201", "34", "5.0", "0.6", "1.50", "123", "0.50", "20", "128", "n1█ n2~"],
    ]);
    assert.equal(end, "");
    assert.match(stderr, /^marks: .*rebuilding/);
  });

  test("--json prints one object a line", async () => {
    const running = start(["watch", "--config", file, "--count", "1", "--json"]);
    await opened();
    eventNodes[0]?.send("member", { at: 7, by: "n1", node: "n2", change: "up" });
    for (const each of eventNodes) each.send("stats", statsOf(each.id));
    const { code, stdout, stderr } = await running.ended;
    const [member, stats] = stdout
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line) as Line);
    assert.deepEqual(member, { event: "member", at: 7, by: "n1", node: "n2", change: "up" });
    assert.equal(stats?.event, "stats");
    assert.deepEqual(stats?.nodes, [
      { node: "n1", state: "open", stats: statsOf("n1") },
      { node: "n2", state: "open", stats: statsOf("n2") },
    ]);
    const { rows, readsPerSecond, p50Ms } = (stats as Line).totals as Line;
    assert.deepEqual([rows, readsPerSecond, p50Ms], [20, 0, undefined]);
    assert.deepEqual([code, stderr], [0, ""]);
  });

  test("reports a broken stream and opens it again, reports a stopping node, and ends with exit code 0 at Ctrl-C", async () => {
    const running = start(["watch", "--config", file, "--json"]);
    const lines = linesOf(running);
    const connections = () =>
      lines
        .map((line) => JSON.parse(line) as Line)
        .filter(({ event }) => event === "connection")
        .map(({ node, state, reason }) => [node, state, reason]);
    await opened();
    const [one, two] = eventNodes as [EventNode, EventNode];
    one.stream?.destroy();
    await eventually(() => one.opened === 2 && connections().length === 2);
    two.send("bye", { at: 1, node: "n2", reason: "stopping" });
    two.stream?.end();
    await eventually(() => two.opened === 2 && connections().length === 4);
    running.process.kill("SIGINT");
    assert.equal((await running.ended).code, 0);
    assert.deepEqual(connections(), [
      ["n1", "lost", "hung up"],
      ["n1", "connected", undefined],
      ["n2", "stopping", undefined],
      ["n2", "connected", undefined],
    ]);
  });

  test("a node without new figures is silent until it sends them again", async () => {
    const running = start(["watch", "--config", file]);
    const lines = linesOf(running);
    const [one, two] = eventNodes as [EventNode, EventNode];
    await opened();
    two.send("stats", statsOf("n2", { refusing: "its clock is off" }));
    const ticking = setInterval(() => two.send("stats", statsOf("n2", { refusing: "its clock is off" })), 100);
    one.send("stats", statsOf("n1"));
    await eventually(() => lines.some((line) => line.endsWith("  n1: silent")));
    await eventually(() => lines.some((line) => line.endsWith("n1? n2!")));
    one.send("stats", statsOf("n1"));
    await eventually(() => lines.some((line) => line.endsWith("  n1: sends figures again")));
    clearInterval(ticking);
    running.process.kill("SIGTERM");
    assert.equal((await running.ended).code, 0);
    assert.ok(lines.some((line) => / 1\/2 .*n1\? n2!$/.test(line)));
  });

  test("--node follows one node, and prints its id instead of the URL", async () => {
    const [one] = eventNodes as [EventNode];
    const running = start(["watch", "--node", nodes[0]?.url as string, "--count", "1"]);
    await eventually(() => one.opened === 1);
    one.send("stats", statsOf("n1"));
    const { code, stdout } = await running.ended;
    assert.equal(code, 0);
    assert.match(stdout, / {2}1\/1 .* n1▁\n$/);
  });

  test("fails with the reasons when no node sends events", async () => {
    const [one, two] = nodes as [FakeNode, FakeNode];
    one.instead = (_asked, response) => problem(response, 503, "overloaded");
    two.instead = () => false;
    const refused = await murmur(["watch", "--config", file, "--json"]);
    assert.deepEqual([refused.code, JSON.parse(refused.stdout).code], [1, "refused"]);
    assert.match(refused.stderr, /n1 \(overloaded: .*\), n2 \(status 404 and no events\)\n$/);
    const unreachable = await murmur(["watch", "--node", "http://127.0.0.1:1"]);
    assert.deepEqual([unreachable.code, unreachable.stdout], [5, ""]);
    assert.match(
      unreachable.stderr,
      /no node sends its events: http:\/\/127\.0\.0\.1:1 \(refused\); is the cluster up\?/,
    );
    for (const count of ["0", "-1", "x"]) {
      assert.equal((await murmur(["watch", "--node", one.url, `--count=${count}`])).code, 2);
    }
  });
});

test("watch reports a node of a real cluster that dies, comes back and stops, and does not delay the stop", async () => {
  // A stop that waits for open event streams would take longer than this test may.
  const cluster = await ProcessCluster.create({
    nodes: 3,
    lines: ["limits: { drainMsMax: 600000 }"],
    pace: DETECTS_FAILURES,
  });
  try {
    await cluster.startAll();
    const running = start(["watch", "--json", "--config", cluster.file]);
    const lines = linesOf(running);
    const has = (wanted: Line) =>
      lines.some((line) => {
        const event = JSON.parse(line) as Line;
        return Object.entries(wanted).every(([name, value]) => event[name] === value);
      });
    await eventually(() => has({ event: "stats" }));
    await cluster.kill("n3");
    for (const by of ["n1", "n2"]) await eventually(() => has({ event: "member", by, node: "n3", change: "down" }));
    assert.ok(has({ event: "connection", node: "n3", state: "lost" }));
    await cluster.start("n3");
    for (const by of ["n1", "n2"]) await eventually(() => has({ event: "member", by, node: "n3", change: "up" }));
    await eventually(() => has({ event: "connection", node: "n3", state: "connected" }));
    assert.equal(await cluster.kill("n2", "SIGTERM"), 0);
    await eventually(() => has({ event: "connection", node: "n2", state: "stopping" }));
    running.process.kill("SIGINT");
    assert.equal((await running.ended).code, 0);
  } finally {
    await cluster.close();
  }
});
