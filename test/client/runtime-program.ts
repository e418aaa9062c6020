/** The application that runtimes.long.ts runs on each runtime. It must end by itself. */
import assert from "node:assert/strict";
import { MurmurClient } from "../../src/client/client.js";
import { Pool } from "../../src/client/connection/pool.js";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import { scrape } from "../../src/testing/load/scrape.js";

export interface Orders {
  readonly task: "use" | "distrust";
  readonly urls: readonly string[];
  readonly ca: string;
  readonly timeoutMs: number;
}

const { task, urls, ca, timeoutMs }: Orders = JSON.parse(process.argv[2] as string);
const token = "a-token-of-this-test";

/** Uses each kind of connection, with enough calls for the switch to frames. */
async function use(url: string): Promise<void> {
  const db = new MurmurClient({ nodes: [url], timeoutMs, ...(url.startsWith("https:") ? { ca } : {}) });
  const users = db.bucket("users");
  const keys = Array.from({ length: 2 * CLIENT_LIMITS.framesAfter }, (_, index) => `key-${index}`);
  const value = `${process.pid}`;
  for (const key of keys) await users.put(key, value);
  for (const found of await Promise.all(keys.map((key) => users.get(key)))) assert.equal(found.value, value);
  assert.equal((await users.keys()).keys.length, keys.length);
  for await (const change of users.changes({ after: "start" })) {
    if (change.kind === "put" && change.value === value) break;
  }

  await new Promise((resolve, reject) => {
    db.subscribe("news", resolve)
      .then(() => db.publish("news", value))
      .catch(reject);
  });
  await db.close();
}

/** Tries each way to connect. A client would not get beyond its first, so a pool is asked directly too. */
async function distrust(url: string): Promise<void> {
  const db = new MurmurClient({ nodes: [url], ca, token, timeoutMs: 300 });
  await Promise.all([assert.rejects(db.bucket("users").put("ada", 1)), assert.rejects(db.subscribe("news", () => {}))]);
  await db.close();

  const authorization = () => ["Authorization", `Bearer ${token}`];
  const pool = new Pool(url, { ...CLIENT_LIMITS, framesAfter: 0 }, () => {}, authorization, ca);
  const get = { method: "GET", path: "/", headers: [], body: undefined } as const;
  // A second connection might resume the session of a refused one.
  for (let round = 0; round < 2; round++) await new Promise((done) => pool.send(get, done));
  await new Promise((done) => pool.sendBulk(get, done));
  await new Promise((done) => pool.sendBulk({ ...get, isForFeed: true }, done));
  await new Promise((done) => pool.askOnNewConnection("/", done));
  await new Promise((done) => pool.openStream("/").on("error", done));
  pool.destroy();
  await assert.rejects(scrape([url], { token, ca }));
}

for (const url of urls) await (task === "use" ? use(url) : distrust(url));
process.stdout.write("done\n");
