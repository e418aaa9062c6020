/** When `murmur export` gives up consensus, after a page of an agreed bucket has failed beside a node that lost its files. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { FakeNode, murmur, problem, reply } from "./harness.js";

const LOST_FILES = { failingDisk: { state: "deleted", detail: "store.db was deleted, moved or replaced" } };

/** Exports through n1, whose first page fails. Returns for each page whether it was asked for as a rescue. */
async function rescuesBeside(context: TestContext, ofN3: object): Promise<boolean[]> {
  const fakes = await Promise.all([FakeNode.start(), FakeNode.start(), FakeNode.start()]);
  context.after(() => Promise.all(fakes.map((fake) => fake.stop())));
  const nodes = fakes.map(({ url }, index) => {
    return { node: `n${index + 1}`, state: "up", host: "127.0.0.1", http: Number(new URL(url).port) };
  });
  const defaults = { type: "register", writes: "agreed", replication: 3 };
  const troubles = [LOST_FILES, {}, ofN3];
  const rescues: boolean[] = [];
  for (const [index, fake] of fakes.entries()) {
    const status = { cluster: "shop", self: `n${index + 1}`, nodes, buckets: [], defaults, ...troubles[index] };
    fake.instead = ({ path, query }, response) => {
      if (path === "/v1/cluster") return reply(response, 200, status);
      if (!query.has("entries")) return reply(response, 404, {});
      rescues.push(query.has("rescue"));
      if (rescues.length === 1) return problem(response, 503, "unavailable");
      return reply(response, 200, {
        keys: [],
        entries: [{ key: "a", value: btoa("1"), contentType: "text/plain" }],
        next: null,
      });
    };
  }

  const { code, stderr } = await murmur(["export", "codes", "--node", fakes[0].url]);
  assert.equal(code, 0, stderr);
  return rescues;
}

test("an export keeps consensus while the two other replicas can agree", async (context) => {
  assert.deepEqual(await rescuesBeside(context, {}), [false, false]);
});

test("an export goes on without consensus if one of the other replicas is not ready", async (context) => {
  const waitsFor = "0 of 64 partitions are here; the others are being fetched";
  assert.deepEqual(await rescuesBeside(context, { waitsFor }), [false, true]);
});
