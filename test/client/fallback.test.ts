/** A client with a list in `datacenter` falls back while none of its own nodes responds, and returns afterwards. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";
import { eventually } from "../eventually.js";
import { FakeCluster } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";
import { Datacenters, type Fault } from "./simulated-datacenters.js";

type Call = (db: MurmurClient) => PromiseLike<unknown>;

const get: Call = (db) => db.bucket("local").get("k");
const batchIn = (...buckets: string[]): Call => {
  return (db) => db.batch({ writes: buckets.map((bucket) => ({ bucket, key: "k", value: "v" })) });
};
const transact: Call = (db) => db.transact({ writes: [{ bucket: "agreed", key: "k", value: "v" }] });

const READS: Readonly<Record<string, Call>> = {
  get,
  "get without hedges": (db) => db.bucket("local").get("k", { hedge: "never" }),
  getMany: (db) => db.bucket("local").getMany(["a", "b"]),
  listing: (db) => db.bucket("local").keys(),
  ready: (db) => db.ready().then(() => get(db)),
};
const LOCAL_WRITES: Readonly<Record<string, Call>> = {
  "put at the bucket's level": (db) => db.bucket("local").put("k", "v"),
  "put at the cluster's level": (db) => db.bucket("undeclared").put("k", "v"),
  "put at a named level": (db) => db.bucket("global").put("k", "v", { consistency: "LOCAL_ONE" }),
  "delete at the level of its bucket object": (db) => db.bucket("global", { w: "LOCAL_QUORUM" }).delete("k"),
  "increment with an idempotency key": (db) => db.bucket("hits").add("k", 1, { idempotencyKey: true }),
  "batch with one local write": batchIn("global", "local"),
};
const GLOBAL_WRITES: Readonly<Record<string, Call>> = {
  "put at the bucket's level": (db) => db.bucket("global").put("k", "v"),
  "put at a named level": (db) => db.bucket("local").put("k", "v", { consistency: "QUORUM" }),
  "agreed put": (db) => db.bucket("agreed").put("k", "v"),
  batch: batchIn("global"),
  transact,
};
const UNSAFE_WRITES: Readonly<Record<string, Call>> = {
  increment: (db) => db.bucket("hits").add("k", 1, { consistency: "QUORUM" }),
  publish: (db) => db.publish("news", "hello"),
};

test("the first calls of a new client go to its own datacenter, whichever addresses it was given", async (context) => {
  for (const nodes of [["http://ap1:1", "http://us1:1", "http://eu1:1"], ["http://us1:1"], ["http://lb-us:1"]]) {
    const world = new Datacenters(context);
    const db = world.open({ nodes });
    await world.run(Promise.all([get(db), db.bucket("local").put("k", "v"), batchIn("local")(db)]));
    for (let calls = 0; calls < 8; calls++) await world.run(db.bucket("local").getMany(["a", "b"]));
    assert.deepEqual(world.takeAsked(), ["eu"]);
  }
});

for (const fault of ["refusing", "unreachable"] satisfies Fault[]) {
  test(`each kind of call succeeds in the next datacenter if its own is ${fault}`, async (context) => {
    for (const calls of [READS, LOCAL_WRITES, GLOBAL_WRITES, UNSAFE_WRITES]) {
      for (const [name, call] of Object.entries(calls)) {
        const world = new Datacenters(context);
        const db = await world.warm();
        world.set("eu", fault);
        await world.run(call(db));
        assert.deepEqual(world.takeAsked(), ["us"], name);
      }
    }
  });
}

for (const fault of ["silent", "breaking", "proxy"] satisfies Fault[]) {
  test(`of the calls that a datacenter has taken (${fault}), only the safe ones go to the next`, async (context) => {
    for (const calls of [READS, GLOBAL_WRITES, LOCAL_WRITES, UNSAFE_WRITES]) {
      for (const [name, call] of Object.entries(calls)) {
        const world = new Datacenters(context);
        const db = await world.warm();
        world.set("eu", fault);
        const isSafe = calls === READS || calls === GLOBAL_WRITES;
        if (isSafe) await world.run(call(db));
        else await assert.rejects(world.run(call(db)), { mayHaveApplied: true }, name);
        assert.equal(world.takeAsked().includes("us"), isSafe, name);

        await world.wait(2000);
        await world.run(call(db));
        assert.deepEqual(world.takeAsked(), ["us"], name);
      }
    }
  });
}

test("a client starts while its datacenter is away", async (context) => {
  for (const fault of ["refusing", "unreachable", "silent", "proxy"] satisfies Fault[]) {
    for (const cluster of [undefined, "shop/1a"]) {
      const world = new Datacenters(context);
      world.set("eu", fault);
      await world.run(world.open({ cluster }).bucket("local").put("k", "v"));
      assert.deepEqual(world.takeAsked(), ["us"], fault);
    }
  }
});

test("a client stays while any node of its own responds, if only with errors", async (context) => {
  for (const fault of [undefined, "unavailable", "overloaded"] as const) {
    for (const others of ["refusing", "silent", fault] as const) {
      const world = new Datacenters(context);
      const db = await world.warm();
      world.set("eu", others);
      world.set("eu3", fault);
      for (let calls = 0; calls < 3; calls++) await world.run(get(db).then(undefined, () => {}));
      await world.wait(3000);
      assert.deepEqual(world.takeAsked(), ["eu"], `${others} beside ${fault}`);
    }
  }
});

test("a slow call costs one ping, and an unused client sends nothing", async (context) => {
  const world = new Datacenters(context);
  const db = await world.warm({ hedge: "never" });
  world.workMs = 1800;
  await world.run(get(db));
  await world.wait(5000);
  assert.deepEqual([world.takeAsked(), world.checks], [["eu"], ["/health/ready"]]);
});

test("a client goes down its list, and returns to the earliest datacenter that serves", async (context) => {
  const world = new Datacenters(context);
  const db = await world.warm();
  const usedAfter = async (prefix: string, fault?: Fault) => {
    world.set(prefix, fault);
    await world.wait(7000);
    await world.run(get(db));
    return world.takeAsked().at(-1);
  };
  assert.equal(await usedAfter("eu", "refusing"), "us");
  assert.equal(await usedAfter("us", "unreachable"), "ap");
  assert.equal(await usedAfter("us"), "us");
  assert.equal(await usedAfter("eu1", "starting"), "us");
  assert.equal(await usedAfter("eu"), "eu");
  world.set("us", "refusing");
  assert.equal(await usedAfter("eu", "refusing"), "ap");
  assert.equal(await usedAfter("eu2"), "eu");
});

test("a local write that is in doubt in the fallback does not follow the client home", async (context) => {
  const world = new Datacenters(context);
  const db = await world.warm();
  world.set("eu", "refusing");
  await world.run(get(db));
  world.set("us", "silent");
  world.set("eu");
  world.takeAsked();
  await assert.rejects(world.run(db.bucket("local").put("k", "v", { timeoutMs: 9000 })), { mayHaveApplied: true });
  assert.deepEqual(world.takeAsked(), ["us"]);
  await world.run(get(db));
  assert.deepEqual(world.takeAsked(), ["eu"]);
});

test("a call falls back from more nodes than it has attempts, and calls with short timeouts do so too", async (context) => {
  const large = new Datacenters(context, 12);
  const db = await large.warm();
  large.set("eu", "refusing");
  await large.run(get(db));
  assert.deepEqual(large.takeAsked(), ["us"]);

  const world = new Datacenters(context);
  const hasty = (await world.warm()).bucket("local");
  world.set("eu", "unreachable");
  for (let calls = 0; calls < 15; calls++) await world.run(hasty.get("k", { timeoutMs: 100 }).catch(() => {}));
  await world.run(hasty.get("k", { timeoutMs: 100 }));
  assert.deepEqual(world.takeAsked(), ["us"]);
});

test("a patient call waits for the first listed datacenter that returns", async (context) => {
  for (const fault of ["refusing", "unreachable"] satisfies Fault[]) {
    const world = new Datacenters(context);
    const db = await world.warm();
    world.set("", fault);
    const put = db.bucket("local").put("k", "v", { timeoutMs: 60_000 });
    await world.wait(10_000);
    world.set("ap");
    await world.run(put);
    assert.deepEqual(world.takeAsked(), ["ap"]);
  }
});

test("a client uses no datacenter that it has not listed", async (context) => {
  for (const datacenter of ["eu", ["eu"], ["eu", "ap"]]) {
    const world = new Datacenters(context);
    const db = await world.warm({ datacenter });
    world.set("eu", "refusing");
    world.set("ap", "refusing");
    await assert.rejects(world.run(get(db)), { code: "connection", mayHaveApplied: false });
    assert.deepEqual(world.takeAsked(), []);
  }
});

test("behind a load balancer for each datacenter, a client finds its own when that comes up", async (context) => {
  const world = new Datacenters(context);
  world.set("eu", "proxy");
  const db = world.open({ nodes: ["http://lb-ap:1", "http://lb-us:1", "http://lb-eu:1"], onlyGivenNodes: true });
  await world.run(get(db));
  assert.equal(world.takeAsked().at(-1), "us");
  world.set("eu");
  for (let calls = 0; calls < 5; calls++) await world.wait(1000).then(() => world.run(get(db)));
  assert.equal(world.takeAsked().at(-1), "eu");
});

test("a misspelt name rejects the first call, but the removal of a datacenter stops no client", async (context) => {
  const world = new Datacenters(context);
  const misspelt = world.open({ datacenter: ["eu", "usa"] });
  await assert.rejects(world.run(get(misspelt)), /no node is in datacenter usa; there are ap, us, eu/);
  await assert.rejects(world.run(world.open({ datacenter: "eu,us" }).ready()), /give several as a list/);

  const db = await world.warm();
  world.set("eu", "refusing");
  world.ids = world.ids.filter((id) => !id.startsWith("eu"));
  await world.run(db.ready());
  await world.run(get(db));
  assert.deepEqual(world.takeAsked(), ["us"]);
});

test("a list that is empty, or has anything but distinct names, is refused", () => {
  const open = (datacenter: unknown) => () => new MurmurClient("http://h:1", { datacenter: datacenter as string });
  for (const bad of [[], ["eu", ""], ["eu", 1], ["eu", undefined], [["eu"]], new Array(2), new Set(["eu"]), 7, {}])
    assert.throws(open(bad), { code: "bad-request", message: /datacenter takes a name, or a list of names/ });
  assert.throws(open(["eu", "us", "eu"]), /datacenter lists "eu" twice/);
});

test("over real connections, a client falls back from a stopped node and returns to it", async (context) => {
  const cluster = await FakeCluster.start(3);
  cluster.datacenterOf = (id) => ({ n1: "ap", n2: "us", n3: "eu" })[id] as string;
  const [world, own] = [new SimWorld(), cluster.node("n3")];
  const db = world.client({ nodes: cluster.urls, datacenter: ["eu", "us"], hedge: "never" });
  context.after(() => db.close().then(() => cluster.stop()));
  const { port } = own;
  // The other nodes go on naming the port of the stopped one.
  Object.defineProperty(own, "port", { value: port });
  await get(db);
  await own.stop();
  await get(db);
  assert.deepEqual(cluster.asked.map(({ node }) => node).sort(), ["n2", "n3"]);

  await own.listen(port);
  await eventually(async () => {
    world.pass(100);
    await get(db);
    return own.asked.length > 1;
  });
});
