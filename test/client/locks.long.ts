/** Locks of real processes, and examples/outbox.js, on real nodes. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { type Bucket, MurmurClient } from "../../src/client/client.js";
import { hasField } from "../../src/machine/system/own-messages.js";
import { Forked } from "../../src/testing/processes.js";
import { startCluster } from "../../src/testing/start-cluster.js";
import { TIMER_MS_MAX } from "../../src/util/text.js";
import { PATIENCE_MS } from "../patience.js";
import { ProcessCluster } from "../process-cluster.js";
import type { HolderReport } from "./lock-holder.js";

const HOLDER = join(import.meta.dirname, "lock-holder.js");
const { Outbox, applyOnce } = await import(new URL("../../../examples/outbox.js", import.meta.url).href);
const AGREED = ["locks", "jobs", "orders", "stock"].map((name) => `  ${name}: { type: register, writes: agreed }`);

let cluster: ProcessCluster;
let db: MurmurClient;

before(async () => {
  cluster = await ProcessCluster.create({ nodes: 3, lines: ["buckets:", ...AGREED, "  pending: { type: set }"] });
  await cluster.startAll();
  db = new MurmurClient({ nodes: [cluster.url("n1")], timeoutMs: PATIENCE_MS });
});
after(async () => {
  await db.close();
  await cluster.close();
});

test("the late write of a holder that was stopped for longer than its ttl is refused by its token", async () => {
  const holder = new Forked(HOLDER, ["1s", cluster.url("n2")]);
  const locks = db.bucket("locks");
  const jobs = db.bucket("jobs");
  try {
    const first = await holder.firstMessage<HolderReport>(hasField("token"));
    assert.ok(first !== undefined, holder.lastLines);
    holder.signal("SIGSTOP");
    const held = await locks.lock("daily", { ttl: "10s" });
    assert.ok(held.token > first.token);
    await jobs.put("report", "in time", { fence: held.token });
    const last = holder.firstMessage<HolderReport>(hasField("token"));
    holder.send({ goOn: true });
    holder.signal("SIGCONT");
    const { token } = first;
    assert.deepEqual(await last, { token, written: "fenced", renewed: "lock-lost", isAborted: true });
    assert.equal((await jobs.get("report")).value, "in time");
    await held.renew();
    await held.release();
  } finally {
    holder.signal("SIGKILL");
    await holder.ended;
  }
});

test("of many leaders at once there is one, and all others follow", async () => {
  let leaders = 0;
  const tokens: number[] = [];
  const lead = () =>
    db.bucket("locks").lead("scheduler", { ttl: "5s" }, async ({ token, signal }) => {
      assert.equal(++leaders, 1);
      tokens.push(token);
      await db.bucket("jobs").update<number>("led", (n = 0) => n + 1);
      assert.ok(!signal.aborted);
      leaders--;
      return tokens.length;
    });
  const results = await Promise.all(Array.from({ length: 5 }, lead));
  assert.deepEqual(results.toSorted(), [1, 2, 3, 4, 5]);
  assert.equal((await db.bucket("jobs").get("led")).value, 5);
  const rising = tokens.toSorted((a, b) => a - b);
  assert.deepEqual(tokens, rising);
});

test("the example of the outbox runs, and counts each sale once", async () => {
  const root = join(import.meta.dirname, "../../../");
  for (const count of [2, 4]) {
    const ran = await promisify(execFile)(process.execPath, [`${root}examples/shop.js`, cluster.url("n1")]);
    assert.equal(ran.stdout, `ordered: ${count}, sold: ${count}\n`);
  }
});

/** The buckets as a process sees them that is killed before its call number `last` is sent, or after its response. */
function dying(last: number, hasResponse: boolean): { process: Pick<MurmurClient, "bucket">; hasDied: () => boolean } {
  let calls = 0;
  const call = async (real: () => Promise<unknown>) => {
    const number = ++calls;
    const result = number < last || (number === last && hasResponse) ? await real() : undefined;
    if (number >= last) throw new Error("killed");
    return result;
  };
  const bucket = (name: string) =>
    new Proxy(db.bucket(name), {
      get:
        (real, method: "update") =>
        (...words: Parameters<Bucket["update"]>) =>
          call(() => real[method](...words)),
    });
  return { process: { bucket }, hasDied: () => calls >= last };
}

test("an outbox loses no event, and an inbox applies each once, at whatever step the publisher is killed", async () => {
  const published: { quantity: number }[] = [];
  const publish = async (event: { quantity: number }) => void published.push(event);
  const order = (quantity = 0) => ({ state: quantity + 1, event: { quantity: 1 } });
  let deaths = 0;
  for (const hasResponse of [false, true]) {
    for (let step = 1; step <= 5; step++) {
      const { process, hasDied } = dying(step, hasResponse);
      await new Outbox(process, publish).change("18", order).catch(() => {});
      if (hasDied()) deaths++;
      await new Outbox(db, publish).sweep();
    }
  }
  assert.equal(deaths, 8, "four calls, each not sent or not answered");
  const { value } = await db.bucket("orders").get<{ state: number; events: unknown[] }>("18");
  for (const event of published) {
    await applyOnce(db.bucket("stock"), "cups", event, (sold = 0) => sold + event.quantity);
  }
  const stock = await db.bucket("stock").get<{ state: number }>("cups");
  assert.deepEqual([stock.value?.state, value?.events], [value?.state, []]);
  assert.ok(published.length > (value?.state ?? 0), "events were repeated");
  assert.deepEqual((await db.bucket("pending").elements("orders")).value, []);
});

test("a first batch reads versions, and writes on them or on none", async (context) => {
  const plan = { bucket: "jobs", key: "plan" };
  const missing = { bucket: "jobs", key: "missing" };
  await db.bucket("jobs").put("plan", 1);
  const first = () => {
    const client = new MurmurClient({ nodes: [cluster.url("n2")], timeoutMs: PATIENCE_MS });
    context.after(() => client.close());
    return client;
  };
  const { reads } = await first().batch({ reads: [plan, missing] });
  const writes = [plan, missing].map((key, index) => {
    const read = reads[index];
    return { ...key, value: 2, version: read?.ok ? read.version : "unread" };
  });
  for (const outcome of ["written", "precondition-failed"]) {
    const results = await first().batch({ writes });
    assert.deepEqual(
      results.writes.map((each) => (each.ok ? "written" : each.error.code)),
      [outcome, outcome],
    );
  }
  await assert.rejects(first().bucket("jobs").delete("plan", { version: undefined }), { code: "precondition-failed" });
  await assert.rejects(first().bucket("users").put("ada", 1, { version: undefined }), { code: "type-mismatch" });
});

test("a test cluster takes the longest times of its options", async (context) => {
  const nodes = [{ id: "a", datacenter: "near" }];
  const longest = await startCluster({
    nodes,
    deadlineMs: TIMER_MS_MAX,
    distanceMs: TIMER_MS_MAX,
    partitions: undefined,
  });
  const client = new MurmurClient({ nodes: longest.urls, timeoutMs: TIMER_MS_MAX });
  context.after(() => Promise.all([client.close(), longest.stop()]));
  await longest.slow("a", { percent: 100, delayMs: TIMER_MS_MAX });
  await client.bucket("b").put("k", 1);
  assert.equal((await client.bucket("b").get("k", { hedge: "600h" })).value, 1);
});
