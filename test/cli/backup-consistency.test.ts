/** Which backups fit together, and what the commands do with those that do not. The stores are real, the holds are not. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { reportBackupAge } from "../../src/backup/archive/backup-notes.js";
import { type Backup, backupsIn } from "../../src/backup/backup-folder.js";
import { restoreNoteIn } from "../../src/backup/restore-note.js";
import { firstState } from "../../src/core/cluster-log/founding.js";
import { putStateRecord } from "../../src/core/cluster-log/records.js";
import { misfitOf, type RestoredBackup } from "../../src/core/membership/restored-backup.js";
import { noteOf } from "../../src/core/replica/store-notes.js";
import { changeLayout, type Layout } from "../../src/core/ring/layout.js";
import { layoutSpecOf } from "../../src/core/ring/ring.js";
import { FIRST_TOPOLOGY_VERSION, firstTopology } from "../../src/core/ring/topology.js";
import { ArchivedCluster, QUIET } from "../backup/archive/archived-cluster.js";
import { murmur, type Ran, temporaryFolder } from "./harness.js";

const DAY_MS = 86_400_000;
const HALF = /may have half a transaction/;
const TOO_FEW = /fewer than half of their replicas: those of n2, n3/;

/** Three stores with the buckets `users` and `bank`, and servers that respond in place of their nodes. */
class Site {
  readonly stores = new ArchivedCluster("1d");
  isAnswering = true;
  isReady = true;
  holdId = "a";
  awaited: string[] = [];
  failures: string[] = [];
  readonly ownFolders = this.stores.nodes.map(({ id }) => join(this.stores.folder, `of-${id}`));
  authorization: string | undefined;

  static async start(context: TestContext, members = 3, foundedMs = 0): Promise<Site> {
    const site = new Site();
    const { stores } = site;
    const nodes = await Promise.all(stores.nodes.map(({ id }) => site.serve(context, id)));
    writeFileSync(stores.file, `cluster: shop\npartitions: 8\nnodes: [${nodes}]`);
    context.after(() => stores.stop());
    await stores.found();
    await site.setLayout({ members, replication: members, foundedMs });
    return site;
  }

  async setLayout({ members = 3, replication = 3, foundedMs = 0, step = FIRST_TOPOLOGY_VERSION }): Promise<void> {
    const { stores } = this;
    const { defaults } = stores.config;
    const spec = layoutSpecOf(stores.config);
    const placements = [{ replication }];
    const layout = changeLayout(undefined, { ...spec, members: spec.members.slice(0, members), placements }) as Layout;
    const buckets = new Map(
      ["", "users", "bank"].map((name) => [
        name,
        { settings: { ...defaults, isAgreed: name === "bank" }, placement: 0 },
      ]),
    );
    const state = firstState(
      { ...firstTopology(layout), step },
      buckets,
      new Map(),
      { by: "n1", atMs: foundedMs },
      "n1",
    );
    await stores.commit(putStateRecord({ state, bornStep: 1 }));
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
      const report = {
        live: true,
        ready: true,
        id: this.holdId,
        failures: this.failures,
        held: false,
        awaited: this.awaited,
      };
      const status = request.url === "/health/ready" && !this.isReady ? 503 : 200;
      response.writeHead(status, { connection: "close" }).end(JSON.stringify(report));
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
    return this.run("backup", this.stores.dir, ...words);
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
    return this.restoreFrom(this.stores.dir, ...words);
  }

  export(bucket: string, ...words: string[]): Promise<Ran> {
    return murmur(["export", bucket, "--from-backup", this.stores.dir, ...words]);
  }

  /** Backs up each node into its own folder, within the hold of the same place in `holdIds`. Returns the exit codes. */
  async backUpApart(holdIds: string, ...words: string[]): Promise<unknown[]> {
    const codes = [];
    for (const [index, { id }] of this.stores.nodes.entries()) {
      this.holdId = holdIds.charAt(index);
      codes.push((await this.run("backup", this.ownFolders[index] as string, id, ...words)).code);
    }
    return codes;
  }

  restoreApart(index: number, ...words: string[]): Promise<Ran> {
    return this.restoreFrom(this.ownFolders[index] as string, `n${index + 1}`, ...words);
  }

  restoreFrom(...words: string[]): Promise<Ran> {
    return this.run("restore", ...words, "--data", temporaryFolder());
  }

  /** What the node will tell its peers after a restore from its own folder. */
  async noteAfterRestore(index: number, ...words: string[]): Promise<RestoredBackup | undefined> {
    const { code, stdout, stderr } = await this.restoreApart(index, "--json", ...words);
    assert.equal(code, 0, stderr);
    return restoreNoteIn(JSON.parse(stdout).nodes[0].data);
  }

  exportFrom(folders: readonly string[], bucket: string): Promise<Ran> {
    return murmur(["export", ...folders.flatMap((folder) => ["--from-backup", folder]), bucket]);
  }

  run(...words: string[]): Promise<Ran> {
    return murmur([...words, "--config", this.stores.file]);
  }

  /** The value of `murmur_backup_age_seconds` at n1, if that has just started. */
  ageSeconds(ownBackupMs?: number): number | undefined {
    let age: number | undefined;
    const gauge = (_name: string, value: number) => {
      age = value;
    };
    reportBackupAge(this.stores.nodes[0].dataDir, { ...QUIET.meter, gauge }, () => ownBackupMs)();
    return age;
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
  assert.doesNotMatch((await site.restore("n1")).stderr, /will refuse/);
  site.isReady = false;
  await assertPasses(site.restore("n1"), /no other node is ready, so this one will refuse a restored peer/);
  assert.doesNotMatch((await site.restore("n1", "--allow-inconsistent")).stderr, /will refuse/);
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

test("after a change of the layout, hosts that are still copying cause no gap, but a late one does", async (context) => {
  const site = await Site.start(context);
  context.mock.timers.enable({ apis: ["Date"], now: Date.now() });
  await site.setLayout({ replication: 1 });
  await assertPasses(site.backUp());
  await site.setLayout({ step: 2 });
  context.mock.timers.tick(DAY_MS);

  await assertPasses(site.backUp("n1", "--together"));
  assert.ok((site.ageSeconds() as number) < DAY_MS / 1000);
  site.awaited = ["n3"];
  const { code, stderr } = await site.backUp("n2", "--together");
  assert.equal(code, 1);
  assert.match(stderr, /back up n3 again/);
});

test("hosts with directories of their own use different names, so that a mirror of them all loses none", async (context) => {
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
  await assertPasses(site.export("users", "--allow-inconsistent"), TOO_FEW);
  await assertPasses(site.backUp("n2"));
  await assertPasses(site.restore("n1", "n2"));
  await assertPasses(site.backUp("n3"));
  await assertPasses(site.export("users"));

  const first = backupsIn(site.stores.dir)[0]?.time as string;
  await assertRefused(site.restore("n1", "--at", first), TOO_FEW);
  site.isAnswering = true;
  await assertPasses(site.restore("n1", "--at", first), TOO_FEW);
});

test("backups with one name in the folders of three hosts are restored, exported and listed as they lie", async (context) => {
  const site = await Site.start(context);
  const { stores, ownFolders } = site;
  await stores.put("ada", "Lovelace");
  context.mock.timers.enable({ apis: ["Date"], now: Date.now() });
  assert.deepEqual(await site.backUpApart(""), [0, 0, 0]);
  assert.equal(new Set(ownFolders.map((folder) => backupsIn(folder)[0]?.time)).size, 1);
  await site.stop();

  for (const index of ownFolders.keys()) await assertPasses(site.restoreApart(index));
  await assertPasses(site.restoreFrom(...ownFolders));
  await assertPasses(site.restoreFrom(...ownFolders, ...ownFolders, "n2"));
  const { stdout, stderr } = await site.exportFrom(ownFolders, "users");
  assert.match(stdout, /Lovelace/, stderr);
  const listed = JSON.parse((await site.run("backup", ...ownFolders, "n1", "n3", "--list", "--json")).stdout);
  const nodesOf = ({ nodes }: Backup) => nodes;
  const stored = ownFolders.flatMap((folder) => backupsIn(folder)).map(nodesOf);
  assert.deepEqual(listed.backups.map(nodesOf), stored.toSpliced(1, 1));

  const alone = await site.exportFrom(ownFolders.slice(0, 1), "users");
  assert.match(alone.stderr, /name the folder of each host/);
  const mistyped = await site.restoreFrom(...ownFolders, "./of-n4");
  assert.deepEqual([mistyped.code, /of-n4 has no backup/.test(mistyped.stderr)], [1, true]);
});

test("the folders of different clusters are not read together", async (context) => {
  const site = await Site.start(context);
  await site.backUpApart("");
  await site.stop();
  const twin = await Site.start(context, 3, 1000);
  await twin.backUpApart("");
  const mixed = [...site.ownFolders.slice(0, 2), twin.ownFolders[2] as string];
  await assertRefused(site.restoreFrom(...mixed), /different clusters with the same name/);
  await assertRefused(site.exportFrom(mixed, "users"), /different clusters with the same name/);

  const other = temporaryFolder();
  writeFileSync(twin.stores.file, readFileSync(twin.stores.file, "utf8").replace("shop", "mall"));
  await twin.run("backup", other);
  assert.match((await site.exportFrom([...site.ownFolders, other], "users")).stderr, /name the folders of one cluster/);
});

test("a host restores its own backup only if that can be of one moment with the others", async (context) => {
  const site = await Site.withTransactions(context);
  context.mock.timers.enable({ apis: ["Date"], now: Date.now() });
  const night = async (holdIds: string, ...words: string[]) => {
    context.mock.timers.tick(DAY_MS);
    site.isAnswering = true;
    const codes = await site.backUpApart(holdIds, ...words);
    site.isAnswering = false;
    return codes;
  };
  assert.deepEqual(await night("aaa", "--together"), [0, 0, 0]);
  const good = backupsIn(site.ownFolders[0] as string)[0]?.time as string;
  const advice = new RegExp(`--at ${good} takes the last complete backup, and the other hosts`);
  await assertPasses(site.restoreFrom(...site.ownFolders));
  assert.equal(misfitOf(await site.noteAfterRestore(0), await site.noteAfterRestore(1)), undefined);

  assert.deepEqual(await night("bcd"), [1, 1, 1]);
  await assertRefused(site.restoreApart(0), /no hold in common with n2, n3/);
  await assertRefused(site.restoreFrom(...site.ownFolders), /no hold in common/);
  await assertRefused(site.exportFrom(site.ownFolders, "bank"), /no hold in common/);
  site.awaited = ["n3"];
  await night("eee", "--together");
  await assertRefused(site.restoreApart(0), /no hold in common with n3/);
  site.awaited = [];
  site.failures = ["n3 is down"];
  await night("fff", "--together");
  await assertRefused(site.restoreApart(0), /had no hold \(n3 is down\)/);
  await assertRefused(site.restoreApart(0), advice);

  site.failures = [];
  await night("ggg", "--together");
  const early = await site.noteAfterRestore(0, "--at", good);
  assert.match(JSON.stringify(misfitOf(early, await site.noteAfterRestore(1))), /hold a.*hold g/);
  assert.equal(await site.noteAfterRestore(0, "--allow-inconsistent"), undefined);
  site.isAnswering = true;
  assert.equal(await site.noteAfterRestore(0), undefined, "the other nodes are ready");
});

test("a host restores its backup of a stopped cluster, but not that of its stopped node", async (context) => {
  const site = await Site.withTransactions(context);
  await site.stores.nodes[0].stop();
  site.failures = ["n1 is down"];
  await site.backUpApart("");
  await site.stop();
  await assertRefused(site.restoreApart(0), HALF);

  assert.deepEqual(await site.backUpApart(""), [0, 0, 0]);
  const [one, other] = [await site.noteAfterRestore(0), await site.noteAfterRestore(2)];
  assert.deepEqual([one?.hasHadTransactions, misfitOf(one, other)], [true, undefined]);
});

test("only a backup that has succeeded counts for the age", async (context) => {
  const site = await Site.withTransactions(context);
  context.mock.timers.enable({ apis: ["Date"], now: Date.now() });
  const ageNextDay = async (failures: string[]) => {
    site.failures = failures;
    await site.backUp();
    context.mock.timers.tick(DAY_MS);
    return (1000 * (site.ageSeconds() as number)) / DAY_MS;
  };
  const down = ["n3 is down"];
  assert.deepEqual([await ageNextDay(down), await ageNextDay(down), await ageNextDay(down)], [1, 2, 3]);
  assert.equal(site.ageSeconds(Date.now()), site.ageSeconds(), "the node's own backups hide no failing timer");
  assert.equal(site.ageSeconds(Date.now() - 5 * DAY_MS), (5 * DAY_MS) / 1000, "an attempt never lowers the age");
  assert.equal(await ageNextDay([]), 1);
  assert.deepEqual([await ageNextDay(down), await ageNextDay(down), await ageNextDay(down)], [2, 3, 4]);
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
