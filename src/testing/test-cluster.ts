/**
 * A running test cluster, with the methods that stop its nodes and disturb its network.
 */

/// <reference lib="esnext.disposable" preserve="true" />

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { performance } from "node:perf_hooks";
import { createRoot } from "../backup/archive/root.js";
import { defaultReplication } from "../cluster-file/rules.js";
import { archiveRootsOf } from "../core/config/archive.js";
import type { NodeConfig } from "../core/config/cluster.js";
import type { NodeId } from "../core/ports.js";
import { CleanupProcess } from "./cleanup.js";
import { withConfigFile } from "./config-option.js";
import { emptyBuckets } from "./empty-buckets.js";
import { NO_FAULTS, type Slowness } from "./fault-transport.js";
import {
  changeMembers,
  complaintsUntilFeedsAreOn,
  complaintsUntilFounded,
  complaintsUntilIndexed,
  complaintsUntilSeen,
  type Operator,
} from "./layout-changes.js";
import type { View } from "./node-messages.js";
import {
  type ClusterOptions,
  type ClusterSettings,
  checkDistances,
  checkNode,
  checkOptions,
  checkSlowness,
  nodeOptions,
  type TestNodeOptions,
  writeClusterFile,
} from "./options.js";
import { freePorts, releasePorts, untilNone } from "./processes.js";
import { type ClusterNode, type Shared, TestNode } from "./test-node.js";
import { OWN_TOKEN, writeTokens } from "./tokens.js";

/**
 * What is still missing until the cluster is stable, in words. Nodes that can reach each other must see each other as
 * up. If `isWhole`, no fault is left, and all nodes must also be ready.
 *
 * `views`: for each node that was asked, what it says of all nodes. `hear`: whether two nodes can reach each other.
 * `sinceFaultMs`: how long ago the fault ended. A node that has been silent for longer may still count as up from before
 * the fault, and as down a moment later.
 */
export function lackingViews(
  views: ReadonlyMap<NodeId, readonly View[]>,
  hear: (one: NodeId, other: NodeId) => boolean,
  isWhole: boolean,
  sinceFaultMs: number = Number.POSITIVE_INFINITY,
): string[] {
  const missing: string[] = [];
  for (const [id, viewsOfNode] of views) {
    for (const other of views.keys()) {
      const view = viewsOfNode.find(({ node }) => node === other);
      if (!hear(id, other)) continue;
      if (view?.state !== "up") missing.push(`${id} does not see ${other}`);
      else if ((view.unansweredMs ?? 0) > sinceFaultMs) missing.push(`${other} has not answered ${id} yet`);
      else if (isWhole && view.rebuilding !== 0) missing.push(`${id} does not see ${other} as ready`);
    }
  }
  return missing;
}

const TIMEOUT_MS = 30_000;
const NODES = 3;

/** One id or several. */
type Ids = string | readonly string[];

/**
 * A running cluster. Each method resolves when its effect is there, and rejects if that takes longer than `deadlineMs`.
 *
 * Faults add up, and stay when their node is restarted. `heal` ends all of them, but does not start killed nodes.
 */
export class TestCluster implements AsyncDisposable {
  /** The access tokens by name, as in the option `tokens`. */
  readonly tokens: Readonly<Record<string, string>>;
  /** The path of the cluster file, for the command `murmur`. */
  readonly file: string;
  private testNodes: readonly TestNode[];
  /** Nodes that wait to be added. */
  private readonly spares = new Set<string>();
  private readonly shared: Shared;
  private readonly settings: ClusterSettings;
  /** The number in the id of the last node. */
  private lastNumber: number;
  private readonly cleanupProcess: CleanupProcess;
  private isFounded = false;
  private isStopped = false;

  private constructor(
    private readonly folder: string,
    private readonly ports: number[],
    private readonly timeoutMs: number,
    options: ClusterOptions,
  ) {
    const { nodes = NODES, log = () => {}, deadlineMs: _, distanceMs = 0, tokens: roles, ...settings } = options;
    const written = roles === undefined ? undefined : writeTokens(folder, roles);
    const { file, config } = writeClusterFile(folder, nodeOptions(nodes), ports, settings, written?.file);
    checkDistances(distanceMs, config.nodes);
    for (const root of archiveRootsOf(config.archive)) createRoot(root);
    const { [OWN_TOKEN]: token, ...tokens } = written?.tokens ?? {};
    this.tokens = tokens;
    this.file = file;
    this.shared = { config, token, timeoutMs, distanceMs, onLine: log, onPid: () => this.reportPids() };
    this.testNodes = config.nodes.map((node) => new TestNode(node, this.shared));
    this.lastNumber = config.nodes.length;
    this.settings = { ...settings, replication: settings.replication ?? defaultReplication(config.nodes.length) };
    this.cleanupProcess = new CleanupProcess(folder);
  }

  /** Creates the folder and the cluster file. No node runs yet. */
  static async create(given: ClusterOptions): Promise<TestCluster> {
    checkOptions(given);
    const options = withConfigFile(given, NODES);
    const { nodes = NODES, deadlineMs: timeoutMs = TIMEOUT_MS } = options;
    const ports = await freePorts(2 * nodeOptions(nodes).length);
    const folder = mkdtempSync(join(tmpdir(), "murmur-testing-"));
    try {
      return new TestCluster(folder, ports, timeoutMs, options);
    } catch (error) {
      rmSync(folder, { recursive: true, force: true });
      releasePorts(ports);
      throw error;
    }
  }

  get nodes(): readonly ClusterNode[] {
    return this.testNodes;
  }

  /** The addresses of the nodes for clients, in the order of `nodes`. */
  get urls(): readonly string[] {
    return this.testNodes.map(({ url }) => url);
  }

  /** The address of the first running node for Redis' clients; see the option `redis`. A token is its password. */
  get redisUrl(): string {
    const node = this.testNodes.find(({ state }) => state === "running") ?? (this.testNodes[0] as TestNode);
    return node.redisUrl;
  }

  /** The node with this id. */
  node(id: string): ClusterNode {
    return this.testNode(id);
  }

  /**
   * Starts killed nodes again, with their old ports and data: one, several, or all.
   *
   *     await cluster.start('n2')
   */
  async start(ids: Ids = this.down()): Promise<void> {
    await Promise.all(this.listed(ids).map((node) => node.start()));
    await this.waitUntilStable();
  }

  /** Kills a node, as `kill -9` does. */
  async kill(id: string): Promise<void> {
    await this.testNode(id).kill();
  }

  /** Stops a node in the ordinary way: it finishes its requests first. */
  async drain(id: string): Promise<void> {
    await this.testNode(id).drain();
  }

  /** Pauses the process of a node (SIGSTOP). It stays connected, but does not respond. */
  async pause(id: string): Promise<void> {
    this.testNode(id).pause();
  }

  /** Continues a paused node (SIGCONT). */
  async resume(id: string): Promise<void> {
    await this.testNode(id).resume();
  }

  /** Deletes the data of a killed node, as if its disk was lost. After its next start it gets them from the others. */
  async wipe(id: string): Promise<void> {
    this.testNode(id).wipe();
  }

  /**
   * Starts a new node and adds it to the running cluster. Resolves when it has its share of the data.
   *
   *     const n4 = await cluster.add()
   */
  async add(options: Partial<TestNodeOptions> = {}): Promise<ClusterNode> {
    const node = await this.spare(options);
    await this.change(`add?node=${node.id}`, []);
    return node;
  }

  /** Removes nodes, running or killed. Resolves when the others have their data; then they are stopped and gone. */
  async remove(ids: Ids): Promise<void> {
    const leaving = this.listed(ids);
    await this.change(`remove?node=${leaving.map(({ id }) => id).join()}`, leaving);
  }

  /** Replaces a node, running or killed, by a new one with another id and other ports, in the same datacenter. */
  async replace(id: string, options: Partial<TestNodeOptions> = {}): Promise<ClusterNode> {
    const leaving = this.testNode(id);
    checkNode(options);
    const node = await this.spare({ datacenter: leaving.datacenter, ...options });
    await this.change(`replace?member=${id}&node=${node.id}`, [leaving]);
    return node;
  }

  /** Starts a new node that owns nothing, and waits for `murmur layout add`. Default id: the next of n1, n2, … */
  async spare(options: Partial<TestNodeOptions> = {}): Promise<ClusterNode> {
    this.expectRunning();
    checkNode(options);
    const ports = await freePorts(2);
    this.ports.push(...ports);
    const id = options.id ?? this.nextId();
    this.writeFile({ ...options, id }, ports);
    const node = new TestNode(this.shared.config.nodes.at(-1) as NodeConfig, this.shared);
    this.testNodes = [...this.testNodes, node];
    this.spares.add(id);
    await this.applyFaults();
    await node.start();
    await untilNone(
      this.timeoutMs,
      () => complaintsUntilSeen(id, this.operatorBesides([node])),
      () => node.lastLines,
    );
    return node;
  }

  /**
   * Cuts all connections between groups of nodes, in both directions. A node in no group still reaches all others.
   *
   *     await cluster.partition(['n1'], ['n2', 'n3'])
   */
  async partition(...groups: readonly (readonly string[])[]): Promise<void> {
    const named = groups.flat();
    const twice = named.find((id, index) => named.indexOf(id) !== index);
    if (twice !== undefined) throw new TypeError(`partition: ${twice} is in more than one place; name each node once`);
    if (groups.length < 2) throw new TypeError("a partition has two groups or more, such as ['n1'], ['n2', 'n3']");
    for (const from of groups) for (const to of groups) if (from !== to) this.disconnect(from, to);
    await this.applyFaults();
  }

  /**
   * Cuts a datacenter off from all others. Its nodes still reach each other, and clients reach them.
   *
   *     await cluster.isolate('eu')
   */
  async isolate(datacenter: string): Promise<void> {
    this.expectRunning();
    const isInside = (node: TestNode) => node.datacenter === datacenter;
    const inside = this.testNodes.filter(isInside).map(({ id }) => id);
    const outside = this.testNodes.filter((node) => !isInside(node)).map(({ id }) => id);
    if (inside.length === 0 || outside.length === 0) {
      const names = [...new Set(this.testNodes.map((node) => node.datacenter))].join(", ");
      throw new TypeError(
        `isolate: expected one of several datacenters, found ${datacenter}; the cluster has ${names}`,
      );
    }
    await this.partition(inside, outside);
  }

  /** Drops messages in one direction only: `to` gets nothing more from `from`. */
  async cut(from: Ids, to: Ids): Promise<void> {
    this.disconnect(from, to);
    await this.applyFaults();
  }

  /**
   * Delays a share of the messages that a node sends to other nodes. `percent: 0` ends it.
   *
   *     await cluster.slow('n3', { percent: 2, delayMs: 100 })
   */
  async slow(id: string, slowness: Slowness): Promise<void> {
    checkSlowness(slowness);
    const { percent, delayMs } = slowness;
    const node = this.testNode(id);
    node.slowness = { percent, delayMs };
    await node.applyFaults();
  }

  /**
   * Ends all cuts, delays and pauses. Resolves when the running nodes see each other. If all run, all are also ready.
   */
  async heal(): Promise<void> {
    this.expectRunning();
    for (const node of this.testNodes) {
      node.cutTo.clear();
      node.cutFrom.clear();
      node.slowness = NO_FAULTS.slowness;
    }
    await Promise.all(this.testNodes.map((node) => (node.state === "paused" ? node.resume() : node.applyFaults())));
    await this.waitUntilStable();
  }

  /**
   * Prepares the cluster for the next test: ends all faults, starts killed nodes, and empties all buckets, declared or
   * not. They keep their settings, feeds and indexes.
   *
   *     afterEach(() => cluster.reset())
   */
  async reset(): Promise<void> {
    await this.heal();
    await this.start();
    const spares = this.testNodes.filter(({ id }) => this.spares.has(id));
    const urls = this.testNodes.flatMap((node) => (spares.includes(node) ? [] : node.url));
    await emptyBuckets(this.operatorBesides(spares), urls);
  }

  /** Kills all nodes and deletes their data. May be called more than once. */
  async stop(): Promise<void> {
    if (this.isStopped) return;
    this.isStopped = true;
    await Promise.all(this.testNodes.map((node) => (node.state === "down" ? undefined : node.kill())));
    rmSync(this.folder, { recursive: true, force: true });
    await this.cleanupProcess.dismiss();
    releasePorts(this.ports);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  private nextId(): string {
    const id = `n${++this.lastNumber}`;
    return this.testNodes.some((node) => node.id === id) ? this.nextId() : id;
  }

  private async change(edit: string, leaving: readonly TestNode[]): Promise<void> {
    const { members } = await changeMembers(this.operatorBesides(leaving), edit);
    for (const { node, role } of members) if (role === "member") this.spares.delete(node);
    await Promise.all(leaving.map((node) => (node.state === "down" ? undefined : node.kill())));
    for (const node of leaving) node.wipe();
    this.testNodes = this.testNodes.filter((node) => !leaving.includes(node));
    for (const node of this.testNodes) for (const { id } of leaving) node.cutFrom.delete(id);
    this.writeFile();
    await this.waitUntilStable();
  }

  private operatorBesides(others: readonly TestNode[]): Operator {
    const node = this.testNodes.find((each) => each.state === "running" && !others.includes(each));
    if (node === undefined) throw new Error("this needs a running node that stays");
    const lastLines = () => this.testNodes.map((each) => each.lastLines).join("\n");
    return {
      url: node.url,
      token: this.shared.token,
      timeoutMs: this.timeoutMs,
      lastLines,
      request: (request) => node.request(request),
      empty: (bucket) => node.empty(bucket),
    };
  }

  /** Writes the cluster file again, perhaps with one more node. */
  private writeFile(added?: TestNodeOptions, addedPorts: readonly number[] = []): void {
    const { nodes, security } = this.shared.config;
    const kept = nodes.filter(({ id }) => this.testNodes.some((node) => node.id === id));
    const all = [...kept.map(({ id, rack, datacenter }) => ({ id, rack, datacenter })), ...(added ? [added] : [])];
    const ports = [...kept.flatMap(({ http, peer }) => [http, peer]), ...addedPorts];
    try {
      const { config } = writeClusterFile(this.folder, all, ports, this.settings, security.tokensFile);
      checkDistances(this.shared.distanceMs, config.nodes);
      this.shared.config = config;
    } catch (error) {
      if (added !== undefined) this.writeFile();
      throw error;
    }
  }

  private disconnect(from: Ids, to: Ids): void {
    for (const sender of this.listed(from)) {
      for (const receiver of this.listed(to)) {
        if (sender === receiver) throw new TypeError(`${sender.id} cannot be cut off from itself`);
        sender.cutTo.add(receiver.id);
        receiver.cutFrom.add(sender.id);
      }
    }
  }

  private async applyFaults(): Promise<void> {
    await Promise.all(this.testNodes.map((node) => node.applyFaults()));
  }

  /** Waits until the cluster is as stable as the remaining faults allow. */
  private async waitUntilStable(): Promise<void> {
    const hear = (one: string, other: string) =>
      !this.testNode(one).cutFrom.has(other) && !this.testNode(other).cutFrom.has(one);
    const startedMs = performance.now();
    const ask = async () => {
      const sinceFaultMs = performance.now() - startedMs;
      const members = this.testNodes.filter(({ id }) => !this.spares.has(id));
      const asked = members.filter(({ state, isPrompt }) => state === "running" && isPrompt);
      const views = new Map(await Promise.all(asked.map(async (node) => [node.id, await node.look()] as const)));
      const isWhole = asked.length === members.length && asked.every(({ cutFrom }) => cutFrom.size === 0);
      const lacking = lackingViews(views, hear, isWhole, sinceFaultMs);
      if (lacking.length > 0 || !isWhole) return lacking;
      return [...(await this.lackingFounding(members)), ...(await this.lackingFeatures(members))];
    };
    await untilNone(this.timeoutMs, ask, () => this.testNodes.map(({ lastLines }) => lastLines).join("\n"));
  }

  /** Only the first start waits for the founding, because a test may later wipe so many nodes that the log is lost. */
  private async lackingFounding(members: readonly TestNode[]): Promise<string[]> {
    if (this.isFounded) return [];
    const operator = this.operatorBesides([]);
    const lacking = (await Promise.all(members.map(({ url }) => complaintsUntilFounded({ ...operator, url })))).flat();
    this.isFounded = lacking.length === 0;
    return lacking;
  }

  /** What is missing until all members have the feeds and indexes that the buckets declare. */
  private async lackingFeatures(members: readonly TestNode[]): Promise<string[]> {
    const buckets = [...this.shared.config.buckets];
    const withFeed = buckets.flatMap(([name, { feed }]) => (feed ? name : []));
    const hasIndexes = buckets.some(([, { indexes }]) => indexes !== undefined);
    if (withFeed.length === 0 && !hasIndexes) return [];
    const operator = this.operatorBesides([]);
    const ofFeeds = members.map(({ url }) => complaintsUntilFeedsAreOn({ ...operator, url }, withFeed));
    return (await Promise.all([...ofFeeds, hasIndexes ? complaintsUntilIndexed(operator) : []])).flat();
  }

  /** Tells the cleanup process which processes to kill. */
  private reportPids(): void {
    this.cleanupProcess.watch(this.testNodes.flatMap(({ pid }) => pid ?? []));
  }

  private down(): string[] {
    return this.testNodes.filter(({ state }) => state === "down").map(({ id }) => id);
  }

  private listed(ids: Ids): TestNode[] {
    return (typeof ids === "string" ? [ids] : ids).map((id) => this.testNode(id));
  }

  private testNode(id: string): TestNode {
    this.expectRunning();
    const node = this.testNodes.find((each) => each.id === id);
    if (node !== undefined) return node;
    throw new TypeError(`there is no node ${id}; the cluster has ${this.testNodes.map((each) => each.id).join(", ")}`);
  }

  private expectRunning(): void {
    if (this.isStopped) throw new Error("the cluster was stopped; start a new one");
  }
}
