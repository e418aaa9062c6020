/** What operators learn of real nodes whose links keep breaking, although each is up at most moments. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { loadClusterFile } from "../../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../../src/core/config/cluster.js";
import { murmur } from "../cli/harness.js";
import { eventually, thinkTime } from "../eventually.js";
import { statusAt } from "../failing-disks.js";
import { DETECTS_FAILURES, PATIENT, type Pace } from "../patience.js";
import { paced } from "../patient-cluster.js";
import { createCluster } from "../unstarted-cluster.js";
import { FAIR, type Weather, Wire } from "./torture/proxy.js";

const LINUX = { skip: process.platform !== "linux" && "only Linux has a second loopback address by default" };
const BEHIND_PROXY = "127.0.0.2";

/** The ports of n3 belong to proxies, so that no peer finds a way around them. */
async function start(context: TestContext, pace: Pace) {
  const { cluster, nodes } = await createCluster(paced({ nodes: 3 }, pace));
  const config = loadClusterFile(cluster.file) as ClusterConfig;
  const hidden = config.nodes.map((node) => (node.id === "n3" ? { ...node, bind: BEHIND_PROXY } : node));
  const { http, peer } = hidden[2] as ClusterConfig["nodes"][number];
  const toN3: Weather = { ...FAIR };
  const forPeers = new Wire(peer, toN3, FAIR, BEHIND_PROXY);
  const forClients = new Wire(http, FAIR, FAIR, BEHIND_PROXY);
  await Promise.all([forPeers.listen(peer), forClients.listen(http)]);
  context.after(async () => {
    await cluster.stop();
    await Promise.all([forPeers.close(), forClients.close()]);
  });
  for (const node of nodes) node.launch = { config: { ...config, nodes: hidden } };
  await Promise.all(nodes.map((node) => node.start()));
  await cluster.heal();

  const { url } = cluster.node("n2");
  return {
    cluster,
    url,
    toN3,
    forPeers,
    run: (command: string) => murmur([...command.split(" "), "--node", url]),
    metrics: async () => (await fetch(`${url}/metrics`)).text(),
    isFlapping: async (at: string) =>
      (await statusAt(cluster.node(at).url)).nodes.some(({ node, flapping }) => node === "n3" && flapping),
  };
}

test(
  "a path that loses large packets is named everywhere, and ok-to-stop does not count on it",
  LINUX,
  async (context) => {
    const { cluster, url, toN3, run, metrics, isFlapping } = await start(context, DETECTS_FAILURES);
    toN3.chunkBytesMax = 1400;
    await eventually(async () => {
      for (const at of [url, cluster.node("n1").url])
        await fetch(`${at}/v1/buckets/users/keys/ada?w=ONE`, { method: "PUT", body: "x".repeat(4000) });
      await thinkTime();
      return (await isFlapping("n1")) && (await isFlapping("n2"));
    });

    // On a busy machine, the other nodes may be late as well for a moment.
    const untilPrinted = (command: string, expected: RegExp) =>
      eventually(
        () => run(command),
        ({ stdout }) => expected.test(stdout),
      );
    assert.equal((await run("ok-to-stop n1")).code, 1);
    await untilPrinted(
      "ok-to-stop n1",
      /^no: .*n3 counts as cut off from n1 and n2, because their links keep breaking/,
    );
    const status = await untilPrinted("status", /^n3 counts as cut off from n1 and n2.*FLAPPING +n3/s);
    assert.equal(status.code, 1);
    assert.match(await metrics(), /^murmur_member_unreachable\{peer="n3"\} 1/m);
    await eventually(async () => (await run("ok-to-stop n3")).code === 0);
  },
);

test(
  "restarts are no breaks, and connections that are reset are, though nobody counts as down",
  LINUX,
  async (context) => {
    const { cluster, url, forPeers, metrics, isFlapping } = await start(context, PATIENT);
    await cluster.drain("n3");
    await cluster.start("n3");
    assert.match(await metrics(), /^murmur_link_breaks_total\{peer="n3"\} 0$/m);

    await eventually(async () => {
      forPeers.reset();
      // A request that needs n3 shows that the link works between two resets.
      const read = () => fetch(`${url}/v1/buckets/users/keys/ada?r=ALL&timeout=300ms`);
      await eventually(async () => (await read()).status === 404);
      return isFlapping("n2");
    });
    assert.match(await metrics(), /^murmur_link_breaks_total\{peer="n3"\} [3-9]/m);
  },
);
