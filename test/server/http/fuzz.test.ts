/**
 * Thousands of requests of garbage: each is answered by a documented refusal, or its connection is closed. There is
 * never an internal error, and the server survives.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../../src/util/seeded-random.js";
import { HttpGarbage, verdictOn } from "../../cluster/torture/garbage-http.js";
import { SEED } from "../../seed.js";
import { startEdge } from "./harness.js";

const REQUESTS = process.env.MURMUR_REQUIRE_ALL === "1" ? 4000 : 1000;
const AT_ONCE = 32;

test(`${REQUESTS} pieces of garbage are refused, and the server survives`, async () => {
  const edge = await startEdge({ limits: { drainMsMax: 10 } });
  const garbage = new HttpGarbage(new SeededRandom(SEED));
  // Sends one piece and ends the sending side, so that the node does not wait for missing bytes.
  const provoke = async (bytes: Buffer) => {
    const sent = JSON.stringify(bytes.toString("latin1"));
    verdictOn(await edge.raw(bytes, true), (complaint) => assert.fail(`seed ${SEED}: ${sent}: ${complaint}`));
  };
  for (let sent = 0; sent < REQUESTS; sent += AT_ONCE) {
    await Promise.all(Array.from({ length: AT_ONCE }, () => provoke(garbage.next())));
  }
  assert.equal((await edge.ask("PUT", "/v1/buckets/users/keys/after", { body: "all" })).status, 204);
  assert.equal((await edge.ask("GET", "/v1/buckets/users/keys/after")).body.toString(), "all");
  assert.deepEqual(edge.warnings, []);
  await edge.stop();
});
