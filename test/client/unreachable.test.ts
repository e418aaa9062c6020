/** Errors of the network that may come before or after a request has left: only the first kind allows a repetition. */
import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";
import { test } from "node:test";
import { isConnectError } from "../../src/util/network.js";
import { FakeCluster } from "./fake-cluster.js";
import { SimWorld } from "./sim-world.js";

const errorOf = (syscall: string, code: string) => Object.assign(new Error(`${syscall} ${code}`), { code, syscall });

test("an increment is not sent again when its open connection breaks with an unreachable host", async (context) => {
  const cluster = await FakeCluster.start(2);
  const sockets: Socket[] = [];
  const onSocket = (message: unknown) => void sockets.push((message as { socket: Socket }).socket);
  subscribe("net.client.socket", onSocket);
  context.after(() => unsubscribe("net.client.socket", onSocket));
  context.after(() => cluster.stop());
  for (const code of ["EHOSTUNREACH", "ENETUNREACH"]) {
    const db = new SimWorld().client({ nodes: cluster.urls });
    context.after(() => db.close());
    for (const node of cluster.nodes) {
      node.asked.length = 0;
      node.instead = () => sockets.splice(0).every((socket) => socket.destroy(errorOf("read", code)));
    }
    const unknown = { name: "ConnectionError", mayHaveApplied: true };
    await assert.rejects(db.bucket("visits").add("home", 1), unknown);
    await assert.rejects(db.batch({ writes: [{ bucket: "visits", key: "home", op: { add: 1 } }] }), unknown);
    assert.equal(cluster.asked.length, 2);
  }
});

test("an error is one of connecting by its system call, also for several addresses and inside another error", () => {
  const early = errorOf("connect", "ENETUNREACH");
  const late = errorOf("read", "ENETUNREACH");
  const forms = (error: Error) => [error, new AggregateError([early, error]), new Error("wrapped", { cause: error })];
  assert.deepEqual(forms(early).map(isConnectError), [true, true, true]);
  assert.deepEqual(forms(late).map(isConnectError), [false, false, false]);
  assert.ok(isConnectError(errorOf("getaddrinfo", "ENOTFOUND")));
  assert.ok(!isConnectError(new Error("socket hang up")));
});
