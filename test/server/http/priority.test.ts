/** The header `Murmur-Priority` at the edge, and on its way from the client and the CLI to a real node. */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { performance } from "node:perf_hooks";
import { type TestContext, test } from "node:test";
import { Sender } from "../../../src/cli/import/sender.js";
import { YieldingNote } from "../../../src/cli/import/yielding.js";
import { MurmurClient } from "../../../src/client/client.js";
import { ClientActivity } from "../../../src/core/jobs/client-activity.js";
import { BackgroundQueue } from "../../../src/core/queue/background-queue.js";
import { murmur } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { startOneNode } from "../../one-node.js";
import { type Changes, NOW_MS, startEdge, type TestEdge } from "./harness.js";

const ADA = "/v1/buckets/users/keys/ada";
const headers = { "Murmur-Priority": "background", "Content-Type": "application/json" };

async function busyEdge(context: TestContext, changes?: Changes): Promise<TestEdge> {
  const edge = await startEdge(changes);
  edge.store.isBusy = true;
  context.after(() => {
    respond(edge);
    return edge.stop();
  });
  return edge;
}

function respond({ store }: TestEdge): void {
  const { held = [] } = store;
  store.held = undefined;
  for (const each of held) each();
}

function batchOf(edge: TestEdge, items: number) {
  const writes = Array.from({ length: items }, (_, key) => ({ bucket: "users", key: String(key), json: 1 }));
  return edge.ask("POST", "/v1/batch", { headers, body: JSON.stringify({ writes }) });
}

const arrived = ({ store }: TestEdge, writes: number) => eventually(() => store.writes.length === writes);

test("an unknown priority is refused, with the known ones", async (context) => {
  const edge = await busyEdge(context);
  const { status, json } = await edge.ask("GET", ADA, { headers: { "Murmur-Priority": "low" } });
  assert.deepEqual([status, json.detail], [400, 'Murmur-Priority takes normal or background, not "low"']);
  assert.throws(
    () => new MurmurClient({ nodes: ["http://127.0.0.1:1"], priority: "low" as never }),
    /"background", not "low"/,
  );
});

test("waiting requests take no room from normal ones, and run at once when their own room is full", async (context) => {
  const edge = await busyEdge(context, { limits: { requestsPendingMax: 10 } });
  edge.store.held = [];
  const asked = [batchOf(edge, 10)];
  await arrived(edge, 10);
  assert.match((await edge.ask("GET", "/metrics")).body.toString(), /^murmur_requests_admitted 0$/m);
  asked.push(edge.ask("PUT", ADA, { body: "normal" }), batchOf(edge, 2));
  await arrived(edge, 13);
  respond(edge);
  assert.deepEqual(
    (await Promise.all(asked)).map(({ status }) => status),
    [200, 204, 200],
  );

  await batchOf(edge, 10);
  assert.deepEqual(
    edge.store.backgrounds.map(({ mayWait }) => mayWait),
    [true, false, true],
  );
  assert.equal(edge.store.writes[0]?.timeoutMs, 10_000);
  assert.match((await edge.ask("GET", "/metrics")).body.toString(), /^murmur_requests_admitted 0$/m);
});

for (const leave of ["end", "resetAndDestroy"] as const)
  test(`a wait counts from the sending, and ends when the client leaves by ${leave}`, async (context) => {
    const edge = await busyEdge(context);
    edge.store.held = [];
    const socket = connect(edge.server.port, "127.0.0.1");
    socket.write(
      `DELETE ${ADA}?actor=0123456789ab HTTP/1.1\r\nHost: localhost\r\nMurmur-Priority: background\r\nMurmur-Began: ${(NOW_MS - 70) * 1000}\r\n\r\n`,
    );
    await arrived(edge, 1);
    const [background] = edge.store.backgrounds;
    assert.deepEqual([background?.ageMs, background?.mayWait], [70, true]);
    socket.resume()[leave]();
    await eventually(() => background?.mayWait === false);
  });

test("the wait is in neither the slow log nor the durations", async (context) => {
  const waitedMs = 1_000_000;
  const edge = await busyEdge(context, { limits: { slowRequestMs: waitedMs / 2 } });
  edge.store.held = [];
  const asked = [batchOf(edge, 1), edge.ask("PUT", ADA, { headers, body: "1" }), edge.ask("DELETE", ADA)];
  await arrived(edge, 3);
  const now = performance.now.bind(performance);
  context.mock.method(performance, "now", () => now() + waitedMs);
  for (const background of edge.store.backgrounds) background.waitedMs = waitedMs;
  respond(edge);
  assert.equal((await Promise.all(asked))[0]?.headers["murmur-waited"], String(waitedMs));

  // Only the normal request counts.
  const metrics = (await edge.ask("GET", "/metrics")).body.toString();
  assert.match(metrics, /^murmur_slow_requests_total 1$/m);
  const seconds = [...metrics.matchAll(/^murmur_request_seconds_sum\S* (.*)$/gm)].reduce(
    (sum, [, each]) => sum + Number(each),
    0,
  );
  assert.equal(Math.round((seconds * 1000) / waitedMs), 1);
});

test("a background client and the bulk commands send no normal request", async (context) => {
  const node = await startOneNode("buckets: { rows: { type: row } }");
  const db = new MurmurClient({ nodes: [node.url], priority: "background", limits: { framesAfter: 0 } });
  const sender = new Sender({ urls: [node.url], priority: "background" }, "ONE", new AbortController().signal);
  context.after(async () => {
    sender.close();
    await db.close();
    await node.stop();
  });
  context.mock.getter(ClientActivity.prototype, "isBusy", () => true);
  const normal = context.mock.method(ClientActivity.prototype, "onNormalRequest").mock;
  const queued = context.mock.method(BackgroundQueue.prototype, "slicingFor").mock;
  const run = async (words: string, input = "") => {
    const { code, stderr } = await murmur([...words.split(" "), "--node", node.url], input);
    assert.equal(code, 0, stderr);
  };
  const calls = [
    () => db.bucket("b").put("k", 1),
    () => db.bucket("b").getMany(["k"]),
    () => db.bucket("b").keys(),
    () => db.bucket("rows").put("k", 1, { sort: "a" }),
    () => db.bucket("rows").range("k"),
    () => run("import - --bucket b --key id", '{"id":1}\n'),
    () => db.bucket("b").get("k"),
    ...["export b", "export rows", "keys b", "bucket clear b --yes", "bucket clear rows --yes"].map(
      (words) => () => run(words),
    ),
  ];
  for (const [index, call] of calls.entries()) {
    queued.resetCalls();
    await call();
    assert.ok(queued.callCount() > 0 && normal.callCount() === 0, `call ${index}`);
  }
  await run("keys b --priority normal");
  assert.ok(normal.callCount() > 0);

  const progress = { share: undefined, text: "1 record" };
  assert.deepEqual(new YieldingNote().addTo(progress), progress);
  await eventually(async () => {
    await sender.store([{ bucket: "b", key: "k", value: 1 }]);
    return sender.yielding.addTo(progress).text === "1 record, yielding to clients";
  });
});
