/** A cluster that needs tokens: the client, the command and nodes that were down, each with real processes. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { start, temporaryFolder } from "../cli/harness.js";
import { DETECTS_FAILURES, PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";

test("a client and the command use tokens, and nodes that were down learn of new and revoked ones", async () => {
  const cluster = await startCluster({ tokens: { admin: ["admin"], shop: ["read", "write:carts"] } }, DETECTS_FAILURES);
  const clients: MurmurClient[] = [];
  const clientWith = (token: string | undefined, nodes = cluster.urls) => {
    const client = new MurmurClient({ nodes, timeoutMs: PATIENCE_MS, ...(token === undefined ? {} : { token }) });
    clients.push(client);
    return client;
  };
  try {
    const { admin = "", shop } = cluster.tokens;
    const db = clientWith(shop);
    await db.bucket("carts").put("ada", ["book"]);
    assert.deepEqual((await db.bucket("carts").get("ada")).value, ["book"]);
    await assert.rejects(db.bucket("users").put("ada", 1), { code: "forbidden", status: 403 });
    await assert.rejects(clientWith(undefined).bucket("carts").get("ada"), { code: "unauthorized", status: 401 });

    const file = join(temporaryFolder(), "admin.token");
    writeFileSync(file, `${admin}\n`, { mode: 0o600 });
    const murmur = async (...words: string[]) => {
      const ran = await start([...words, "--config", cluster.file, "--token-file", file]).ended;
      assert.equal(ran.code, 0, ran.stderr);
      return ran;
    };
    const revoked = (await murmur("token", "create", "old", "--role", "read")).stdout.trim();
    await cluster.kill("n3");
    const created = await murmur("token", "create", "new", "--role", "read");
    assert.match(created.stderr, /^n3 has not stored this/m);
    await murmur("token", "revoke", "old");
    await cluster.start("n3");
    const third = cluster.urls.slice(2);
    const known = clientWith(created.stdout.trim(), third);
    assert.deepEqual((await known.bucket("carts").get("ada")).value, ["book"]);
    for (const url of cluster.urls) {
      const { status } = await fetch(`${url}/v1/cluster`, { headers: { authorization: `Bearer ${revoked}` } });
      assert.equal(status, 401);
    }
  } finally {
    await Promise.all(clients.map((client) => client.close()));
    await cluster.stop();
  }
});
