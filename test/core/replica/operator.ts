/**
 * An operator that stops and starts nodes and replaces disks at random, and a simple model of the data that must
 * remain.
 *
 * The model knows one rule: what a majority of a key's owners acknowledged is there as long as no majority of them was
 * empty at the same time. A node is empty from the time when its disk is replaced until it says that it is ready.
 */
import assert from "node:assert/strict";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { NodeId } from "../../../src/core/ports.js";
import { partitionOf } from "../../../src/core/ring/layout.js";
import { SimRandom } from "../../../src/sim/random.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";
import { below, pick } from "../../../src/util/seeded-random.js";

const VALUE = { kind: "put", contentType: "", value: utf8("x"), expiresAtMs: undefined } as const;
/** After this time all nodes that are up have said what they remember of each other. */
const HEARD_MS = 100;

export class Operator {
  readonly cluster: SimCluster;
  readonly log: string[] = [];
  private readonly random: SimRandom;
  private readonly empty = new Set<NodeId>();
  /** Partitions of which a majority of the owners were empty at the same time. */
  private readonly endangered = new Set<number>();
  private acknowledged: string[] = [];
  private keys = 0;
  /** The nodes that no other node reaches now. */
  private isolated: NodeId | undefined;

  constructor(
    options: SimClusterOptions,
    private readonly isCareful: boolean,
  ) {
    this.cluster = new SimCluster(options);
    this.random = new SimRandom(`operator ${options.seed}`);
    this.cluster.startAll();
    this.settle();
  }

  step(): void {
    const { cluster } = this;
    // One node is spared the careless steps: a loss is known only while one node remembers all the old disks.
    const id = this.oneOf(this.isCareful ? cluster.ids : cluster.ids.slice(1));
    const steps: (() => void)[] = [
      () => this.write(),
      () => this.write(),
      () => this.check(),
      () => cluster.run(below(this.random, 3000)),
      () => cluster.run(below(this.random, 40)),
      () => (cluster.runs(id) ? this.kill(id) : cluster.start(id)),
      () => (cluster.runs(id) ? undefined : cluster.start(id)),
      () => this.replace(id),
      () => this.replace(id),
      () => this.isolate(id),
      () => (this.isCareful ? this.cutPower(id) : this.accept(id)),
    ];
    this.oneOf(steps)();
    this.noteReady();
  }

  /** All nodes run, and are ready. */
  settle(): void {
    const { cluster } = this;
    this.note("settle");
    this.heal();
    for (const id of cluster.ids) if (!cluster.runs(id)) cluster.start(id);
    cluster.runUntil(() => cluster.ids.every((id) => cluster.member(id).waitsFor() === undefined), 120_000);
    this.noteReady();
    cluster.run(5000);
  }

  /** What must be true once all nodes are ready. */
  finish(): void {
    this.settle();
    const { cluster } = this;
    const [loss, ...others] = cluster.ids.map((id) => cluster.member(id).lostData());
    for (const other of others) assert.deepEqual(other, loss, "all nodes know the same");
    const lost = this.check(true);
    if (this.endangered.size === 0) assert.equal(loss?.partitions, 0, "a loss is reported that cannot be");
    if (lost > 0) assert.ok(loss !== undefined && loss.partitions > 0, `${lost} keys are gone, and no node reports it`);
  }

  private write(): void {
    const { cluster } = this;
    const at = this.oneOf(cluster.ids);
    if (!cluster.runs(at)) return;
    for (let count = 0; count < 5; count++) {
      const name = `key ${this.keys++}`;
      const request = { bucket: "b", key: utf8(name), op: VALUE, context: EMPTY_CONTEXT } as const;
      if (cluster.write(at, { ...request, level: "QUORUM", timeoutMs: 100 }).ok) this.acknowledged.push(name);
    }
    this.note(`write at ${at}: ${this.acknowledged.length} of ${this.keys}`);
  }

  /**
   * Reads all acknowledged keys. Returns how many of those that may be lost are gone. `isSettled`: each read must
   * succeed.
   */
  private check(isSettled = false): number {
    const { cluster } = this;
    const running = cluster.ids.filter((id) => cluster.runs(id));
    if (running.length === 0) return 0;
    const at = this.oneOf(running);
    let lost = 0;
    for (const name of this.acknowledged) {
      const request = {
        bucket: "b",
        key: utf8(name),
        level: "QUORUM",
        hedge: DEFAULT_HEDGE,
        readRepair: true,
      } as const;
      const outcome = cluster.read(at, { ...request, timeoutMs: 100 });
      const found = outcome.ok ? outcome.view.contents.length : outcome.failure.kind;
      if (found === 1 || (!isSettled && found !== 0 && found !== "data-lost")) continue;
      assert.ok(this.endangered.has(this.partitionOf(name)), `${name} is not found at ${at}: ${found}`);
      lost++;
    }
    return lost;
  }

  private kill(id: NodeId): void {
    this.note(`kill ${id}`);
    this.cluster.crash(id, this.oneOf(["lost", "kept", "torn"] as const));
  }

  /** Cuts a node off from all others, or connects it again. */
  private isolate(id: NodeId): void {
    const { cluster } = this;
    this.note(`isolate ${id}, or heal`);
    cluster.network.heal();
    this.isolated = below(this.random, 2) === 0 ? id : undefined;
    if (this.isolated !== undefined) cluster.network.partition([[id], cluster.ids.filter((other) => other !== id)]);
  }

  private heal(): void {
    this.isolated = undefined;
    this.cluster.network.heal();
  }

  /** A node loses its last writes, and is rebuilt as if its disk had been replaced. */
  private cutPower(id: NodeId): void {
    const { cluster } = this;
    if (this.endangeredBy(id) === undefined) return;
    if (cluster.runs(id)) this.kill(id);
    this.note(`power cut ${id}: ${cluster.losePower(id, below(this.random, 10))}`);
    this.empty.add(id);
  }

  /** Accepts the losses once no node is rebuilding. */
  private accept(id: NodeId): void {
    const { cluster, endangered, acknowledged } = this;
    this.noteReady();
    if (this.empty.size > 0 || !cluster.ids.every((each) => cluster.runs(each))) return;
    this.heal();
    cluster.run(5000);
    this.note("accept");
    cluster.member(id).acceptLoss();
    this.acknowledged = acknowledged.filter((name) => !endangered.has(this.partitionOf(name)));
    endangered.clear();
    cluster.run(5000);
  }

  /** The partitions where a majority of the owners would be empty with this node; undefined if that is not allowed. */
  private endangeredBy(id: NodeId): readonly number[] | undefined {
    this.noteReady();
    const after = new Set([...this.empty, id]);
    const endangered = this.ownersByPartition().flatMap((owners, partition) =>
      owners.filter((owner) => after.has(owner)).length > owners.length / 2 ? [partition] : [],
    );
    return this.isCareful && endangered.length > 0 ? undefined : endangered;
  }

  private replace(id: NodeId): void {
    const { cluster, empty } = this;
    const endangered = this.endangeredBy(id);
    if (endangered === undefined) return;
    if (cluster.runs(id)) this.kill(id);
    this.note(`replace ${id} while empty are: ${[...empty].join(", ")}`);
    cluster.wipe(id);
    empty.add(id);
    for (const partition of endangered) this.endangered.add(partition);
    if (below(this.random, 2) === 0) cluster.start(id);
  }

  /**
   * A node counts as full again once it is ready and another one was never empty meanwhile: alone it may not know what
   * it lacks.
   */
  private noteReady(): void {
    const { cluster, empty } = this;
    const ready = () => {
      const running = cluster.ids.filter((id) => cluster.runs(id) && id !== this.isolated);
      if (running.every((id) => empty.has(id))) return [];
      return running.filter((id) => empty.has(id) && cluster.member(id).waitsFor() === undefined);
    };
    if (ready().length === 0) return;
    cluster.run(HEARD_MS);
    for (const id of ready()) {
      empty.delete(id);
      this.note(`ready ${id}`);
    }
  }

  private partitionOf(name: string): number {
    return partitionOf(this.cluster.layout.partitions, tokenOf(utf8(name)));
  }

  private ownersByPartition(): readonly (readonly NodeId[])[] {
    return this.cluster.layout.owners[0] as readonly (readonly NodeId[])[];
  }

  private note(text: string): void {
    this.log.push(`${this.cluster.clock.nowMs().toFixed(0)} ${text}`);
  }

  private oneOf<Item>(items: readonly Item[]): Item {
    return pick(this.random, items);
  }
}
