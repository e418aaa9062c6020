/** A response says that its request has waited for its turn, so that the client does not take the node for slow. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { eventually } from "../../eventually.js";
import { startOneNode } from "../../one-node.js";

test("a put and a commit that wait for the next run of a refused call say so", async (context) => {
  const { url, db, stop } = await startOneNode("buckets: { jobs: { writes: agreed } }");
  context.after(stop);
  await db.bucket("jobs").put("a", 0);
  const put = (headers: Record<string, string>) =>
    fetch(`${url}/v1/buckets/jobs/keys/a`, { method: "PUT", headers, body: "1" });
  const body = JSON.stringify({ writes: [{ bucket: "jobs", key: "a", value: "MQ==" }] });
  const commit = () =>
    fetch(`${url}/v1/transaction`, { method: "POST", headers: { "Content-Type": "application/json" }, body });

  for (const write of [() => put({ "Murmur-Call": "winner 0 0", "If-Match": "*" }), commit]) {
    await eventually(async () => !(await write()).headers.has("murmur-turn"));
    // On a busy machine, the loser's turn may be over before the write arrives.
    await eventually(async () => {
      assert.equal((await put({ "Murmur-Call": "loser 0 50", "If-None-Match": "*" })).status, 412);
      const response = await write();
      assert.ok(response.ok, await response.text());
      return response.headers.get("murmur-turn") === "waited";
    });
  }
});
