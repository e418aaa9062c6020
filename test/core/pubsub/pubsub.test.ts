/** Publish and subscribe between simulated nodes: who gets a message, how often, and when a gap is told. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type PublishOutcome, scopeOf, type Topic } from "../../../src/core/pubsub/pubsub.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { textOf, utf8 } from "../../../src/util/bytes.js";

function started(limits = {}): SimCluster {
  const cluster = new SimCluster({ seed: 1, limits });
  cluster.startAll();
  return cluster;
}

function listen(cluster: SimCluster, node: string, name: string, kind: Topic["kind"] = "channel") {
  const heard: string[] = [];
  const end = cluster
    .member(node)
    .pubsub.subscribe(
      { kind, name },
      { onMessage: ({ bytes }) => heard.push(textOf(bytes) as string), onGap: () => heard.push("gap") },
    );
  return { heard, end };
}

function publish(cluster: SimCluster, node: string, channel: string, text: string): PublishOutcome {
  let outcome: PublishOutcome | undefined;
  cluster.member(node).pubsub.publish([{ channel, bytes: utf8(text) }], (given) => {
    outcome = given;
  });
  cluster.runUntil(() => outcome !== undefined);
  return outcome as PublishOutcome;
}

test("a message reaches the channel's subscribers and matching patterns at all nodes, and no inbox", () => {
  const cluster = started();
  const all = [
    listen(cluster, "n1", "news:a"),
    listen(cluster, "n2", "news:*", "pattern"),
    listen(cluster, "n3", "news:b"),
    listen(cluster, "n3", "news:a", "inbox"),
  ];
  assert.deepEqual(publish(cluster, "n1", "news:a", "1"), { receivers: [2], unreached: [] });
  all[1]?.end?.();
  assert.deepEqual(publish(cluster, "n2", "news:b", "2").receivers, [1]);
  listen(cluster, "n1", "*", "pattern").end?.();
  cluster.member("n1").pubsub.sendToInbox("news:a", utf8("3"), (hasArrived) => assert.ok(hasArrived));
  cluster.run(100);
  assert.deepEqual(
    all.map(({ heard }) => heard),
    [["1"], ["1"], ["2"], ["3"]],
  );
  assert.equal(cluster.member("n1").pubsub.topics("pattern").size, 0);
});

test("a lost message is told as a gap, even if no other follows", () => {
  const cluster = started({ publishWaitMs: 50 });
  const { heard } = listen(cluster, "n2", "a");
  cluster.network.cut("n1", "n2");
  assert.deepEqual(publish(cluster, "n1", "a", "lost"), { receivers: [0], unreached: ["n2"] });
  cluster.network.heal();
  cluster.run(5000);
  publish(cluster, "n1", "a", "next");
  assert.deepEqual(heard, ["gap", "next"]);
});

test("a partition is a gap when it begins, and when it ends if messages were missed", () => {
  const cluster = started();
  const { heard } = listen(cluster, "n2", "a");
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  cluster.run(5000);
  assert.deepEqual(publish(cluster, "n1", "a", "lost").unreached, ["n2", "n3"]);
  assert.deepEqual(heard, ["gap"]);
  cluster.network.heal();
  cluster.run(5000);
  assert.deepEqual(heard, ["gap", "gap"]);
});

test("the messages of a node that has started again are not taken for repeated ones", () => {
  const cluster = started();
  const { heard } = listen(cluster, "n2", "a");
  publish(cluster, "n1", "a", "before");
  cluster.crash("n1");
  cluster.start("n1");
  cluster.run(1000);
  publish(cluster, "n1", "a", "after");
  assert.deepEqual(
    heard.filter((each) => each !== "gap"),
    ["before", "after"],
  );
});

test("repeated frames are delivered once, and a node that is not connected is sent nothing", () => {
  const cluster = started();
  cluster.network.weather = { ...cluster.network.weather, duplicateRate: 1 };
  cluster.network.unconnected.add("n3");
  const able = listen(cluster, "n2", "a");
  const unconnected = listen(cluster, "n3", "a");
  assert.deepEqual(publish(cluster, "n1", "a", "once").unreached, ["n3"]);
  cluster.run(1000);
  assert.deepEqual([able.heard, unconnected.heard], [["once"], []]);
});

test("a full node refuses a subscription, until another one ends", () => {
  const cluster = started({ subscribedItemsMax: 1 });
  const first = listen(cluster, "n1", "a");
  assert.equal(listen(cluster, "n1", "b").end, undefined);
  first.end?.();
  first.end?.();
  assert.notEqual(listen(cluster, "n1", "b").end, undefined);
  assert.equal(listen(cluster, "n1", "c").end, undefined);
});

test("different patterns are limited in bytes, since each message is compared with each", () => {
  const { pubsub } = started({ patternBytesMax: 5 }).member("n1");
  const subscribe = (name: string) =>
    pubsub.subscribe({ kind: "pattern", name }, { onMessage: () => {}, onGap: () => {} });
  const ends = [subscribe("ab*"), subscribe("ab*")];
  for (const end of ends) {
    assert.equal(subscribe("cd*"), undefined);
    assert.ok(end);
    end();
  }
  assert.ok(subscribe("cd*"));
});

test("only a plain name before the first colon limits the role that a pattern needs", () => {
  const scopes = ["carts:7", "carts:*", "carts", "car*:7", "*", "\\carts:7", ":"].map(scopeOf);
  assert.deepEqual(scopes, ["carts", "carts", undefined, undefined, undefined, undefined, undefined]);
});

test("a slow node delays one publish and still gets all, and is waited for again when it has recovered", () => {
  const cluster = started();
  const { heard } = listen(cluster, "n2", "a");
  const timed = (text: string) => {
    const beganMs = cluster.clock.nowMs();
    const { unreached } = publish(cluster, "n1", "a", text);
    const wasDelayed = cluster.clock.nowMs() - beganMs > 100;
    cluster.run(1000);
    return [wasDelayed, unreached];
  };
  cluster.network.distanceMs = (...ends) => (ends.includes("n2") ? 300 : 0);
  assert.deepEqual(timed("first"), [true, ["n2"]]);
  for (let count = 0; count < 10; count++) assert.deepEqual(timed("further"), [false, ["n2"]]);
  cluster.network.distanceMs = () => 0;
  timed("recovered");
  cluster.network.distanceMs = (...ends) => (ends.includes("n2") ? 20 : 0);
  assert.deepEqual(timed("last"), [false, []]);
  assert.equal(heard.length, 13);
});

test("a node to which all peers seem slow goes on waiting for them", () => {
  const cluster = started();
  cluster.network.distanceMs = () => 300;
  assert.deepEqual(publish(cluster, "n1", "a", "late").unreached, ["n2", "n3"]);
  cluster.network.distanceMs = () => 0;
  assert.deepEqual(publish(cluster, "n1", "a", "in time").unreached, []);
});

test("a batch whose matching takes long is delivered over several turns, in its order and with its counts", () => {
  const cluster = started();
  const heard = ["n1", "n2"].map((node) => {
    for (let index = 0; index < 10; index++) listen(cluster, node, `*${"a".repeat(1000)}${index}`, "pattern");
    return listen(cluster, node, "a*", "pattern").heard;
  });
  const texts = Array.from({ length: 20 }, (_, index) => String(index));
  let outcome: PublishOutcome | undefined;
  const batch = texts.map((text) => ({ channel: "a".repeat(1024), bytes: utf8(text) }));
  cluster.member("n1").pubsub.publish(batch, (given) => {
    outcome = given;
  });
  assert.ok((heard[0] as string[]).length < texts.length);
  cluster.runUntil(() => outcome !== undefined);
  assert.deepEqual(outcome, { receivers: texts.map(() => 2), unreached: [] });
  for (const each of heard) assert.deepEqual(each, texts);

  cluster.member("n1").pubsub.publish(batch, () => {});
  publish(cluster, "n1", "a", "last");
  assert.deepEqual(heard[0], [...texts, ...texts, "last"]);
});

test("messages to many subscribers are delivered over several turns, in their order", () => {
  const cluster = started();
  const all = Array.from({ length: 2000 }, () => listen(cluster, "n1", "a").heard);
  const texts = Array.from({ length: 50 }, (_, index) => String(index));
  const counts: unknown[] = [];
  for (const text of texts) {
    cluster
      .member("n1")
      .pubsub.publish([{ channel: "a", bytes: utf8(text) }], ({ receivers }) => counts.push(receivers[0]));
  }
  assert.ok((all[0] as string[]).length < texts.length / 2);
  cluster.runUntil(() => counts.length === texts.length);
  assert.deepEqual(counts, Array(texts.length).fill(all.length));
  for (const heard of all) assert.deepEqual(heard, texts);
});
