/** Each call of the client has the policy that the table in docs/guarantees.md promises. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { type Bucket, MurmurClient } from "../../src/client/client.js";
import { type CallPolicy, policyOf } from "../../src/client/requests/call-policy.js";
import type { ClientDeps } from "../../src/client/shared.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { pageText } from "../pages.js";
import { PATIENCE_MS } from "../patience.js";

const BUCKETS = `buckets:
  hits: { type: counter }
  tags: { type: set }
  carts: { type: map }
  rows: { type: row }
  drafts: { type: siblings }
  events: { clientStamps: true, feed: true }
  jobs: { writes: agreed }
  people: { indexes: { byName: [name] } }`;

let node: OneNode;
let db: MurmurClient;
let background: MurmurClient;
/** The policies of the operations that have begun. */
let policies: CallPolicy[] = [];

async function watchedClient(priority: "normal" | "background"): Promise<MurmurClient> {
  // Without frames, each get is an operation.
  const limits = { framesAfter: 1_000_000 };
  const client = new MurmurClient({ nodes: [node.url], timeoutMs: PATIENCE_MS, priority, limits });
  await client.ready();
  const { shared } = client as unknown as { shared: ClientDeps };
  for (const underWay of [shared.underWay, shared.feedAdmission.underWay]) {
    const add = underWay.add.bind(underWay);
    underWay.add = (operation) => {
      if ("policy" in operation) policies.push(operation.policy as CallPolicy);
      return add(operation);
    };
  }
  return client;
}

before(async () => {
  node = await startOneNode(BUCKETS);
  db = await watchedClient("normal");
  background = await watchedClient("background");
  await db.bucket("events").put("k", 1);
  await eventually(() => find(db).then(Boolean, () => false));
});
after(async () => {
  await Promise.all([db.close(), background.close()]);
  await node.stop();
});

const b = (name: string): Bucket => db.bucket(name);
const find = (client: MurmurClient, limit?: number) =>
  client
    .bucket("people")
    .index("byName")
    .find({ equal: ["ada"], ...(limit && { limit }) });
const keysOf = (count: number) => Array.from({ length: count }, (_, index) => `k${index}`);
const ONCE = { idempotencyKey: true } as const;
const PUT = { bucket: "users", key: "k", value: 1 };
const ADD = { bucket: "hits", key: "k", op: { add: 1 } };

async function firstOf(items: AsyncGenerator<unknown>): Promise<void> {
  for await (const _ of items) break;
}

/** Calls by their names in the table. A name may be followed by a variant. */
type Calls = Record<string, () => Promise<unknown>>;

interface Case {
  readonly isHedged: boolean;
  readonly resend: CallPolicy["resend"];
  readonly calls: Calls;
}

/** A cell of "yes" or "no" needs no case for it. The others are quoted, so that a change of their words fails here. */
interface Row {
  readonly begins: string;
  readonly calls?: Calls;
  readonly cells?: readonly [hedged: string, sentAgain: string];
  readonly cases?: readonly Case[];
}

const smallPages = (client: () => MurmurClient): Calls => ({
  getMany: () => client().bucket("users").getMany(keysOf(100)),
  range: () => client().bucket("rows").range("k", { limit: 100 }),
  countCells: () => client().bucket("rows").countCells("k"),
  keys: () => client().bucket("users").keys(),
  entries: () => firstOf(client().bucket("users").entries({ limit: 100 })),
  find: () => find(client()),
});

const ROWS: readonly Row[] = [
  {
    begins: "`get`",
    calls: {
      get: () => b("users").get("k"),
      "get of a cell": () => b("rows").get("k", { sort: "a" }),
      "get in a session": () => db.session().bucket("users").get("k"),
      exists: () => b("users").exists("k"),
      count: () => b("hits").count("k"),
      elements: () => b("tags").elements("k"),
      fields: () => b("carts").fields("k"),
      has: () => b("tags").has("k", "a"),
      size: () => b("tags").size("k"),
      field: () => b("carts").field("k", "a"),
    },
  },
  {
    begins: "`getMany`",
    cells: ["counts, and up to 100 items, unless in the background", "yes"],
    cases: [
      { isHedged: true, resend: "always", calls: smallPages(() => db) },
      { isHedged: false, resend: "always", calls: smallPages(() => background) },
      {
        isHedged: false,
        resend: "always",
        calls: {
          getMany: () => b("users").getMany(keysOf(101)),
          range: () => b("rows").range("k", { limit: 101 }),
          keys: () => b("users").keys({ limit: 101 }),
          entries: () => firstOf(b("users").entries({ limit: 101 })),
          find: () => find(db, 101),
        },
      },
    ],
  },
  {
    begins: "`changes`",
    calls: {
      changes: () => firstOf(b("events").changes({ follow: false })),
      watch: () => firstOf(b("events").watch("k")),
    },
  },
  {
    begins: "`put` and `delete` of a register",
    cells: [
      "up to 64 KiB, unless it has a `stamp`",
      "with a `stamp`, or once the client knows the bucket's type and the cluster's clock",
    ],
    cases: [
      {
        isHedged: false,
        resend: "always",
        calls: {
          put: () => b("events").put("s", 1, { stamp: Date.now() * 1000 }),
          delete: () => b("events").delete("s", { stamp: Date.now() * 1000 }),
        },
      },
      {
        isHedged: true,
        resend: "if-stamped",
        calls: {
          put: () => b("users").put("k", 1),
          "put of a cell": () => b("rows").put("k", 1, { sort: "a" }),
          delete: () => b("users").delete("k"),
        },
      },
      { isHedged: false, resend: "if-stamped", calls: { put: () => b("users").put("k", 1, { hedge: "never" }) } },
    ],
  },
  {
    begins: "writes in an agreed bucket",
    calls: {
      put: () => b("jobs").put("k", 1),
      create: () => b("jobs").create("new", 1),
      delete: () => b("jobs").delete("k"),
      transact: () => db.transact({ writes: [{ ...PUT, bucket: "jobs" }] }),
      transaction: () =>
        db.transaction(async (tx) => {
          await tx.getMany("jobs", ["a", "b"]);
          tx.put("jobs", "a", 1);
        }),
    },
  },
  {
    begins: "`put` of siblings",
    calls: { put: () => b("drafts").put("k", 1), delete: () => b("hits").delete("k") },
  },
  {
    begins: "`add`",
    calls: {
      add: () => b("hits").add("k", 1),
      addMany: () => b("hits").addMany([["k", 1]]),
      addTo: () => b("tags").addTo("k", "a"),
      editSet: () => b("tags").editSet("k", { add: ["b"] }),
      editMap: () => b("carts").editMap("k", { set: { a: 1 } }),
    },
  },
  {
    begins: "`removeFrom`",
    calls: {
      removeFrom: () => b("tags").removeFrom("k", "a"),
      editSet: () => b("tags").editSet("k", { remove: ["b"] }),
      editMap: () => b("carts").editMap("k", { remove: ["a"] }),
    },
  },
  {
    begins: "any of these writes",
    cells: ["as without it", "yes"],
    cases: [
      { isHedged: true, resend: "always", calls: { delete: () => b("users").delete("k", ONCE) } },
      {
        isHedged: false,
        resend: "always",
        calls: {
          put: () => b("drafts").put("k", 1, ONCE),
          add: () => b("hits").add("k", 1, ONCE),
          addMany: () => b("hits").addMany([["k", 1]], ONCE),
          removeFrom: () => b("tags").removeFrom("k", "a", ONCE),
        },
      },
    ],
  },
  {
    begins: "`deleteCells`",
    calls: {
      deleteCells: () => b("rows").deleteCells("k"),
      deleteAllCells: () => b("rows").deleteAllCells("k"),
      clearCells: () => b("rows").clearCells("k"),
    },
  },
  {
    begins: "`batch`",
    cells: ["as `getMany`, if it only reads", "if all its items are"],
    cases: [
      {
        isHedged: true,
        resend: "always",
        calls: { batch: () => db.batch({ reads: [{ bucket: "users", key: "k" }] }) },
      },
      { isHedged: false, resend: "always", calls: { batch: () => db.batch({ writes: [{ ...ADD, ...ONCE }] }) } },
      {
        isHedged: false,
        resend: "if-stamped",
        calls: { batch: () => db.batch({ writes: [PUT, { ...ADD, ...ONCE }] }) },
      },
      { isHedged: false, resend: "never", calls: { batch: () => db.batch({ writes: [PUT, ADD] }) } },
    ],
  },
];

/** The cells of each row of the table, without the targets of links. */
const TABLE = (pageText("docs/guarantees.md").match(/^\| call \|.*\n.*\n((?:\|.*\n)+)/m)?.[1] ?? "")
  .trimEnd()
  .split("\n")
  .map((line) =>
    line
      .replaceAll(/\[([^\]]*)\]\([^)]*\)/g, "$1")
      .split("|")
      .slice(1, -1)
      .map((cell) => cell.trim()),
  );

test("each row of the table is tried", () => {
  assert.equal(TABLE.length, ROWS.length);
});

for (const [index, { begins, calls = {}, cells, cases }] of ROWS.entries()) {
  test(`the row that begins with ${begins} has the policy of its calls`, async () => {
    const [names = "", , , hedged, sentAgain] = TABLE[index] ?? [];
    assert.ok(names.startsWith(begins), names);
    if (cells === undefined) assert.match(`${hedged} ${sentAgain}`, /^(yes|no) (yes|no)$/);
    else assert.deepEqual([hedged, sentAgain], cells);
    const all = cases ?? [{ isHedged: hedged === "yes", resend: sentAgain === "yes" ? "always" : "never", calls }];

    const tried = all.flatMap((each) => Object.keys(each.calls));
    const named = [...names.matchAll(/`(\w+)`/g)].map(([, name]) => name as string);
    assert.deepEqual(
      named.filter((name) => name !== "idempotencyKey" && !tried.includes(name)),
      [],
    );

    for (const { isHedged, resend, calls } of all) {
      for (const [name, call] of Object.entries(calls)) {
        policies = [];
        await call();
        assert.ok(policies.length > 0, `${name} has sent nothing`);
        for (const policy of policies)
          assert.deepEqual([policy.hedge !== "never", policy.resend], [isHedged, resend], name);
      }
    }
  });
}

const NORMAL = { priority: "normal", mayHedge: true } as const;

test("only brief requests of normal priority count toward the lag of a node", () => {
  for (const [traits, work] of [
    [{ kind: "key", isWrite: false }, "read"],
    [{ kind: "key", isWrite: true, safeguard: "stamped" }, "write"],
    [{ kind: "key", isWrite: true }, "unsafe-write"],
    [{ kind: "bulk", isWrite: false, isBrief: true }, "read"],
    [{ kind: "bulk", isWrite: true, isBrief: true, safeguard: "idempotent" }, "write"],
    [{ kind: "bulk", isWrite: false }, "untimed"],
  ] as const) {
    assert.equal(policyOf(traits, NORMAL).work, work);
    assert.equal(policyOf(traits, { ...NORMAL, priority: "background" }).work, "untimed");
  }
});

test("the call or the client can turn hedges off, and feeds pay from a budget of their own", () => {
  const page = { kind: "bulk", isWrite: false, isBrief: true, page: "range" } as const;
  for (const traits of [page, { kind: "key", isWrite: false } as const]) {
    assert.equal(policyOf({ ...traits, hedge: "never" }, NORMAL).hedge, "never");
    assert.equal(policyOf(traits, { ...NORMAL, mayHedge: false }).hedge, "never");
    assert.equal(policyOf(traits, NORMAL).budget, "calls");
  }
  assert.equal(policyOf({ kind: "bulk", isWrite: false, isForFeed: true }, NORMAL).budget, "feeds");
});
