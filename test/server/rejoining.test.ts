/** A new node whose first attempt to fetch the state of the cluster fails, as it may beside overloaded members. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { parseClusterFile } from "../../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../../src/core/config/cluster.js";
import type { Transport } from "../../src/core/ports.js";
import { type RunningNode, type StartOptions, type StartOutcome, startNode } from "../../src/server/start.js";
import { freePorts } from "../../src/testing/processes.js";
import { eventually } from "../eventually.js";
import { PATIENT, withPace } from "../patience.js";

test("an empty node that a member refuses for its guessed layout asks for the state again", async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "murmur-rejoining-"));
  const running: RunningNode[] = [];
  context.after(async () => {
    await Promise.all(running.map((node) => new Promise<void>((resolve) => node.stop(resolve))));
    rmSync(folder, { recursive: true });
  });
  const ports = await freePorts(4);
  const configOf = (numbers: number[]) => {
    const nodes = numbers.map(
      (n) => `  - { id: n${n}, host: 127.0.0.1, http: ${ports[n - 1]}, peer: ${ports[n + 1]} }`,
    );
    const text = `cluster: test\npartitions: 4\nreplication: 1\ndurability: os\nnodes:\n${nodes.join("\n")}\n`;
    return parseClusterFile(withPace(text, PATIENT), join(folder, "cluster.yaml")) as ClusterConfig;
  };
  const start = async (id: string, options: Pick<StartOptions, "config" | "log" | "wrapTransport">) => {
    const all = { ...options, id, dataDir: join(folder, id), newCluster: false };
    const outcome = await new Promise<StartOutcome>((resolve) => startNode(all, resolve));
    assert.ok(outcome.ok, outcome.ok ? "" : outcome.message);
    running.push(outcome.running);
    return outcome.running;
  };

  let isSilent = true;
  const wrapTransport = (transport: Transport): Transport => ({
    send: (...frame) => void (isSilent || transport.send(...frame)),
    onReceive: (receiver) => transport.onReceive(receiver),
    onReconnected: (listener) => transport.onReconnected(listener),
    release: () => transport.release(),
    isConnected: (to) => transport.isConnected(to),
  });
  const member = await start("n1", { config: configOf([1]), log: { info() {}, warn() {} }, wrapTransport });
  await eventually(async () => (await fetch(`${member.httpUrl}/v1/log`)).ok);

  // The new node gives up after its first request. From then on it is patient, and the member responds.
  const config = configOf([1, 2]);
  const { peerSilenceMsMax } = config.limits;
  const limits = { ...config.limits, peerSilenceMsMax: 100, handshakeVerdictMs: 10, startSettleMs: peerSilenceMsMax };
  const warn = (sentence: string) => {
    if (!sentence.includes("no peer has handed over")) return;
    limits.peerSilenceMsMax = peerSilenceMsMax;
    isSilent = false;
  };
  // A node that waits to be added never gets ready, so its start would take all of this time.
  const info = (sentence: string) => {
    if (sentence.includes("n1 has handed over")) limits.startSettleMs = 0;
  };
  const joined = await start("n2", { config: { ...config, limits }, log: { info, warn } });
  assert.equal(isSilent, false);
  await eventually(() => /layout add n2/.test(joined.waitsFor() ?? ""));
});
