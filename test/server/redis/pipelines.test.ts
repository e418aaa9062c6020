/** The codes of errors in a pipeline. go-redis sends a whole pipeline again if its first reply has certain codes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { encoded, lua, nodeFor } from "./harness.js";

/** A command that fails with this error. A single node never lacks replicas; resent-pipelines.long.ts has five. */
const failingWith = (error: string): string[] => [...lua("return { err = ARGV[1] }", "1 x:failing"), error];
const REFUSED = failingWith("NOREPLICAS too few");
const PLAIN = /^-NOREPLICAS /;
const MARKED = /^-PIPELINED NOREPLICAS /;

test("an error after which a client resends its pipeline is not given before a write", async (context) => {
  const { open, url } = await nodeFor(context);
  const client = await open();
  const manyReads = Array.from({ length: 600 }, () => "GET a");

  await context.test("without a later write, the code stays", async () => {
    await client.expect([REFUSED, PLAIN]);
    assert.match(String((await client.pipeline([REFUSED, "GET a", "PING"]))[0]), PLAIN);
    assert.match(String((await client.pipeline(["INCR before", REFUSED]))[1]), PLAIN);
  });

  await context.test("before a write the code changes, and the write is made", async () => {
    for (const [commands, last] of [
      [["INCR a"], 1],
      [["GET a", "INCR a"], 2],
      [["MULTI", "INCR a", "EXEC"], [3]],
      [[...manyReads, "INCR a"], 4],
      [[lua("return redis.call('INCR', KEYS[1])", "1 x:a")], 1],
      [["PUBLISH news hello"], 0],
      [["FLUSHDB"], "+OK"],
    ] as const) {
      const replies = await client.pipeline([REFUSED, ...commands]);
      assert.match(String(replies[0]), MARKED, String(commands.at(-1)));
      assert.deepEqual(replies.at(-1), last);
    }
    await client.expect([REFUSED, PLAIN]);
  });

  await context.test("a command that has arrived in part may be a write", async () => {
    const write = encoded(["INCR", "cut"]);
    for (let cut = 1; cut < write.length; cut++) {
      client.socket.write(encoded(REFUSED) + write.slice(0, cut));
      assert.match(String(await client.next()), MARKED, `after ${cut} bytes`);
      client.socket.write(write.slice(cut));
      assert.equal(await client.next(), cut);
    }
  });

  await context.test("all codes change that go-redis repeats, and no other", async () => {
    const firstReplyTo = async (error: string) => (await client.pipeline([failingWith(error), "INCR b"]))[0];
    for (const code of ["TRYAGAIN", "LOADING", "READONLY", "MASTERDOWN", "CLUSTERDOWN"]) {
      assert.equal(await firstReplyTo(`${code} now`), `-PIPELINED ${code} now`);
    }
    const long = `TRYAGAIN ${"x".repeat(5000)}`;
    assert.equal(await firstReplyTo(long), `-PIPELINED ${long}`);
    assert.equal(await firstReplyTo("SOLDOUT now"), "-SOLDOUT now");
  });

  await context.test("the metric counts the cause, which the alerts match", async () => {
    const count = async () => {
      const metrics = await (await fetch(`${url}/metrics`)).text();
      return Number(/^murmur_redis_errors_total\{code="NOREPLICAS"\} (\d+)$/m.exec(metrics)?.[1]);
    };
    const before = await count();
    assert.ok(before > 0);
    await client.pipeline([REFUSED, "INCR c"]);
    assert.equal(await count(), before + 1);
  });
});
