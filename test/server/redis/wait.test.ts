/** WAIT on three nodes: it confirms no more replicas than each of the writes before it has reached. */
import { test } from "node:test";
import { freePorts } from "../../../src/testing/processes.js";
import { clusterFile, Nodes } from "../../cluster/extremes/cluster.js";
import { eventually } from "../../eventually.js";
import { RawClient } from "./harness.js";

test("WAIT counts the weakest write since the last WAIT, and confirms none that has failed", async (context) => {
  const ports = await freePorts(6);
  const nodes = new Nodes(clusterFile(ports));
  await nodes.start();
  const client = await RawClient.to(ports[0] as number);
  context.after(() => {
    client.socket.destroy();
    return nodes.close();
  });
  const toAll = "MURMUR.WITH w=ALL SET k 1";
  const toOne = "MURMUR.WITH w=ONE SET k 1";
  const unconfirmed = /^-UNSUPPORTED a write has failed, or its level has waited for 0 replicas/;
  // The nodes need a moment to find each other.
  await eventually(async () => (await client.ask(toAll)) === "+OK");
  await client.ask("WAIT 0 0");

  await client.expect([toOne, "+OK"], [toAll, "+OK"], ["WAIT 1 0", unconfirmed]);
  await client.expect([toAll, "+OK"], ["WAIT 2 0", 2]);
  await nodes.stop("n3");
  await client.expect([toAll, /^-/], ["WAIT 1 0", unconfirmed]);
});
