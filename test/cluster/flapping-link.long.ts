/** What operators learn of real nodes whose links keep breaking, although each is up at most moments. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { murmur } from "../cli/harness.js";
import { eventually, thinkTime } from "../eventually.js";
import { statusAt } from "../failing-disks.js";
import { DETECTS_FAILURES, PATIENT } from "../patience.js";
import { TorturedCluster } from "./torture/cluster.js";

async function start(context: TestContext, limits: object) {
  const cluster = await TorturedCluster.create({ nodes: 3, replication: 3, durability: "os", limits });
  context.after(() => cluster.close(false));
  await Promise.all(cluster.ids.map((id) => cluster.start(id)));
  assert.equal(await cluster.whole(60_000), undefined);
  assert.deepEqual(cluster.violations, []);
  const { url } = cluster.member("n2");
  return {
    cluster,
    url,
    run: (command: string) => murmur([...command.split(" "), "--node", url]),
    metrics: async () => (await fetch(`${url}/metrics`)).text(),
    isFlapping: async (at: string) =>
      (await statusAt(cluster.member(at).url)).nodes.some(({ node, flapping }) => node === "n3" && flapping),
  };
}

test("a path that loses large packets is named everywhere, and ok-to-stop does not count on it", async (context) => {
  const { cluster, url, run, metrics, isFlapping } = await start(context, DETECTS_FAILURES);
  cluster.network.loseLargePackets("n3");
  await eventually(async () => {
    for (const at of [url, cluster.member("n1").url])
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
  await untilPrinted("ok-to-stop n1", /^no: .*n3 counts as cut off from n1 and n2, because their links keep breaking/);
  const status = await untilPrinted("status", /^n3 counts as cut off from n1 and n2.*FLAPPING +n3/s);
  assert.equal(status.code, 1);
  assert.match(await metrics(), /^murmur_member_unreachable\{peer="n3"\} 1/m);
  await eventually(async () => (await run("ok-to-stop n3")).code === 0);
});

test("restarts are no breaks, and connections that are reset are, though nobody counts as down", async (context) => {
  const { cluster, metrics, isFlapping } = await start(context, PATIENT);
  await cluster.member("n3").stop();
  await cluster.start("n3");
  assert.equal(await cluster.whole(60_000), undefined);
  assert.doesNotMatch(await metrics(), /^murmur_link_breaks_total\{peer="n3"\} [1-9]/m);

  await eventually(async () => {
    cluster.network.reset("n2", "n3");
    // A request that needs n3 shows that the link works between two resets.
    const read = () => fetch(`${cluster.member("n2").url}/v1/buckets/users/keys/ada?r=ALL&timeout=300ms`);
    await eventually(async () => (await read()).status === 404);
    return isFlapping("n2");
  });
  assert.match(await metrics(), /^murmur_link_breaks_total\{peer="n3"\} [3-9]/m);
  assert.equal(await isFlapping("n1"), false);
});
