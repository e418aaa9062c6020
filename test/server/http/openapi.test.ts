/** `/openapi.json` accepts every legal request, and describes every answer. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import * as fc from "fast-check";
import { type Operation, PARAMETERS } from "../../../src/api/parameters.js";
import { PROBLEMS } from "../../../src/api/problem.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { NO_BYTES, utf8 } from "../../../src/util/bytes.js";
import { Described, type Description } from "./described.js";
import { startEdge, type TestEdge } from "./harness.js";

let edge: TestEdge;
let described: Described;
before(async () => {
  edge = await startEdge();
  described = new Described((await edge.ask("GET", "/openapi.json")).json as unknown as Description);
});
after(() => edge.stop());

const ENVELOPE = { accept: "application/vnd.murmur+json" };
const KEYS = "/v1/buckets/{bucket}/keys/{key}";

/** The operations that take parameters, by their names in api/query.ts. */
const OPERATIONS: Readonly<Record<Operation, string>> = {
  read: `get ${KEYS}`,
  put: `put ${KEYS}`,
  post: `post ${KEYS}`,
  delete: `delete ${KEYS}`,
  list: "get /v1/buckets/{bucket}/keys",
  find: "get /v1/buckets/{bucket}/indexes/{index}",
  range: "get /v1/buckets/{bucket}/partitions/{key}",
  "range-delete": "delete /v1/buckets/{bucket}/partitions/{key}",
  changes: "get /v1/buckets/{bucket}/changes",
};

const level = fc.constantFrom("ONE", "quorum", "Each_Quorum", "2");
const duration = fc.constantFrom("1ms", "500ms", "2s");
const text = fc.string({ unit: "grapheme", minLength: 1, maxLength: 9 }).filter((each) => Buffer.byteLength(each) < 99);

/** Legal values of each query parameter. `after` needs a real page, and `repeated` a header. */
const VALUES: Readonly<Record<string, fc.Arbitrary<string>>> = {
  r: level,
  w: level,
  timeout: duration,
  wait: duration,
  ttl: duration,
  sort: text,
  from: text,
  to: text,
  limit: fc.integer({ min: 1, max: 100 }).map(String),
  stamp: fc.integer({ min: 2 ** 50, max: 2 ** 50 + 9 }).map(String),
  readRepair: fc.constant("never"),
  merge: fc.constant("never"),
  hedge: fc.constantFrom("p95", "10ms", "min(p99,50ms)", "never"),
};

test("every legal query parameter is accepted by the description, and by the node", async () => {
  edge.store.featuresInEffect = new Map([
    ["stamped", { feed: { number: 1, sinceMs: 0 }, indexes: [{ name: "byA", fields: ["a"], number: 1 }] }],
  ]);
  const view = { contents: [{ contentType: "application/json", value: utf8('{"a":1}') }], context: EMPTY_CONTEXT };
  edge.store.findOutcome = {
    ok: true,
    items: [{ key: utf8("ada"), sort: NO_BYTES, view }],
    next: utf8("place"),
    rounds: 1,
  };
  const operations = fc.constantFrom(...(Object.keys(OPERATIONS) as Operation[]));
  const requests = operations.chain((operation) => {
    const names = [...PARAMETERS[operation].keys()].filter((name) => name in VALUES);
    const values = Object.fromEntries(names.map((name) => [name, VALUES[name] as fc.Arbitrary<string>]));
    return fc.tuple(fc.constant(operation), fc.record(values, { requiredKeys: [] }));
  });
  await fc.assert(
    // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: This function is older than the limit.
    fc.property(requests, async ([operation, values]) => {
      const name = OPERATIONS[operation];
      const [method, template] = name.split(" ") as [string, string];
      const { sort, ...others } = values;
      // The bounds of a query of an index are JSON.
      for (const bound of operation === "find" ? ["from", "to"] : []) others[bound] &&= JSON.stringify(others[bound]);
      if (operation === "list" && others.merge !== undefined) others.entries = "true";
      const isRow = sort !== undefined || operation.startsWith("range");
      const bucket = isRow ? "row" : operation === "post" ? "visits" : "stamped";
      const query = Object.entries(bucket === "stamped" ? others : values).filter(
        ([each, value]) => value !== undefined && (!isRow || each !== "stamp"),
      );
      if (isRow && operation === "post") return;
      for (const [each, value] of query) {
        described.checkParameter(name, each === "r" || each === "w" ? "consistency" : each, value as string);
      }
      const path = template.replace("{bucket}", bucket).replace("{key}", "ada").replace("{index}", "byA");
      const headers = operation === "post" ? { "content-type": "application/json" } : {};
      const sent = operation === "post" || operation === "put" ? { body: '{"add":1}', headers } : {};
      const answer = await edge.ask(
        method.toUpperCase(),
        `${path}?${new URLSearchParams(query as [string, string][])}`,
        sent,
      );
      assert.ok([200, 204, 404].includes(answer.status), `${name} ${JSON.stringify(query)}: ${answer.body}`);
      described.checkAnswer(name, answer);
    }),
    { seed: 1, numRuns: 30 },
  );
});

test("the lowest fencing token is accepted by the description, and by the node", async () => {
  for (const method of ["put", "delete"]) {
    described.checkParameter(`${method} ${KEYS}`, "fence", "0");
    const answer = await edge.ask(method.toUpperCase(), "/v1/buckets/locks/keys/ada?fence=0");
    assert.equal(answer.status, 204, String(answer.body));
  }
});

const amount = fc.integer({ min: -9, max: 2 ** 52 });
const setChange = fc.record(
  { add: fc.uniqueArray(text, { maxLength: 3 }), remove: fc.constant(["removed"]) },
  { requiredKeys: ["add"] },
);

/** A change of a map. Each section has names of its own, because a request changes a field once. */
const { map: mapChange } = fc.letrec<{ map: object }>((tie) => {
  const fields = (prefix: string, value: fc.Arbitrary<unknown>) =>
    fc.dictionary(
      text.map((name) => `${prefix}${name}`),
      value,
      { maxKeys: 2 },
    );
  const sections = {
    set: fields("r", fc.constantFrom<unknown>(null, true, -1.5, 2 ** 52, "text", [1, { "": [] }])),
    counters: fields("c", amount),
    sets: fields("s", setChange),
    remove: fc.uniqueArray(
      text.map((name) => `x${name}`),
      { maxLength: 2 },
    ),
  };
  const flat = fc.record(sections, { requiredKeys: ["remove"] });
  return {
    map: fc.oneof(
      { depthSize: "small" },
      flat,
      fields("m", tie("map")).map((maps) => ({ maps })),
    ),
  };
});

/** Legal operations, with the buckets that take them. */
const changes = fc.oneof(
  amount.map((add) => ["visits", { add }] as const),
  setChange.map((change) => ["tags", change] as const),
  mapChange.map((change) => ["profiles", change] as const),
);

test("every legal operation is accepted by the description, and by the node", async () => {
  await fc.assert(
    fc.property(changes, async ([bucket, change]) => {
      described.checkBody(`post ${KEYS}`, change);
      const sent = { body: JSON.stringify(change), headers: { "content-type": "application/json" } };
      const answer = await edge.ask("POST", `/v1/buckets/${bucket}/keys/${Math.random()}`, sent);
      assert.equal(answer.status, 200, `${sent.body}: ${answer.body}`);
      described.checkAnswer(`post ${KEYS}`, answer);
    }),
    { seed: 1, numRuns: 30 },
  );
});

test("every legal batch is accepted by the description, and by the node", async () => {
  const value = fc.uint8Array({ maxLength: 9 }).map((bytes) => Buffer.from(bytes).toString("base64"));
  const put = fc.record({ value, contentType: text.map(() => "a/b"), ttl: duration }, { requiredKeys: ["value"] });
  const write = fc.oneof(
    put.map((fields) => ({ bucket: "users", ...fields })),
    changes.map(([bucket, op]) => ({ bucket, op, delete: null })),
    fc.constant({ bucket: "users", delete: true }),
    put.map((fields) => ({ bucket: "row", sort: "a", ...fields })),
  );
  const read = fc.constantFrom({ bucket: "users", key: "ada" }, { bucket: "row", key64: "YWRh", sort: "a" });
  const levels = fc.oneof(level, fc.constantFrom(1, 2));
  const options = {
    r: levels,
    w: levels,
    timeoutMs: fc.integer({ min: 1, max: 2000 }),
    partial: fc.boolean(),
    readRepair: VALUES.readRepair,
    merge: VALUES.merge,
    hedge: VALUES.hedge,
    return: fc.constantFrom("minimal", "representation"),
  };
  const batches = fc.record(
    { reads: fc.array(read, { maxLength: 3 }), writes: fc.array(write, { maxLength: 3 }), ...(options as object) },
    { requiredKeys: ["reads"] },
  ) as fc.Arbitrary<{ writes?: object[] }>;
  await fc.assert(
    fc.property(batches, async (batch) => {
      const writes = batch.writes?.map((each, index) => ({ ...each, key: `${Math.random()} ${index}` }));
      const body = writes === undefined ? batch : { ...batch, writes };
      described.checkBody("post /v1/batch", body);
      const sent = { body: JSON.stringify(body), headers: { "content-type": "application/json" } };
      const answer = await edge.ask("POST", "/v1/batch", sent);
      assert.equal(answer.status, 200, `${sent.body}: ${answer.body}`);
      described.checkAnswer("post /v1/batch", answer);
    }),
    { seed: 1, numRuns: 30 },
  );
});

test("the answers of every operation are described, refusals too", async () => {
  const pathOf = (template: string) => {
    const bucket = template.includes("partitions") ? "row" : "carts";
    return template.replace("{bucket}", bucket).replace("64/{key}", "64/YWRh").replace("{key}", "ada");
  };
  for (const value of ["one", "two"]) await edge.ask("PUT", "/v1/buckets/carts/keys/ada", { body: value });
  for (const operation of described.operations) {
    const [method, template] = operation.split(" ") as [string, string];
    const others = template === KEYS ? [ENVELOPE, { accept: "application/json" }] : [{ host: "other.example" }];
    for (const headers of [{}, ...others]) {
      described.checkAnswer(operation, await edge.ask(method.toUpperCase(), pathOf(template), { headers }));
    }
  }
  const failure = { detail: "no", level: "QUORUM", required: 2, received: 1, alive: 3, mayHaveApplied: false } as const;
  edge.store.readOutcome = { ok: false, failure: { kind: "timeout", ...failure, replicas: [] } };
  const sent = { body: '{"reads":[{"bucket":"a","key":"b"}]}', headers: { "content-type": "application/json" } };
  described.checkAnswer("post /v1/batch", await edge.ask("POST", "/v1/batch", sent));
  described.checkAnswer(`get ${KEYS}`, await edge.ask("GET", "/v1/buckets/a/keys/b"));
  edge.store.readOutcome = undefined;
});

test("where several problems have one status, its description names all", async () => {
  const { paths } = (await edge.ask("GET", "/openapi.json")).json as unknown as Description;
  const { 503: busy } = (paths[OPERATIONS.find.slice("get ".length)]?.get?.responses ?? {}) as Record<
    string,
    { description?: string }
  >;
  for (const [code, { status, title }] of Object.entries(PROBLEMS)) {
    if (status === 503 && code !== "behind") assert.ok(busy?.description?.includes(`${code}: ${title}.`), code);
  }
});

test("the document names its own node as the server, which linters and generators demand", async () => {
  const { servers } = (await edge.ask("GET", "/openapi.json")).json as { servers: { url: string }[] };
  assert.deepEqual(
    servers.map(({ url }) => url),
    ["/"],
  );
});
