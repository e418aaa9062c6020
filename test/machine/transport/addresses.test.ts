/** A node that got another address is found again by peers whose cluster file has the old one. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { parseClusterFile } from "../../../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../../../src/core/config/cluster.js";
import { PeerSettings } from "../../../src/core/membership/peer-settings.js";
import { sharedSettingsOf } from "../../../src/core/membership/shared-settings.js";
import { freePorts } from "../../../src/testing/processes.js";
import { eventually } from "../../eventually.js";
import { closeAll, exchange, HOST, isConnected, listen, TEST_LIMITS } from "./tcp.js";

after(closeAll);

test("a peer tells its new address when it connects, and a failed dial is logged once with its reason", async () => {
  const [http, former, present] = (await freePorts(3)) as [number, number, number];
  const config = parseClusterFile(
    `cluster: test\npartitions: 1\nnodes: [{ id: n2, host: ${HOST}, http: ${http}, peer: ${present} }]\n`,
    "cluster.yaml",
  ) as ClusterConfig;
  const settingsOf = (id: string) =>
    new PeerSettings(
      id,
      sharedSettingsOf(config, id === "n2" ? config.nodes[0] : undefined),
      { info() {}, warn() {} },
      () => {},
    );
  const own = settingsOf("n1");
  const limits = { ...TEST_LIMITS, peerSilenceMsMax: 20 };
  const n1 = await listen("n1", { limits, peerSettings: own, peers: [{ id: "n2", host: HOST, port: former }] });
  await eventually(() => n1.warnings.length > 0);
  const peers = [{ id: "n1", host: HOST, port: n1.port }];
  const n2 = await listen("n2", { limits, peerSettings: settingsOf("n2"), port: present, peers });
  await eventually(() => isConnected(n1, "n2"));
  await exchange(n1, n2);
  assert.deepEqual(own.addressOf("n2"), { host: HOST, http, peer: present });
  assert.deepEqual(
    n1.warnings.map(({ sentence }) => sentence),
    [`cannot connect to n2 at ${HOST}:${former}: connect ECONNREFUSED ${HOST}:${former}`],
  );
});
