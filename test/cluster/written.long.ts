/** A get tells when each value was written: in the client, over HTTP and in the CLI. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { ENVELOPE_TYPE } from "../../src/api/headers.js";
import type { EnvelopeResponse } from "../../src/api/responses.js";
import { MurmurClient } from "../../src/client/client.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { murmur, temporaryFolder } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";

const WRITTEN = { written: true };
const merge = join(temporaryFolder(), "merge.mjs");
let cluster: TestCluster;
let db: MurmurClient;

before(async () => {
  writeFileSync(merge, "export default (siblings) => siblings.map(({ value }) => value).sort().join()");
  cluster = await startCluster({
    buckets: {
      users: { type: "register" },
      events: { clientStamps: true },
      accounts: { writes: "agreed" },
      carts: { type: "siblings" },
      merged: { type: "siblings", merge },
      rows: { type: "row" },
      agreedRows: { type: "row", writes: "agreed" },
      cartRows: { type: "row", cells: "siblings" },
      visits: { type: "counter" },
    },
  });
  db = new MurmurClient({ nodes: cluster.urls, timeoutMs: PATIENCE_MS });
});
after(async () => {
  await db?.close();
  await cluster?.stop();
});

const command = (line: string) => murmur([...line.split(" "), "--config", cluster.file]);
const http = (path: string, accept = "*/*") => fetch(`${cluster.urls[0]}/v1/buckets/${path}`, { headers: { accept } });

/** Writes the name of a node through that node. */
async function putThrough(
  node: string,
  bucket: string,
  key: string,
  query: Record<string, string> = {},
): Promise<void> {
  const url = `${cluster.node(node).url}/v1/buckets/${bucket}/keys/${key}?${new URLSearchParams(query)}`;
  assert.equal((await fetch(url, { method: "PUT", body: node })).status, 204);
}

for (const [name, sort] of [["users"], ["accounts"], ["carts"], ["rows", "a"], ["agreedRows", "a"]] as const) {
  test(`a single value of ${name} has its time and its node, but only on request`, async () => {
    const bucket = db.bucket(name);
    const beforeMs = Date.now();
    await putThrough("n2", name, "one", sort && { sort });
    const { written, ...rest } = await bucket.get("one", { sort, written: true });
    assert.equal(written?.node, "n2");
    assert.equal(Date.parse(written.time), Math.floor(written.timeUs / 1000));
    assert.ok(Math.abs(Date.parse(written.time) - beforeMs) < PATIENCE_MS);
    assert.deepEqual({ ...(await bucket.get("one", { sort })), replicas: [] }, { ...rest, replicas: [] });

    await bucket.delete("one", { sort, context: rest.context });
    assert.ok(!("written" in (await bucket.get("one", { sort, written: true }))));
  });
}

for (const [name, sort] of [["carts"], ["cartRows", "a"]] as const) {
  test(`each sibling of ${name} has its own stamp, also after an earlier one has expired`, async () => {
    await putThrough("n1", name, "two", { ...(sort && { sort }), w: "ALL", ttl: "1ms" });
    for (const node of ["n3", "n2"]) await putThrough(node, name, "two", { ...(sort && { sort }), w: "ALL" });
    const { siblings, written } = await db.bucket(name).get("two", { sort, written: true });
    const byTime = siblings.toSorted((a, b) => Number(a.written?.timeUs) - Number(b.written?.timeUs));
    assert.deepEqual(
      byTime.map((each) => `${each.value} by ${each.written?.node}`),
      ["n3 by n3", "n2 by n2"],
    );
    assert.equal(written, undefined);
    assert.doesNotMatch(JSON.stringify(await db.bucket(name).get("two", { sort })), /written/);
  });
}

test("a sibling that outlives a later one keeps its own stamp", async () => {
  await putThrough("n3", "carts", "left");
  await putThrough("n2", "carts", "left", { ttl: "1ms" });
  const read = () => db.bucket("carts").get("left", WRITTEN);
  await eventually(read, ({ value }) => value === "n3");
  assert.equal((await read()).written?.node, "n3");
});

test("a client's own stamp comes back exactly, without a node, also in a session", async () => {
  await db.bucket("events").put("k", "v", { stamp: 1_700_000_000_000_007, consistency: "ALL" });
  const expected = { time: "2023-11-14T22:13:20.000007Z", timeUs: 1_700_000_000_000_007, actor: "0".repeat(16) };
  assert.deepEqual((await db.bucket("events").get("k", WRITTEN)).written, expected);
  assert.deepEqual((await db.session().bucket("events").get("k", WRITTEN)).written, expected);

  const { headers } = await http("events/keys/k?written=true");
  assert.deepEqual(JSON.parse(headers.get("murmur-written") ?? ""), expected);
  assert.equal(headers.get("last-modified"), null);
  assert.equal((await http("events/keys/k?written=false")).headers.get("murmur-written"), null);
  const envelope = (await (await http("events/keys/k?written=true", ENVELOPE_TYPE)).json()) as EnvelopeResponse;
  assert.deepEqual(envelope.written, expected);

  const { stdout, stderr } = await command("get events k --written");
  assert.deepEqual([stdout, stderr], ["v", `events/k: written ${expected.time} by a client\n`]);
});

test("a merged value has no time, but its siblings have, in multipart and in the CLI", async () => {
  for (const node of ["n1", "n2"]) await putThrough(node, "merged", "k");
  await eventually(async () => {
    const { value, written } = await db.bucket("merged").get("k", WRITTEN);
    assert.equal(written, undefined);
    return value === "n1,n2";
  });

  const parts = await (await http("merged/keys/k?written=true&merge=never")).text();
  assert.equal(parts.match(/\r\nMurmur-Written: \{"time":.*"node":"(n\d)"\}\r\n\r\n\1\r\n/g)?.length, 2);
  const { stdout } = await command("get merged k --written --merge never");
  assert.equal(stdout.match(/\.\d{6}Z +(n\d) +\1$/gm)?.length, 2, stdout);
});

test("the option is refused where it cannot be followed", async () => {
  await assert.rejects(db.bucket("visits").count("k", WRITTEN), /written is for registers and siblings/);
  await assert.rejects(db.bucket("users").get("k", { written: "yes" as never }), /written takes true or false/);
  assert.match(await (await http("users/keys/k?written=1")).text(), /written takes true or false/);
  assert.match((await command("get users a b --written")).stderr, /give only one/);
});

test("the client and the CLI lead from the field's words to the types that have such times", async () => {
  await assert.rejects(db.createBucket("new", { type: "lww" }), /last-write-wins is called register/);
  assert.match((await command("bucket create new --type vector-clock")).stderr, /vector clocks is called siblings/);
});
