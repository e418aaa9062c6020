/** The client rewords only what a node has said, and never its caller's text. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { failureOf } from "../../src/cli/connection/cluster.js";
import { MurmurClient, type MurmurError } from "../../src/client/client.js";
import { WORDINGS } from "../../src/client/explanations/client-words.js";
import { writeTokens } from "../../src/testing/tokens.js";
import { temporaryFolder } from "../cli/harness.js";
import { type OneNode, startOneNode } from "../one-node.js";

type Call = (db: MurmurClient) => Promise<unknown>;

let node: OneNode;
let guarded: OneNode;
let writeOnlyToken: string | undefined;
before(async () => {
  node = await startOneNode(`limits: { siblingsMax: 2 }
buckets:
  users: { indexes: { byName: [name] } }
  carts: { type: siblings }
  jobs: { writes: agreed }
  visits: { type: counter }
  tags: { type: set }
  tallies: { type: row, cells: counter }`);
  const { file: tokensFile, tokens } = writeTokens(temporaryFolder(), { writer: ["write"] });
  writeOnlyToken = tokens.writer;
  guarded = await startOneNode(`security: ${JSON.stringify({ tokensFile })}\nbuckets: { visits: { type: counter } }`);
});
after(() => Promise.all([node.stop(), guarded.stop()]));

function detailOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => "no error",
    (error: MurmurError) => error.detail,
  );
}

const reuseKey: Call = async (db) => {
  for (const by of [1, 2]) await db.bucket("visits").add("k", by, { idempotencyKey: "same" });
};

const addSiblings: Call = async (db) => {
  const { context } = await db.bucket("carts").get("k");
  for (const value of [1, 2, 3, 4]) await db.bucket("carts").put("k", value, { context });
};

const readFormerFeed: Call = async (db) => {
  await db.createBucket("news", { feed: true });
  await db.bucket("news").put("k", 1);
  let cursor: string | undefined;
  for await (const change of db.bucket("news").changes({ follow: false })) cursor = change.cursor;
  await db.dropBucket("news");
  await db.createBucket("news", { feed: true });
  await db.bucket("news").changes({ after: cursor, reset: false, follow: false }).next();
};

const resetBusyCounter: Call = async (db) => {
  const visits = db.bucket("visits");
  const { context } = await visits.add("busy", 10);
  await visits.add("busy", 3);
  await visits.delete("busy", { context });
};

const REFUSED: readonly (readonly [Call, ofClient: RegExp])[] = [
  [(db) => db.bucket("users").range("k"), /as with `db\.createBucket\(NAME, { type: 'row' }\)`$/],
  [(db) => db.bucket("users").changes().next(), /`db\.alterBucket\('users', { feed: true }\)`/],
  [(db) => db.alterBucket("missing", { ttl: "1h" }), /`db\.createBucket\('missing'\)`/],
  [(db) => db.createBucket("users", { type: "counter" }), /entries\(\) can copy .* `db\.dropBucket\('users'\)`/],
  [(db) => db.bucket("jobs").index("none").find(), /`db\.createIndex\(/],
  [
    (db) => db.bucket("users").touch("k", { sort: "s" }),
    /^a register bucket holds whole values, and this call is for counters/,
  ],
  [(db) => db.bucket("tallies").get("k"), /eachCell\(\) reads/],
  [(db) => db.bucket("tallies").delete("k"), /deleteAllCells\(\) deletes/],
  [(db) => db.bucket("tallies").clearCells("k"), /page by page, with deleteAllCells\(\)$/],
  [(db) => db.bucket("jobs").put("k", 1, { fence: -1 }), /the token of a lock/],
  [(db) => db.bucket("jobs").put("k", 1, { version: "AAAA", ifAbsent: true }), /version or ifAbsent, not both/],
  [(db) => db.bucket("users").put("k", 1, { ifAbsent: true }), /^a conditional write is for/],
  [(db) => db.bucket("users").put("k", 1, { context: "AAAA" }), /^context is /],
  [(db) => db.bucket("visits").add("k", 1, { idempotencyKey: '""' }), /^idempotencyKey: takes/],
  [(db) => db.bucket("users").get("k", { readRepair: "often" as never }), /^readRepair takes/],
  [
    (db) =>
      db
        .bucket("users")
        .index("byName")
        .find({ prefix: 17 as never }),
    /takes a string, not 17$/,
  ],
  [(db) => db.bucket("tags").editSet("k", { colour: [] } as never), /^the argument: unknown field/],
  [reuseKey, /^this idempotencyKey was used/],
  [
    (db) =>
      db
        .batch({ writes: [{ bucket: "visits", key: "k", op: { add: 3 }, idempotencyKey: "same" }] })
        .then(({ writes }) => Promise.reject(Object(writes[0]).error)),
    /^this idempotencyKey was used/,
  ],
  [resetBusyCounter, /subtract it as with add\(key, -value, /],
  [addSiblings, /get\(\) the key, and put\(\)/],
  [readFormerFeed, /after: 'start'/],
];

const SHOWING_NEW_VALUES: readonly Call[] = [
  (db) => db.bucket("visits").add("k", 1),
  (db) => db.batch({ writes: [{ bucket: "visits", key: "k", op: { add: 1 } }] }),
];

test("each wording translates a sentence of a real node, which the CLI gets as it is", async () => {
  const ofNodes: string[] = [];
  const unexpected: string[] = [];
  const check = async ({ url }: OneNode, call: Call, ofClient: RegExp, token?: string) => {
    const options = { nodes: [url], timeoutMs: 30_000, token };
    const db = new MurmurClient(options);
    const detail = await detailOf(call(db));
    if (!ofClient.test(detail)) unexpected.push(`${ofClient}: ${detail}`);
    const forCli = new MurmurClient({ ...options, headersFor: () => ({}) });
    ofNodes.push(await detailOf(call(forCli)));
    await Promise.all([db.close(), forCli.close()]);
  };
  for (const [call, ofClient] of REFUSED) await check(node, call, ofClient);
  await check(guarded, (db) => db.bucket("b").get("k"), /the option `token`; `murmur token create` makes a token/);
  for (const call of SHOWING_NEW_VALUES)
    await check(guarded, call, /ask for none with { return: 'minimal' }$/, writeOnlyToken);

  const unused = WORDINGS.filter(([pattern]) => !ofNodes.some((detail) => pattern.test(detail)));
  assert.deepEqual({ unexpected, unused }, { unexpected: [], unused: [] });
});

test("the caller's text stays as it is, in the client's own errors and in those of a node", async () => {
  for (const text of [
    "pay:Idempotency-Key:7",
    'a " and an Idempotency-Key',
    "it lacks its If-Match header",
    "`murmur bucket drop x`; after=start",
    "add: takes an integer",
    "with ?sort=",
  ]) {
    const quoted = JSON.stringify(text);
    const validate = () => ({ issues: [{ message: text }] });
    const schema = { "~standard": { version: 1, vendor: "test", validate } } as const;
    const own = await detailOf(node.db.bucket("users", { schema }).put(text, {}));
    assert.ok(own.includes(quoted) && own.endsWith(text), own);

    const detail = await detailOf(node.db.bucket("users").put("k", 1, { ttl: text }));
    assert.ok(detail.includes(quoted), detail);
    assert.ok(failureOf({ code: "bad-request", detail }).message.includes(quoted));
  }
  assert.match(await detailOf(node.db.alterBucket("Idempotency-Key", { ttl: "1h" })), /no bucket Idempotency-Key:/);
});
