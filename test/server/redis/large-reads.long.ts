/** Reads of many exact keys at three nodes, beside writers. core/agreement/transactions/untorn-read.test.ts has the rules. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Deadline } from "../../eventually.js";
import { DETECTS_FAILURES_SLOWLY } from "../../patience.js";
import { startCluster } from "../../patient-cluster.js";
import { RawClient, type Shown } from "./harness.js";

const names = (prefix: string, count: number) => Array.from({ length: count }, (_, index) => `${prefix}:${index}`);

/** Runs `write` again and again until `work` has ended. */
async function beside(write: (number: number) => Promise<unknown>, work: () => Promise<void>): Promise<void> {
  let isDone = false;
  const keepWriting = async () => {
    for (let number = 1, deadline = new Deadline(); !isDone; number++, deadline.check()) await write(number);
  };
  const working = work().finally(() => {
    isDone = true;
  });
  await Promise.all([working, keepWriting()]);
}

test("large reads of exact keys", async (context) => {
  const cluster = await startCluster({ redis: "exact" }, DETECTS_FAILURES_SLOWLY);
  context.after(() => cluster.stop());
  const clients = await Promise.all(cluster.urls.map((url) => RawClient.to(Number(new URL(url).port))));
  const [reader, writer] = clients as [RawClient, RawClient];
  /** The keys that the reader's node has read, and its snapshots, each of which is timed as a batch. */
  const countsOfReader = async () => {
    const metrics = await (await fetch(`${cluster.urls[0]}/metrics`)).text();
    const sumOf = (lines: RegExp) => metrics.matchAll(lines).reduce((sum, [, count]) => sum + Number(count), 0);
    return {
      reads: sumOf(/^murmur_reads_total\{.*\} (\d+)/gm),
      snapshots: sumOf(/^murmur_request_seconds_count\{operation="batch"\} (\d+)/gm),
    };
  };

  await context.test("a read of 100 keys is a snapshot, and so is a larger one in a MULTI", async () => {
    await reader.expect([["EXISTS", ...names("few", 100)], 0]);
    assert.deepEqual((await reader.pipeline(["MULTI", ["EXISTS", ...names("few", 300)], "EXEC"])).at(-1), [0]);
    assert.deepEqual(await countsOfReader(), { reads: 400, snapshots: 2 });
  });

  for (const count of [101, 1000, 1001]) {
    await context.test(
      `beside SETs, an MGET reads each of ${count} keys once without a snapshot, and no SET fails`,
      async () => {
        const keys = names(`single${count}`, count);
        const set = (number: number) => writer.expect([`SET ${keys[(number * 37) % count]} new`, "+OK"]);
        const before = await countsOfReader();
        await beside(set, async () => {
          for (let round = 0; round < 3; round++) await reader.expect([["MGET", ...keys], /^(new|,)*$/]);
        });
        assert.deepEqual(await countsOfReader(), { reads: before.reads + 3 * count, snapshots: before.snapshots });
      },
    );

    await context.test(`an MGET of ${count} keys shows no half of an MSET that INCRs have followed`, async () => {
      const keys = names(`pair${count}`, count);
      const [first, last] = [keys[0], keys.at(-1)];
      const setAndCount = (number: number) =>
        writer.expect(
          [`MSET ${first} ${10 * number} ${last} ${10 * number}`, "+OK"],
          [`INCR ${first}`, 10 * number + 1],
          [`INCR ${last}`, 10 * number + 1],
        );
      const msetOf = (value: Shown | undefined) => Math.floor(Number(value) / 10);
      await beside(setAndCount, async () => {
        for (let round = 0; round < 5; round++) {
          const values = await reader.ask(["MGET", ...keys]);
          if (Array.isArray(values)) assert.equal(msetOf(values[0]), msetOf(values.at(-1)));
          else assert.match(`${count} ${values}`, /^1001 -TRYAGAIN transactions changed these keys all the time/);
        }
      });
    });
  }
});
