/** A client in an application's test suite that has replaced the timers, as `jest.useFakeTimers()` does. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { ClusterClock } from "../../src/client/cluster/cluster-clock.js";
import { REAL_WORLD } from "../../src/client/time/world.js";
import { FakeCluster, LONG_MS } from "./fake-cluster.js";

test("under fake timers, a call goes on at another node, and ends at its deadline", {
  timeout: LONG_MS,
}, async (context) => {
  const cluster = await FakeCluster.start(2);
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: LONG_MS });
  context.after(() => db.close().then(() => cluster.stop()));
  await db.ready();
  context.mock.timers.enable({ apis: ["setTimeout", "setInterval", "setImmediate"] });

  let unanswered = 1;
  for (const id of ["n1", "n2"]) cluster.node(id).instead = ({ path }) => path.includes("/keys/") && unanswered-- > 0;
  await db.bucket("b").get("k");
  assert.equal(db.stats().hedgesSent, 1);

  unanswered = Number.POSITIVE_INFINITY;
  await assert.rejects(db.bucket("b").get("k", { timeoutMs: 50 }), { code: "timeout" });
});

test("a fake Date does not make the client forget the cluster's clock, without which it repeats no put", (context) => {
  context.mock.timers.enable({ apis: ["Date"], now: 0 });
  const clock = new ClusterClock(REAL_WORLD);
  // A time of asking in the future makes the round trip short under any load.
  clock.onRead(5000, REAL_WORLD.nowMs() + LONG_MS);
  context.mock.timers.tick(600_000);
  assert.notEqual(clock.nowUs(), undefined);
});

test("no file of the client uses the global timers", () => {
  const folder = new URL("../../../src/client/", import.meta.url);
  const files = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".ts"));
  const uses = files.flatMap((name) => {
    const text = readFileSync(new URL(name, folder), "utf8");
    const imported = /import \{([^}]*)\} from "[./]+(?:time\/)?real-timers\.js"/.exec(text)?.[1] ?? "";
    const called = text.match(/(?<![.\w])(set|clear)(Timeout|Interval|Immediate)(?=\()/g) ?? [];
    return called.filter((timer) => !imported.includes(timer)).map((timer) => `${name}: ${timer}`);
  });
  assert.deepEqual(uses, []);
});
