/** A script that uses the client ends by itself when its work is done, without `close`. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { CONTEXT, FakeCluster, reply } from "./fake-cluster.js";

const CLIENT = join(import.meta.dirname, "../../src/client/client.js");
/** Far longer than the script may take. */
const KILL_MS = 20_000;

let cluster: FakeCluster;
before(async () => {
  cluster = await FakeCluster.start(2);
  // Nobody learns the ring, and the first node never responds. The second ends the wait for a vote with a 404.
  cluster.answer = (_path, response) => {
    const { headers, socket } = response.req;
    if (headers.connection === "close" && socket.localPort === cluster.node("n2").port) reply(response, 404, {});
  };
  cluster.node("n1").instead = () => true;
  const results = [{ status: 404, context: CONTEXT }];
  cluster.node("n2").instead = ({ path }, response) => path === "/v1/batch" && reply(response, 200, { results });
});
after(() => cluster.stop());

const calls = {
  "a read that a second node has answered": "await b.get('k')",
  "a batch that a second node has answered": "await db.batch({ reads: [{ bucket: 'b', key: 'k' }], timeoutMs: 2000 })",
  "a write that was aborted": "await b.put('k', 1, { signal: AbortSignal.timeout(20) }).catch(() => {})",
  "a feed from now that nobody reads": "b.changes({ after: 'now' }); await new Promise((go) => setTimeout(go, 1000))",
  "a write that nobody waited for": "b.put('k', 1, { idempotencyKey: true, timeoutMs: 2000 })",
};

for (const [name, call] of Object.entries(calls)) {
  test(`a script ends after ${name}`, async () => {
    const nodes = JSON.stringify(cluster.urls.toReversed());
    const limits = "{ timeoutMs: 600_000, refreshTimeoutMs: 600_000, idleSocketMs: 600_000 }";
    const script = `
      import { MurmurClient } from ${JSON.stringify(CLIENT)}
      const db = new MurmurClient({ nodes: ${nodes}, limits: ${limits} })
      const b = db.bucket('b')
      ${call}
    `;
    const child = spawn(process.execPath, ["--input-type=module", "-e", script], {
      timeout: KILL_MS,
      stdio: "inherit",
    });
    assert.deepEqual(await once(child, "exit"), [0, null]);
  });
}
