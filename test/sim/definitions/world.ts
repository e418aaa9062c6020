/**
 * A state of the search (search.ts), and the events that change it. Three nodes have one bucket name, and each node is a
 * replica of each key. At most one node is cut off: the others take it for stalled, and it takes them for stalled.
 */
import assert from "node:assert/strict";
import { firstState, recoveredState } from "../../../src/core/cluster-log/founding.js";
import { apply, type ClusterState, type Command } from "../../../src/core/cluster-log/state.js";
import { settlementOf } from "../../../src/core/node/bucket-disputes.js";
import { isSameDefinition, type StoredBucket } from "../../../src/core/replica/buckets/stored-buckets.js";
import { isDropped, isUnknownGeneration } from "../../../src/core/ring/generations.js";
import { firstTopology } from "../../../src/core/ring/topology.js";
import { type Line, layout, NAME, NodeView } from "./node-view.js";

export const NODES = [0, 1, 2];
const BY = { by: "", atMs: 0 };
const peersOf = (node: number) => NODES.filter((other) => other !== node);
const textOf = (records: readonly StoredBucket[]) =>
  records
    .map(({ bucket, type, placement, isUnconfirmed }) => bucket + type + placement + (isUnconfirmed ? "?" : ""))
    .join();

/** Gives each different value a small number. The number 0 stands for none. */
class Numbered<Value> {
  readonly values: (Value | undefined)[] = [undefined];
  private readonly numbers = new Map<string, number>();

  numberOf(key: string, make: () => Value): number {
    if (!this.numbers.has(key)) this.numbers.set(key, this.values.push(make()) - 1);
    return this.numbers.get(key) as number;
  }

  get(key: string, make: () => Value): Value {
    return this.values[this.numberOf(key, make)] as Value;
  }
}

const logs = new Numbered<ClusterState>();
const announcements = new Numbered<string>();
const views = new Numbered<NodeView>();
const disks = new Numbered<{ announced: number }>();
const purges = new Numbered<ReturnType<NodeView["purge"]>>();

interface Member {
  readonly line: Line;
  readonly log: number;
  readonly notes: readonly StoredBucket[];
  /** A record has `isUnconfirmed` if it was written after the drop of its generation, by a node without any state. */
  readonly records: readonly StoredBucket[];
  /** The last announcement of each node that this one has heard since its start. */
  readonly heard: readonly number[];
  readonly isRebuilding: boolean;
}

export class World {
  members: readonly Member[];
  log = 0;
  cut: number | undefined;
  /** The stored names that drops have named. */
  dropped: readonly string[] = [];
  /** The writes that a majority has stored, and that therefore must stay in service. */
  promised: readonly StoredBucket[] = [];
  writes = 0;
  /** Wiped disks and recoveries. */
  disasters = 0;

  constructor(line: Line) {
    this.members = NODES.map(() => ({ line, log: 0, notes: [], records: [], heard: [0, 0, 0], isRebuilding: false }));
  }

  copy(): World {
    return Object.assign(new World("none"), this);
  }

  /** Worlds that differ only in the names of their nodes have the same key. */
  get key(): string {
    const { cut } = this;
    const members = this.members.map(({ records, heard, isRebuilding }, node) => {
      const memories = cut === undefined || cut === node ? "" : `${heard[cut]}/${this.at(cut).heard[node]}`;
      return `${this.diskOf(node)} ${textOf(records)} ${memories}${isRebuilding ? "r" : ""}`;
    });
    return [members.sort(), this.log, this.dropped, textOf(this.promised), this.writes, this.disasters].join("|");
  }

  at(node: number): Member {
    return this.members[node] as Member;
  }

  set(node: number, change: Partial<Member>): void {
    this.members = this.members.with(node, { ...this.at(node), ...change });
  }

  view(node: number): NodeView {
    const { line, log, notes, heard } = this.at(node);
    const known = peersOf(node).map((peer) => `${heard[peer]}${this.reaches(node, peer) ? "+" : "-"}`);
    return views.get(`${this.diskOf(node)} ${known.sort()}`, () => {
      const peers = known.map((each) => ({
        announced: announcements.values[Number.parseInt(each, 10)],
        isAlive: each.endsWith("+"),
      }));
      const view = new NodeView({ line, state: logs.values[log], notes, peers });
      assert.ok(!view.isRefusedByPeer, "a node is refused by its peers");
      return view;
    });
  }

  /** Connected nodes tell each other their present definitions. */
  shakeHands(): this {
    const announced = NODES.map((node) => disks.values[this.diskOf(node)]?.announced as number);
    this.members = this.members.map((member, node) => ({
      ...member,
      heard: member.heard.map((before, peer) => (this.reaches(node, peer) ? (announced[peer] as number) : before)),
    }));
    return this;
  }

  restart(node: number, line: Line): void {
    this.set(node, { line, heard: [0, 0, 0] });
  }

  stall(node: number | undefined): void {
    this.cut = node;
  }

  wipe(node: number): void {
    this.disasters++;
    this.promised = this.promised.filter((record) => peersOf(node).every((peer) => this.has(peer, record)));
    this.set(node, { log: 0, notes: [], records: [], heard: [0, 0, 0], isRebuilding: true });
  }

  /** The operator gives up the other nodes, and begins a new log from this node's state. The others may return. */
  recover(node: number): void {
    const { log } = this.at(node);
    if (log === 0 || log === this.log) return;
    this.disasters++;
    this.promised = [];
    this.log = logs.numberOf(`${log} recover`, () => recoveredState(logs.values[log] as ClusterState, BY, "n1"));
    this.set(node, { log: this.log });
  }

  deliver(node: number): void {
    if (!NODES.some((peer) => this.reaches(node, peer) && this.at(peer).log === this.log) || this.log === 0) return;
    const { topology } = logs.values[this.log] as ClusterState;
    const notes = this.at(node).notes.map((note) =>
      isDropped(topology, note.bucket) ? note : { ...note, isUnconfirmed: false },
    );
    this.set(node, { log: this.log, notes });
  }

  write(node: number): void {
    const { record, buckets } = this.view(node);
    if (buckets.requestRefusal(record.bucket) !== undefined) return;
    this.writes++;
    const isLate = this.dropped.includes(record.bucket);
    const written = { ...record, isUnconfirmed: isLate && this.at(node).log === 0 };
    const replicas = NODES.filter((replica) => this.send(node, replica, written));
    if (replicas.length > 1 && !isLate && this.at(node).log === this.log) this.promised = [...this.promised, record];
  }

  order(node: number, order: Line | "drop"): void {
    if (!this.hasMajority(node)) return;
    const view = this.view(node);
    const command = view.decide(order, this.holdings(node));
    if (command === undefined) return;
    this.commit(node, command);
    if (order !== "drop") return;
    this.dropped = [...this.dropped, view.record.bucket];
    this.promised = this.promised.filter(({ bucket }) => bucket !== view.record.bucket);
    this.commit(node, { kind: "forget-buckets", stored: [view.record.bucket] });
  }

  /** What a node proposes by itself: the first log, the placement of its line, or that the log keeps the bucket. */
  propose(node: number): void {
    const { live, buckets } = this.view(node);
    if (this.log === 0 && this.cut === undefined) {
      const found = () => firstState(firstTopology(layout), live.fileBuckets, new Map(), BY, "n1");
      return this.spread(node, logs.numberOf(`found ${JSON.stringify(live.fileBuckets.get(NAME))}`, found));
    }
    if (!this.hasMajority(node)) return;
    const line = logs.values[this.log]?.buckets.has(NAME) ? undefined : live.fileBuckets.get(NAME);
    const command = line
      ? ({ kind: "bucket", name: NAME, settings: line.settings, placementInFile: line.placement } as const)
      : buckets.keepingCommand();
    if (command !== undefined) this.commit(node, command);
  }

  commit(node: number, command: Command): void {
    const state = logs.values[this.log] as ClusterState;
    const next = () => apply(state, { ...command, ...BY, after: state.revision }) as ClusterState;
    const log = logs.numberOf(`${this.log} ${JSON.stringify(command)}`, next);
    if (logs.values[log] !== state) this.spread(node, log);
  }

  settle(node: number): void {
    const { record, buckets } = this.view(node);
    if (!buckets.isDisputed(NAME)) return;
    const [own, ...others] = this.holdings(node);
    const settlement = settlementOf(own as NonNullable<typeof own>, others);
    if (settlement === "wait") return;
    if (settlement !== "shelve")
      return this.set(node, { notes: [...this.at(node).notes, { ...settlement, bucket: record.bucket }] });

    assert.ok(this.hasEqualFiles, "a node shelves its rows although the operator has not chosen");
    this.promised = this.promised.filter((each) => !isSameDefinition(each, record));
    this.purge(node, [record.bucket]);
  }

  purge(node: number, chosen: readonly string[] = []): void {
    const { records, notes } = this.at(node);
    const view = this.view(node);
    const isUnknown = (bucket: string) => this.hasMajority(node) && isUnknownGeneration(view.ring.topology, bucket);
    const retired = [...chosen, ...notes.map(({ bucket }) => bucket).filter(isUnknown)];
    const after = purges.get(`${this.diskOf(node)} ${textOf(records)} ${retired}`, () => view.purge(records, retired));
    for (const [index, record] of records.entries()) {
      const fate = after.fates[index];
      const isNamed = this.dropped.includes(record.bucket) && !record.isUnconfirmed;
      assert.ok(fate !== "deleted" || isNamed, "a row is deleted that no drop has meant");
      assert.ok(
        fate === "kept" || !this.promised.some((each) => textOf([each]) === textOf([record])),
        "a write of a majority is shelved",
      );
    }
    this.set(node, { records: records.filter((_, index) => after.fates[index] === "kept"), notes: after.notes });
  }

  /** Anti-entropy. */
  pull(node: number): void {
    const { record: own, buckets } = this.view(node);
    const results = peersOf(node).flatMap((peer) => {
      const records = this.at(peer).records.filter((record) => record.bucket === own.bucket);
      // A replica recognizes the records that do not fit the definition in the log.
      const fitting = records.filter(
        (record) => !buckets.loggedDefinition(record.bucket) || isSameDefinition(record, own),
      );
      return [
        this.reaches(node, peer) && this.at(node).log === this.log,
        ...fitting.map((record) => this.send(peer, node, record)),
      ];
    });
    if (!results.includes(false)) this.set(node, { isRebuilding: false });
  }

  get hasEqualFiles(): boolean {
    return this.members.every(({ line }) => line === this.at(0).line);
  }

  /** A node that has a promised write must look for it where it lies, and read it as what it is. */
  checkPromises(): void {
    for (const record of this.promised) {
      const holders = NODES.filter((node) => this.has(node, record));
      const isInService = holders.every((node) => textOf([this.view(node).record]) === textOf([record]));
      assert.ok(isInService, "a generation with a write of a majority has changed its definition, or was replaced");
    }
  }

  private send(from: number, to: number, record: StoredBucket): boolean {
    const [sender, replica] = [this.view(from), this.view(to)];
    if (!this.reaches(from, to) || Math.abs(sender.ring.topologyVersion - replica.ring.topologyVersion) > 1)
      return false;
    // A node gets a recovered log with its first contact.
    const logIds = [from, to].map((node) => logs.values[this.at(node).log]?.logId);
    if (!logIds.includes(undefined) && logIds[0] !== logIds[1]) return false;
    if (replica.buckets.bucketRefusal(record.bucket) !== undefined) return false;
    assert.ok(isSameDefinition(record, replica.record), "a replica takes a row of another definition than its own");

    const { notes, records, log } = this.at(to);
    if (!notes.some(({ bucket }) => bucket === record.bucket))
      this.set(to, { notes: [...notes, { ...record, isUnconfirmed: log === 0 }] });
    if (!this.has(to, record))
      this.set(to, { records: [...records, { ...record, isUnconfirmed: record.isUnconfirmed === true && log === 0 }] });
    return true;
  }

  private has(node: number, record: StoredBucket): boolean {
    return this.at(node).records.some((each) => each.bucket === record.bucket && isSameDefinition(each, record));
  }

  private holdings(node: number) {
    const { bucket } = this.view(node).record;
    return [node, ...peersOf(node)].map((each) =>
      this.reaches(node, each) ? this.view(each).holding(bucket, !this.at(each).isRebuilding) : undefined,
    );
  }

  private spread(node: number, log: number): void {
    this.log = log;
    this.set(node, { log });
    for (const each of NODES) this.deliver(each);
  }

  private hasMajority(node: number): boolean {
    return this.log > 0 && this.at(node).log === this.log && this.cut !== node;
  }

  private reaches(node: number, peer: number): boolean {
    return node === peer || (this.cut !== node && this.cut !== peer);
  }

  private diskOf(node: number): number {
    const { line, log, notes } = this.at(node);
    return disks.numberOf(`${line} ${log} ${textOf(notes)}`, () => {
      const view = new NodeView({ line, state: logs.values[log], notes, peers: [] });
      assert.equal(view.startRefusal(), undefined, "a node does not start");
      return { announced: announcements.numberOf(view.announced, () => view.announced) };
    });
  }
}
