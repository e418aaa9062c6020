/** Locks and leaders on virtual time, in simulated clusters of agreed buckets. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import type { Lock } from "../../src/client/types/options.js";
import { type SimClient, SimLocks } from "./simulated-keys.js";

const TTL_MS = 1000;
const OPTIONS = { ttl: TTL_MS } as const;
/** One cluster for all tests: each has a lock of its own. */
const locks = new SimLocks("locks");

/** Notes when the signal of a lock fires, in true time. */
function abortedAt({ signal }: Pick<Lock, "signal">): { ms: number } {
  const noted = { ms: Number.POSITIVE_INFINITY };
  signal.addEventListener("abort", () => {
    noted.ms = locks.cluster.clock.nowMs();
  });
  return noted;
}

test("without a renewal the signal fires before another client has the lock, also with clocks that drift", async () => {
  for (const driftPpm of [-10_000, 10_000]) {
    const first = await locks.until(locks.client({ driftPpm }).lock("drift", OPTIONS));
    const aborted = abortedAt(first);
    const takenMs = locks.cluster.clock.nowMs();
    const second = await locks.until(locks.client({ driftPpm: -driftPpm }).lock("drift", OPTIONS));
    const nowMs = locks.cluster.clock.nowMs();
    assert.ok(aborted.ms < nowMs, `${aborted.ms} is before ${nowMs}`);
    assert.ok(nowMs - takenMs < 1.5 * TTL_MS, "the second client waits no longer than it has to");
    assert.ok(second.token > first.token);
    await assert.rejects(first.renew(), { code: "lock-lost" });
    await locks.until(first.release());
    await locks.until(second.renew());
    assert.ok(!second.signal.aborted, "the release of a lost lock changes nothing");
  }
});

test("a renewed lock stays, and after its release the next one is taken at once, with a higher token", async () => {
  const ada = locks.client();
  const bob = locks.client();
  let { token } = { token: 0 };
  for (let round = 0; round < 2; round++) {
    const held = await locks.until(ada.lock("renewed", OPTIONS));
    assert.ok(held.token > token);
    const next = bob.lock("renewed", OPTIONS);
    for (let renewals = 0; renewals < 3; renewals++) {
      await locks.run(0.6 * TTL_MS);
      await locks.until(Promise.all([held.renew(), held.renew()]));
    }
    await assert.rejects(locks.until(locks.client().lock("renewed", { ...OPTIONS, waitMs: 0 })), { code: "locked" });
    assert.ok(!held.signal.aborted);
    await locks.until(held.release());
    const releasedMs = locks.cluster.clock.nowMs();
    const second = await locks.until(next);
    assert.ok(locks.cluster.clock.nowMs() - releasedMs < 0.5 * TTL_MS);
    assert.ok(second.token > held.token && !held.signal.aborted);
    await locks.until(second.release());
    await assert.rejects(held.renew(), { code: "lock-lost" });
    token = second.token;
  }
});

test("a lost response loses no lock: neither when it is taken, nor renewed, nor released", async () => {
  const ada = locks.client();
  const bob = locks.client();
  ada.lostResponses = 1;
  const held = await locks.until(ada.lock("answers", OPTIONS));
  await assertHeld(bob);
  ada.lostResponses = 1;
  await locks.until(held.renew());
  await assertHeld(bob);
  ada.lostResponses = 3;
  await assert.rejects(locks.until(held.renew()), { code: "timeout" });
  await locks.until(held.renew());
  ada.lostResponses = 1;
  await locks.until(held.release());
  const { token } = await locks.until(bob.lock("answers", { ...OPTIONS, waitMs: 0 }));
  assert.ok(token > held.token);
});

async function assertHeld(other: SimClient): Promise<void> {
  await assert.rejects(locks.until(other.lock("answers", { ...OPTIONS, waitMs: 0 })), { code: "locked" });
}

test("a release that meets a renewal lets the next client in at once", async () => {
  const held = await locks.until(locks.client().lock("meeting", OPTIONS));
  const renewed = held.renew();
  await locks.until(Promise.allSettled([renewed, held.release()]));
  await locks.until(locks.client().lock("meeting", { ...OPTIONS, waitMs: 0 }));
});

test("a lock that somebody deletes is lost at the next renewal, and the signal fires then", async () => {
  const ada = locks.client();
  const bob = locks.client();
  const held = await locks.until(ada.lock("deleted", OPTIONS));
  const { version = "" } = await locks.until(bob.read("deleted"));
  await locks.until(bob.remove("deleted", version));
  const lost = { code: "lock-lost", detail: 'the lock "deleted" was taken by another client, or deleted' };
  await assert.rejects(locks.until(held.renew()), lost);
  assert.deepEqual([held.signal.aborted, held.signal.reason.code], [true, "lock-lost"]);
});

test("of clients that wait, one after the other gets the lock, and never two at once", async () => {
  let holders = 0;
  const tokens: number[] = [];
  const work = async (client: SimClient) => {
    const held = await client.lock("waiters", OPTIONS);
    assert.equal(++holders, 1);
    tokens.push(held.token);
    await new Promise<void>((resolve) => void client.world.after(0.3 * TTL_MS, resolve));
    holders--;
    await held.release();
  };
  await locks.until(Promise.all(Array.from({ length: 4 }, () => work(locks.client()))));
  assert.deepEqual(
    tokens,
    tokens.toSorted((a, b) => a - b),
  );
  assert.equal(new Set(tokens).size, 4);
});

test("an abort ends the waiting at once, and a lock that was just taken is given back", async () => {
  const held = await locks.until(locks.client().lock("abort", { ttl: "1h" }));
  const waiting = new AbortController();
  const late = locks.client().lock("abort", { ...OPTIONS, signal: waiting.signal });
  await locks.run(10);
  const reason = new Error("not needed any more");
  waiting.abort(reason);
  const nowMs = locks.cluster.clock.nowMs();
  await assert.rejects(locks.until(late), reason);
  assert.equal(locks.cluster.clock.nowMs(), nowMs);
  await locks.until(held.release());
  const taking = new AbortController();
  const client = locks.client();
  client.onWrite = () => taking.abort(reason);
  await assert.rejects(locks.until(client.lock("abort", { ...OPTIONS, signal: taking.signal })), reason);
  await locks.until(locks.client().lock("abort", { ...OPTIONS, waitMs: 0 }));
});

test("a leader renews its lock while its task runs, and gives it up when the task ends or throws", async () => {
  const ada = locks.client();
  const bob = locks.client();
  const later = (ms: number) => new Promise<void>((resolve) => void ada.world.after(ms, resolve));
  const failure = new Error("the task failed");
  for (const end of ["done", failure]) {
    let last = 0;
    let next: Promise<Lock> | undefined;
    const leading = ada.lead("leader", OPTIONS, async ({ token, signal }) => {
      last = token;
      next = bob.lock("leader", OPTIONS);
      await later(5 * TTL_MS);
      assert.ok(!signal.aborted);
      if (end === failure) throw failure;
      return end;
    });
    if (end === failure) await assert.rejects(locks.until(leading), failure);
    else assert.equal(await locks.until(leading), end);
    const endedMs = locks.cluster.clock.nowMs();
    const held = await locks.until(next as Promise<Lock>);
    assert.ok(held.token > last && locks.cluster.clock.nowMs() - endedMs < 0.5 * TTL_MS);
    await locks.until(held.release());
  }
  let writes = 0;
  ada.onWrite = () => writes++;
  await locks.run(5 * TTL_MS);
  assert.equal(writes, 0, "nothing is renewed after the end");
});

test("a leader stays when a node dies, and hears of a pause that was too long", async () => {
  const ada = locks.client();
  const bob = locks.client();
  const options = { ttl: "5s" };
  let abortedMs = 0;
  const leading = ada.lead("pause", options, async ({ signal }) => {
    await new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve()));
    abortedMs = locks.cluster.clock.nowMs();
  });
  await locks.run(TTL_MS);
  for (const node of locks.cluster.ids) {
    locks.cluster.crash(node);
    await locks.run(3000);
    locks.cluster.start(node);
    await locks.run(1000);
  }
  assert.equal(abortedMs, 0);
  ada.clock.pause();
  const held = await locks.until(bob.lock("pause", options));
  ada.clock.resume();
  await locks.until(leading);
  assert.ok(abortedMs > 0);
  await locks.until(held.renew());
});

test("a key with another value is never taken for a lock, and wrong options are refused", async () => {
  const client = locks.client();
  await locks.until(client.write("other", { state: "new" } as never, undefined));
  await assert.rejects(locks.until(client.lock("other", OPTIONS)), /"other" has a value that is no lock/);
  for (const ttl of ["10", 10, "30d", 2 ** 31, undefined])
    await assert.rejects(client.lock("other", { ttl: ttl as string }), /ttl is a duration from 100ms/);
  await assert.rejects(client.lock("other", { ...OPTIONS, waitMs: Number.NaN }), /waitMs/);
});

test("who only tries takes a dead holder's lock after its ttl and the skew of clocks, and never a living one's", async () => {
  const deadMs = TTL_MS + locks.cluster.config.limits.clockSkewMsMax;
  const tryOnce = (key: string) => locks.until(locks.client().lock(key, { ...OPTIONS, waitMs: 0 }));
  const dead = await locks.until(locks.client().lock("dead", OPTIONS));
  const living = locks.client();
  const leading = living.lead("living", OPTIONS, ({ signal }) => once(signal, "abort"));
  await locks.run(deadMs - 500);
  await assert.rejects(tryOnce("dead"), { code: "locked" });
  await locks.run(1000);
  assert.ok((await tryOnce("dead")).token > dead.token);
  await assert.rejects(tryOnce("living"), { code: "locked" });
  await locks.until(Promise.all([living.locks.close(), leading]));
});

test("a candidate sits out an outage, and has its error if its time ends before", async () => {
  const held = await locks.until(locks.client().lock("outage", { ttl: "1h" }));
  const client = locks.client();
  const candidate = client.lock("outage", OPTIONS);
  await locks.run(TTL_MS);
  client.isCutOff = true;
  await assert.rejects(locks.until(client.lock("outage", { ...OPTIONS, waitMs: 5000 })), { code: "connection" });
  await locks.until(held.release());
  client.isCutOff = false;
  client.lostResponses = 3;
  assert.ok((await locks.until(candidate)).token > held.token);
});

test("closing fires the signals, waits a second at most, and takes no lock from a holder at work", async () => {
  const ada = locks.client();
  const bob = locks.client();
  const options = { ttl: "1h", waitMs: 0 };
  const [busy, quick] = await locks.until(Promise.all([ada.lock("busy", options), ada.lock("quick", options)]));
  quick.signal.addEventListener("abort", () => quick.release());
  const closedMs = locks.cluster.clock.nowMs();
  const closing = ada.locks.close() as Promise<void>;
  assert.ok(busy.signal.aborted && quick.signal.aborted);
  await locks.until(closing);
  assert.equal(Math.round(locks.cluster.clock.nowMs() - closedMs), 1000);
  await locks.until(bob.lock("quick", options));
  await assert.rejects(locks.until(bob.lock("busy", options)), { code: "locked" });
});
