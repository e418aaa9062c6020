/** Three real stores with their recorders, on simulated time and without threads. The tests write the records. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { noteBackup } from "../../../src/backup/archive/backup-notes.js";
import { markIn, pathOf, runsIn } from "../../../src/backup/archive/files.js";
import { ArchiveFolder } from "../../../src/backup/archive/folder.js";
import { backUp, type CopyOrder } from "../../../src/backup/archive/own-copy.js";
import { Recorder } from "../../../src/backup/archive/recorder.js";
import { createRoot } from "../../../src/backup/archive/root.js";
import { seriesIn } from "../../../src/backup/archive/series.js";
import { lastFileBeforeStop } from "../../../src/backup/archive/stop-note.js";
import { copyChanges, withBackup } from "../../../src/backup/backup-entries.js";
import { backedUpFile, NewBackup } from "../../../src/backup/backup-folder.js";
import { loadConfig } from "../../../src/cli/connection/cluster.js";
import { instantText, restorablePeriods } from "../../../src/cli/stores/as-of.js";
import { clusterIdOf, firstState } from "../../../src/core/cluster-log/founding.js";
import { putStateRecord } from "../../../src/core/cluster-log/records.js";
import { type ArchiveConfig, nextCutMs } from "../../../src/core/config/archive.js";
import type { ClusterConfig } from "../../../src/core/config/cluster.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { type AnyLattice, latticeNamed } from "../../../src/core/crdt/registry.js";
import type { StorageError, Write } from "../../../src/core/ports.js";
import { READINESS_KEY } from "../../../src/core/replica/empty-disk.js";
import { encodeStorageKey, orderedToken, ownRecord } from "../../../src/core/replica/storage-keys.js";
import { changeLayout, type Layout } from "../../../src/core/ring/layout.js";
import { layoutSpecOf } from "../../../src/core/ring/ring.js";
import { firstTopology } from "../../../src/core/ring/topology.js";
import { identityOf } from "../../../src/machine/storage/files.js";
import { openStorage, type SqliteStorage } from "../../../src/machine/storage/storage.js";
import { type NodeClock, SIM_EPOCH_MS, SimClock } from "../../../src/sim/clock.js";
import { NO_BYTES, utf8, Writer } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";
import { murmur, type Ran, temporaryFolder } from "../../cli/harness.js";

const ignore = () => {};
export const QUIET = { meter: { count: ignore, gauge: ignore, time: ignore }, log: { info: ignore, warn: ignore } };

/** The tests count time in seconds from the start, which is a cut. */
export const timeAt = (seconds: number): string => instantText(SIM_EPOCH_MS + 1000 * seconds);

export const readiness = (bits: number): Write =>
  ownRecord(READINESS_KEY, new Writer().u8(1).u64(1n).u8(1).long(Uint8Array.of(bits)).finish());

export class ArchivedNode {
  storage!: SqliteStorage;
  clock!: NodeClock;
  recorder: Recorder | undefined;
  isUp = false;
  isHung = false;
  isReady = true;
  condition = { skewMs: 0, isWrong: false };
  /** The writes that wait for a hung folder. */
  readonly blocked: (() => void)[] = [];
  readonly dataDir: string;
  readonly folder: string;

  constructor(
    private readonly cluster: ArchivedCluster,
    readonly id: string,
    data: string = cluster.config.data,
  ) {
    this.dataDir = join(data, id);
    this.folder = join(cluster.archive.folder, "shop", id);
  }

  start(hasArchive = true): void {
    const { config, archive } = this.cluster;
    const { id, dataDir } = this;
    const last = lastFileBeforeStop(dataDir);
    this.storage = openStorage({ dir: dataDir, durability: "os", limits: config.limits });
    this.clock = this.cluster.clock.nodeClock();
    this.isUp = true;
    this.recorder = undefined;
    if (!hasArchive) return;

    const { storage, clock } = this;
    const dependencies = {
      ...QUIET,
      config,
      archive,
      id,
      dataDir,
      storage,
      clock,
      last,
      clockCondition: () => this.condition,
      standing: () => ({ layout: this.cluster.layout, isReady: this.isReady }),
    };
    this.recorder = new Recorder(dependencies, (options) => {
      const folder = new ArchiveFolder(options);
      return {
        isHung: true,
        close: ignore,
        write: (request, done) => {
          const write = () => done(folder.write(request));
          if (this.isHung) this.blocked.push(write);
          else write();
        },
      };
    });
  }

  stop(): Promise<void> {
    this.isUp = false;
    return new Promise((resolve) => (this.recorder ?? this.storage).close(resolve));
  }

  kill(): Promise<void> {
    this.clock.stop();
    this.recorder = undefined;
    this.storage.onDurable = undefined;
    return this.stop();
  }

  commit(...writes: Write[]): Promise<StorageError | undefined> {
    return new Promise((resolve) => {
      this.storage.commit(writes, resolve);
      this.storage.release();
    });
  }

  get order(): CopyOrder {
    const { config, archive, clusterId, clock } = this.cluster;
    const { id: node, dataDir, folder: nodeFolder } = this;
    const place = { dataDir, nodeFolder, root: archive.folder, keepMs: archive.keepMs, diskReserveBytes: 0 };
    return { ...place, cluster: "shop", clusterId, node, file: backedUpFile(config), nowMs: clock.wallMs() };
  }

  /** Makes the copy that a real node would make in a process of its own. */
  async backUpItself(): Promise<void> {
    await this.commit();
    await backUp(this.order);
    this.recorder?.inspect();
  }

  /** The folders of the node's own series. */
  series(): string[] {
    return seriesIn(this.folder, assert.fail).map(({ dir }) => dir);
  }

  files(): string[] {
    return [...runsIn(this.folder).values()].flat().map((file) => pathOf(this.folder, file));
  }
}

export class ArchivedCluster {
  readonly clock = new SimClock();
  readonly folder = temporaryFolder();
  readonly file = join(this.folder, "cluster.yaml");
  readonly dir = join(this.folder, "backups");
  readonly config: ClusterConfig;
  readonly archive: ArchiveConfig & { readonly folder: string };
  readonly nodes: readonly [ArchivedNode, ArchivedNode, ArchivedNode];
  /** Restored stores that write into the same archive. */
  copies: readonly ArchivedNode[] = [];
  layout: Layout;
  clusterId = "";
  /** The words that name the folder of `murmur backup`, if the cluster uses one. */
  private source = ["--from-backup", this.dir];
  private stamps = 0;

  constructor(keep: string) {
    const nodes = [1, 2, 3].map((n) => `{ id: n${n}, host: 127.0.0.1, http: ${n}, peer: 1${n} }`);
    writeFileSync(
      this.file,
      `cluster: shop\npartitions: 8\nnodes: [${nodes}]\narchive: { folder: archive, keep: ${keep} }`,
    );
    this.config = loadConfig(this.file);
    this.archive = this.config.archive as typeof this.archive;
    createRoot(this.archive.folder);
    this.layout = changeLayout(undefined, layoutSpecOf(this.config)) as Layout;
    this.nodes = [new ArchivedNode(this, "n1"), new ArchivedNode(this, "n2"), new ArchivedNode(this, "n3")];
  }

  get running(): ArchivedNode[] {
    return [...this.nodes, ...this.copies].filter(({ isUp }) => isUp);
  }

  /** Backs up new stores at second 0, and runs to second 20, which is the first that can be restored. */
  async start(): Promise<void> {
    await this.found();
    this.backUp();
    await this.runTo(20);
  }

  /** The same, but the nodes back themselves up, and the commands get no folder of backups. */
  async startWithOwnBackups(): Promise<void> {
    this.source = ["--config", this.file];
    await this.found();
    await this.backUpThemselves();
    await this.runTo(20);
  }

  async backUpThemselves(): Promise<void> {
    for (const node of this.running) await node.backUpItself();
  }

  /** Starts the nodes as a new cluster, whose id follows from the present time. */
  async found(): Promise<void> {
    const topology = firstTopology(this.layout);
    const buckets = new Map(["", "users"].map((name) => [name, { settings: this.config.defaults, placement: 0 }]));
    const state = firstState(topology, buckets, new Map(), { by: "n1", atMs: this.clock.nowMs() }, "n1");
    this.clusterId = clusterIdOf(state);
    for (const node of this.nodes) node.start();
    await this.commit(putStateRecord({ state, bornStep: 1 }), readiness(0xff));
  }

  async stop(): Promise<void> {
    for (const node of this.running) await node.stop();
  }

  async commit(...writes: Write[]): Promise<void> {
    for (const node of this.running) assert.equal(await node.commit(...writes), undefined);
  }

  async runTo(seconds: number): Promise<void> {
    await this.commit();
    for (let atMs = this.clock.nowMs(); atMs < 1000 * seconds; atMs = this.clock.nowMs()) {
      this.clock.runUntil(Math.min(nextCutMs(atMs) + 1, 1000 * seconds + 1));
      await this.commit();
    }
  }

  async put(name: string, text: string, nodes: readonly ArchivedNode[] = this.running): Promise<void> {
    const key = utf8(name);
    const row = encodeStorageKey({
      placement: 0,
      token: orderedToken(tokenOf(key)),
      bucket: "users",
      key,
      sort: NO_BYTES,
    });
    const lattice = latticeNamed("register") as AnyLattice;
    const op = { kind: "put", contentType: "text/plain", value: utf8(text), expiresAtMs: undefined } as const;
    const stamp = { timeUs: 1000 * this.clock.wallMs() + this.stamps++, actor: 1n };
    const state = lattice.encode(lattice.mutate(lattice.bottom, { op, stamp, context: EMPTY_CONTEXT }));
    for (const node of nodes) await node.commit(ownRecord(row, state));
  }

  backUp(folder: string = this.dir): void {
    const backup = new NewBackup(folder, "shop", this.clock.wallMs());
    for (const { id, dataDir } of this.nodes) {
      const store = join(dataDir, "store.db");
      const { chain, earlier, target } = backup.plan(id);
      const mark = withBackup([store], (storage) => markIn(storage, identityOf(store)));
      backup.add(id, { ...copyChanges(store, () => ({ files: earlier, target })), bytes: 0, chain, mark });
      noteBackup(dataDir, { folder, endedMs: this.clock.wallMs(), mark }, this.archive.keepMs);
    }
    backup.finish(1, undefined, undefined, [this.archive.folder]);
  }

  /** The restorable periods in seconds: `20-40 70-80`. */
  periods(): string {
    const secondOf = (atMs: number) => (atMs - SIM_EPOCH_MS) / 1000;
    return restorablePeriods(this.source.includes(this.dir) ? this.dir : undefined, { config: this.file })
      .map(({ fromMs, toMs }) => `${secondOf(fromMs)}-${secondOf(toMs)}`)
      .join(" ");
  }

  export(seconds: number | "latest", ...words: string[]): Promise<Ran> {
    return murmur([
      "export",
      "users",
      ...this.source,
      "--as-of",
      seconds === "latest" ? seconds : timeAt(seconds),
      ...words,
    ]);
  }

  /** The export in short: `a=1 b=2`. */
  async values(seconds: number | "latest", ...words: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.export(seconds, ...words);
    assert.equal(code, 0, stderr);
    const lines = stdout.split("\n").flatMap((line) => (line === "" ? [] : JSON.parse(line)));
    return lines
      .map(({ key, value }) => `${key}=${value}`)
      .sort()
      .join(" ");
  }
}
