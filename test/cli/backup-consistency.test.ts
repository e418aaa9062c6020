/** Which backups fit together, and what the commands do with those that do not. The stores are real, the holds are not. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { backupsIn } from "../../src/backup/backup-folder.js";
import { firstState } from "../../src/core/cluster-log/founding.js";
import { putStateRecord } from "../../src/core/cluster-log/records.js";
import { noteOf } from "../../src/core/replica/store-notes.js";
import { changeLayout, type Layout } from "../../src/core/ring/layout.js";
import { layoutSpecOf } from "../../src/core/ring/ring.js";
import { firstTopology } from "../../src/core/ring/topology.js";
import { ArchivedCluster } from "../backup/archive/archived-cluster.js";
import { murmur, type Ran, temporaryFolder } from "./harness.js";

const HALF = /may have half a transaction/;
const TOO_FEW = /fewer than half of their replicas: those of n2, n3/;

/** Three stores with the buckets `users` and `bank`, and servers that respond in place of their nodes. */
class Site {
  readonly stores = new ArchivedCluster("1d");
  isAnswering = true;
  holdId = "a";
  awaited: string[] = [];
  authorization: string | undefined;

  static async start(context: TestContext, members = 3): Promise<Site> {
    const site = new Site();
    const { stores } = site;
    const nodes = await Promise.all(stores.nodes.map(({ id }) => site.serve(context, id)));
    writeFileSync(stores.file, `cluster: shop\npartitions: 8\nnodes: [${nodes}]`);
    context.after(() => stores.stop());
    await stores.found();

    const { defaults } = stores.config;
    const spec = layoutSpecOf(stores.config);
    const placements = [{ replication: members }];
    const layout = changeLayout(undefined, { ...spec, members: spec.members.slice(0, members), placements }) as Layout;
    const buckets = new Map(
      ["", "users", "bank"].map((name) => [
        name,
        { settings: { ...defaults, isAgreed: name === "bank" }, placement: 0 },
      ]),
    );
    const state = firstState(firstTopology(layout), buckets, new Map(), { by: "n1", atMs: 0 }, "n1");
    await stores.commit(putStateRecord({ state, bornStep: 1 }));
    return site;
  }

  static async withTransactions(context: TestContext): Promise<Site> {
    const site = await Site.start(context);
    await site.stores.commit(noteOf("transactions"));
    return site;
  }

  private async serve(context: TestContext, id: string): Promise<string> {
    const server = createServer((request, response) => {
      if (!this.isAnswering) return void request.socket.destroy();
      this.authorization = request.headers.authorization;
      const report = { live: true, id: this.holdId, failures: [], held: false, awaited: this.awaited };
      response.writeHead(200, { connection: "close" }).end(JSON.stringify(report));
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    context.after(() => server.close());
    return `{ id: ${id}, host: 127.0.0.1, http: ${(server.address() as AddressInfo).port}, peer: 1${id.slice(1)} }`;
  }

  async stop(): Promise<void> {
    this.isAnswering = false;
    await this.stores.stop();
  }

  backUp(...words: string[]): Promise<Ran> {
    return murmur(["backup", this.stores.dir, ...words, "--config", this.stores.file]);
  }

  /** Backs up one node after the other, each within the hold of the same place in `holdIds`. Returns the exit codes. */
  async backUpInTurn(holdIds: string, ...words: string[]): Promise<unknown[]> {
    const codes = [];
    for (const [index, { id }] of this.stores.nodes.entries()) {
      this.holdId = holdIds.charAt(index);
      codes.push((await this.backUp(id, ...words)).code);
    }
    return codes;
  }

  restore(...words: string[]): Promise<Ran> {
    return murmur(["restore", this.stores.dir, ...words, "--data", temporaryFolder(), "--config", this.stores.file]);
  }

  export(bucket: string, ...words: string[]): Promise<Ran> {
    return murmur(["export", bucket, "--from-backup", this.stores.dir, ...words]);
  }

  /** Takes from the manifests what 0.11.0 did not write. */
  ageManifests(): void {
    for (const { time } of backupsIn(this.stores.dir)) {
      const file = join(this.stores.dir, time, "backup.json");
      const manifest = JSON.parse(readFileSync(file, "utf8"), (key, value) => (key === "stopped" ? undefined : value));
      writeFileSync(file, JSON.stringify(manifest));
    }
  }
}

async function assertPasses(running: Promise<Ran>, warning?: RegExp): Promise<void> {
  const { code, stderr } = await running;
  assert.equal(code, 0, stderr);
  if (warning === undefined) assert.doesNotMatch(stderr, HALF);
  else assert.match(stderr, warning);
}

async function assertRefused(running: Promise<Ran>, reason: RegExp): Promise<void> {
  const { code, stderr } = await running;
  assert.equal(code, 1, stderr);
  assert.match(stderr, reason);
  assert.match(stderr, /--allow-inconsistent/);
  assert.doesNotMatch(stderr, /--force/);
}

test("backups with different holds fail, and only their own option restores or exports them", async (context) => {
  const site = await Site.withTransactions(context);
  await assertPasses(site.backUp());
  const whole = backupsIn(site.stores.dir)[0]?.time as string;
  assert.deepEqual(await site.backUpInTurn("bcd"), [1, 1, 1]);
  assert.equal(backupsIn(site.stores.dir).length, 4, "the files are kept");

  await assertRefused(site.restore("--force"), new RegExp(`no hold in common\n.*--at ${whole} takes`));
  await assertPasses(site.restore("--at", whole));
  await assertPasses(site.restore("--allow-inconsistent"), HALF);
  await assertRefused(site.export("bank", "--force"), HALF);
  await assertPasses(site.export("bank", "--allow-inconsistent"), HALF);
  await assertPasses(site.export("users"));

  await assertPasses(site.restore("n1"), /if the other nodes are restored too/);
  await site.stop();
  await assertRefused(site.restore("n1"), HALF);
});

test("with --together a backup succeeds before the other hosts have copied, and fails if one is late", async (context) => {
  const site = await Site.withTransactions(context);
  writeFileSync(join(site.stores.folder, "backup.token"), "murmur_timer\n", { mode: 0o600 });
  assert.deepEqual(await site.backUpInTurn("aaa", "--together"), [0, 0, 0]);
  assert.equal(site.authorization, "Bearer murmur_timer");
  await assertPasses(site.restore());

  site.holdId = "b";
  site.awaited = ["n3"];
  const { code, stderr } = await site.backUp("n1", "--together");
  assert.equal(code, 1);
  assert.match(stderr, /ended without a backup of n3.*the backup is kept/s);
});

test("hosts with directories of their own use different names, so that their backups can be copied together", async (context) => {
  const site = await Site.withTransactions(context);
  const { nodes, file, dir } = site.stores;
  context.mock.timers.enable({ apis: ["Date"], now: Date.now() });
  for (const { id } of nodes) {
    const own = temporaryFolder();
    await assertPasses(murmur(["backup", own, id, "--together", "--config", file]));
    cpSync(own, dir, { recursive: true });
  }
  assert.equal(backupsIn(dir).length, nodes.length);
  await assertPasses(site.restore());
});

test("a cluster without transactions needs no hold, but backups of half of the replicas", async (context) => {
  const site = await Site.start(context);
  site.isAnswering = false;
  await assertPasses(site.backUp("n1", "--together"));
  await assertRefused(site.export("users"), TOO_FEW);
  await assertRefused(site.restore("n1"), TOO_FEW);
  await assertPasses(site.export("users", "--allow-inconsistent"), TOO_FEW);
  site.isAnswering = true;
  await assertPasses(site.restore("n1"), TOO_FEW);

  await assertPasses(site.backUp("n2"));
  await assertPasses(site.restore("n1", "n2"));
  await assertPasses(site.backUp("n3"));
  await assertPasses(site.export("users"));
});

test("the backups of a stopped cluster fit together, unless a node has run between them", async (context) => {
  const site = await Site.withTransactions(context);
  await site.stop();
  assert.deepEqual(await site.backUpInTurn(""), [0, 0, 0]);
  await assertPasses(site.restore());
  await assertPasses(site.restore("n2"));
  await assertPasses(site.export("bank"));

  const [n1] = site.stores.nodes;
  n1.start();
  await n1.stop();
  await site.backUp("n1");
  await assertRefused(site.restore(), /had no hold \(no node answered\)/);
});

test("nodes that run but do not respond are not taken for stopped ones", async (context) => {
  const site = await Site.withTransactions(context);
  site.isAnswering = false;
  assert.equal((await site.backUp()).code, 1);
  await assertRefused(site.restore(), HALF);
});

test("a node that is stopped for its backup while the others run does not fit them", async (context) => {
  const site = await Site.withTransactions(context);
  await site.stores.nodes[0].stop();
  assert.equal((await site.backUp("n1")).code, 1);
});

test("a backup that 0.11.0 has made of a stopped cluster is restored", async (context) => {
  const site = await Site.withTransactions(context);
  await site.stop();
  await site.backUp();
  site.ageManifests();
  await assertPasses(site.restore());
});

test("a node is not restored from a time when it was the only member, while the file has others", async (context) => {
  const site = await Site.start(context, 1);
  await site.backUp("n1");
  await assertRefused(site.restore("n1"), /n1 was the only member .* n2, n3 would exit/);
  await assertPasses(site.restore("n1", "--allow-inconsistent"), /only member/);
});
