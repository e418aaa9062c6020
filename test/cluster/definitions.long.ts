/** Real nodes whose cluster files, stores and log disagree about a bucket. test/sim/definitions/ tries all orders. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { murmur } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES_SLOWLY } from "../patience.js";
import { ProcessCluster } from "../process-cluster.js";

const BUCKETS: Record<string, object> = {
  cache: { replication: 2 },
  carts: { type: "siblings" },
  lists: { type: "siblings" },
  locks: { writes: "agreed" },
};
const linesWith = (more: object) => [
  `buckets: ${JSON.stringify({ ...BUCKETS, ...more })}`,
  "limits: { storedBucketsMax: 2, listedBucketsMax: 1 }",
];
const cluster = await ProcessCluster.create({
  nodes: 3,
  partitions: 8,
  pace: DETECTS_FAILURES_SLOWLY,
  lines: linesWith({}),
});
before(() => cluster.startAll());
after(() => cluster.close());

const stop = (id: string) => cluster.kill(id, "SIGTERM");
const run = (words: string) => murmur([...words.split(" "), "--config", cluster.file]);

async function restart(id: string, more: object = {}): Promise<void> {
  if (cluster.running.includes(id)) await stop(id);
  cluster.writeFile(cluster.file, { partitions: 8, lines: linesWith(more) });
  await cluster.start(id);
}

/** The status and the body of a request for `bucket/key`. With a value it is a put. */
async function ask(id: string, address: string, level: string, value?: string): Promise<string> {
  const path = `/v1/buckets/${address.replace("/", "/keys/")}?consistency=${level}`;
  const body = value === undefined ? undefined : Buffer.from(value);
  const response = await cluster.call(body ? "PUT" : "GET", id, path, body, { "content-type": "text/plain" });
  return `${response.status} ${response.body}`;
}

const until = (pattern: RegExp, ...request: Parameters<typeof ask>) =>
  eventually(
    () => ask(...request),
    (text) => pattern.test(text),
  );
const drop = (name: string) =>
  eventually(
    () => run(`bucket drop ${name} --yes`),
    ({ code }) => code === 0,
  );

test("beyond the bounds of all lists, a creation finds the keys of a bucket, and a drop finds a misspelt name", async () => {
  for (const index of [1, 2, 3, 4]) await until(/^204/, "n1", `customer${index}/order`, "ALL", "book");
  assert.match((await run("bucket create customer3 --writes agreed")).stderr, /has keys already/);
  assert.match((await run("bucket create customer3 --replication 2")).stderr, /has keys already/);
  assert.match((await run("bucket drop custmer3 --yes")).stderr, /there is no bucket/);
  assert.equal((await run("bucket create customer5 --type set")).code, 0);
  assert.equal(await ask("n2", "customer3/order", "ALL"), "200 book");
});

test("a node with wrong lines starts, refuses their buckets, and is a replica of them, with rows or without", async () => {
  await stop("n3");
  await until(/^204/, "n1", "lists/ada", "QUORUM", "pen");
  await until(/^204/, "n1", "locks/ada", "QUORUM", "held");
  // n3 has no note of customer4, and no row of lists or locks.
  await restart("n3", {
    customer4: { type: "set" },
    lists: { type: "map" },
    locks: undefined,
    logs: { replication: 1 },
  });
  await until(/^503.*stored as register .* says set .*set it back/, "n3", "customer4/order", "ONE");
  await until(/^503.*stored as siblings .* says map/, "n3", "lists/ada", "ONE");
  await until(/^503.*no replicas for its replication 1 yet/, "n3", "logs/a", "ONE");
  for (const bucket of ["customer4", "lists"]) await until(/^204/, "n1", `${bucket}/bob`, "ALL", "ink");
  await until(/^200 book/, "n3", "customer1/order", "ALL");
  assert.match((await run("status")).stdout, /Requests fail at n3/);
  assert.match((await run("config check")).stdout, /would not serve a bucket: bucket lists was stored as siblings/);

  await until(/^503.*stored as register with agreed writes/, "n3", "locks/ada", "QUORUM");
  await eventually(
    () => cluster.call("GET", "n3", "/health/ready"),
    ({ status }) => status === 200,
  );
  await stop("n2");
  for (const key of "abcdefgh") await until(/^204/, "n1", `locks/${key}`, "QUORUM", "held");
  await restart("n2");
});

test("ok-to-stop refuses the last node that serves a bucket, until a corrected node serves it too", async () => {
  // The bucket with two replicas gives a reason for every node, so the exit code tells nothing here.
  const reasonsFor = async (id: string) => (await run(`ok-to-stop ${id}`)).stdout;
  const restartUntilReady = async (id: string, more?: object) => {
    await restart(id, more);
    await eventually(
      () => cluster.call("GET", id, "/health/ready"),
      ({ status }) => status === 200,
    );
  };
  await restartUntilReady("n3");
  for (const id of ["n1", "n2"]) {
    assert.doesNotMatch(await reasonsFor(id), /would serve/);
    await restartUntilReady(id, { lists: undefined, list: BUCKETS.lists });
  }

  const refusal = /^no: no node would serve the bucket lists without n3: .*stored as siblings.*restart n1, n2 first/m;
  await eventually(
    () => reasonsFor("n3"),
    (reasons) => refusal.test(reasons),
  );
  assert.doesNotMatch(await reasonsFor("n1"), /would serve/);
  await restartUntilReady("n1");
  await eventually(
    () => reasonsFor("n3"),
    (reasons) => !reasons.includes("would serve"),
  );
  await restartUntilReady("n2");
});

test("an old file and a stall take no key from a declared bucket that was once dropped", async () => {
  await drop("carts");
  await stop("n3");
  await until(/^204/, "n1", "carts/ada", "QUORUM", "pen");
  await restart("n3", { carts: undefined });
  await until(/^200/, "n3", "customer1/order", "ALL");
  for (const id of ["n1", "n2"]) cluster.signal(id, "SIGSTOP");
  try {
    const seen = async () => JSON.parse(String((await cluster.call("GET", "n3", "/v1/cluster")).body)).nodes;
    await eventually(seen, (nodes) => nodes[0].state === "down" && nodes[1].state === "down");
    assert.match(await ask("n3", "carts/bob", "ONE", "ink"), /^503/);
  } finally {
    for (const id of ["n1", "n2"]) cluster.signal(id, "SIGCONT");
  }
  await restart("n3");
  await until(/^200 pen/, "n3", "carts/ada", "ALL");
});

test("a dropped bucket that is declared again with another replication takes no write while running nodes differ", async () => {
  await until(/^204/, "n1", "events/old", "ALL", "1");
  await drop("events");
  BUCKETS.events = { replication: 2 };
  await restart("n1");
  await cluster.allSeeAll();
  assert.match(await ask("n1", "events/new", "QUORUM", "2"), /^503.*replication 2.*replication 3/);
  for (const id of ["n2", "n3"]) await restart(id);
  await until(/^204/, "n1", "events/new", "ALL", "2");
  await until(/^200 2/, "n3", "events/new", "ALL");
});

test("of rows in two types, those that no file asks for go to the shelf, which can be exported and discarded", async () => {
  await stop("n3");
  for (const id of ["n1", "n2"]) await restart(id, { split: { type: "siblings" } });
  await until(/^204/, "n1", "split/ada", "QUORUM", "kept");
  await Promise.all(["n1", "n2"].map(stop));
  await restart("n3");
  for (const key of ["ada", "bob"]) await until(/^204/, "n3", `split/${key}`, "ONE", "aside");
  BUCKETS.split = { type: "siblings" };
  for (const id of cluster.ids) await restart(id);
  await until(/^200 kept/, "n3", "split/ada", "ALL");
  await eventually(
    () => run("shelf list"),
    ({ stdout }) => /n3 +split +2/.test(stdout),
  );
  assert.match((await run("status")).stdout, /The shelf at n3 has 2 records/);
  assert.match((await run("ok-to-stop n3 --disk")).stdout, /no: these disks have 2 shelved records/);
  assert.match(String((await cluster.call("GET", "n3", "/metrics")).body), /^murmur_shelved_records\S* 2$/m);

  // The hints of the shelved rows are shelved too, and would bring back what is discarded.
  assert.equal((await run("hints --wait")).code, 0);
  const exported = async () => (await run("shelf export split")).stdout.match(/"key":"\w+"(?=.*"value":"aside")/g);
  assert.deepEqual(await exported(), ['"key":"ada"', '"key":"bob"']);
  assert.match((await run("shelf discard split ada --yes")).stderr, /1 shelved record/);
  assert.deepEqual(await exported(), ['"key":"bob"']);
  await run("shelf discard split --yes");
  await eventually(
    () => run("shelf list"),
    ({ stderr }) => /no shelved records/.test(stderr),
  );
  assert.equal(await ask("n1", "split/ada", "ALL"), "200 kept");
});
