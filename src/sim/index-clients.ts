/**
 * Clients of a bucket with a secondary index. They write values `{ n }` at QUORUM, one write of a key at a time, and query
 * ranges of `n` page by page. checkers/index-queries.ts judges the responses.
 */

import { altered, type FeatureChange, withDeclaredFeatures } from "../core/cluster-log/alter.js";
import type { BucketConfig, Hedge } from "../core/config/cluster.js";
import type { Level } from "../core/config/limits.js";
import { EMPTY_CONTEXT, joinContexts } from "../core/crdt/causal-context.js";
import type { FindRequest, FoundItem } from "../core/indexes/find.js";
import type { NodeId } from "../core/ports.js";
import { firstTopology, type Topology } from "../core/ring/topology.js";
import { textOf, utf8 } from "../util/bytes.js";
import { below, between, happens, pick } from "../util/seeded-random.js";
import { keyOf } from "./cells.js";
import { wrongEntryAt } from "./checkers/index-entries.js";
import {
  type IndexedKey,
  type Query,
  settledKeys,
  watchKeys,
  wrongItems,
  wrongPage,
} from "./checkers/index-queries.js";
import { type ClientHost, keepBeginning } from "./client-host.js";
import type { IndexedBucket } from "./script/script.js";
import { Writer } from "./stamped-call.js";
import { failureText } from "./trace.js";

const BUCKET = "indexed";
const INDEX = { bucket: BUCKET, name: "byN", fields: ["n"] };
/** Numbers of keys that no other client uses. */
const FIRST_KEY = 500_000;
const KEYS = 24;
const ROWS = 3;
const TERMS = 6;
const SIBLINGS_MAX = 3;
const TIMEOUT_MS = 2000;
const PAGE_TRIES = 3;
const RETRY_MS = 200;
/** The longest that a node takes to learn of an index, where no cluster log tells it. */
const LEARN_MS_MAX = 500;
const LEVELS: readonly Level[] = ["QUORUM", "QUORUM", "QUORUM", "ALL", "ONE", "LOCAL_QUORUM", "EACH_QUORUM"];

const SETTINGS: Readonly<Record<IndexedBucket["kind"], Partial<BucketConfig>>> = {
  register: {},
  siblings: { type: "siblings" },
  row: { type: "row", cells: "register" },
  agreed: { isAgreed: true },
};

/** The bucket for `SimClusterOptions.buckets`. */
export function indexedBuckets({ kind, createdAtMs }: IndexedBucket): Record<string, Partial<BucketConfig>> {
  const declared = createdAtMs === undefined ? { indexes: { [INDEX.name]: INDEX.fields } } : {};
  return { [BUCKET]: { ...SETTINGS[kind], ...declared } };
}

export class IndexClients {
  /** All keys so far. One whose write got no response is never written again, and a new one takes its place. */
  readonly keys: IndexedKey[] = [];
  /** The node at which each key is being written. */
  private readonly writing = new Map<IndexedKey, NodeId>();
  private readonly writer: Writer;
  private topology: Topology;
  private begun = 0;

  constructor(
    private readonly host: ClientHost,
    private readonly bucket: IndexedBucket,
  ) {
    this.writer = new Writer(host);
    this.topology = withDeclaredFeatures(firstTopology(host.cluster.layout), host.cluster.config);
    for (let count = 0; count < KEYS; count++) this.addKey();
  }

  /** Whether no write is under way. */
  get isQuiet(): boolean {
    return this.writing.size === 0;
  }

  start(): void {
    const { cluster, random } = this.host;
    const { createdAtMs } = this.bucket;
    keepBeginning(this.host, this.bucket.gapMs, (node) => this.act(node));
    if (createdAtMs === undefined) return;
    const create: FeatureChange = { kind: "create-index", ...INDEX };
    cluster.clock.after(createdAtMs, () => this.alter([create]));
    const anew: FeatureChange[] = [{ kind: "drop-index", ...INDEX }, create];
    if (happens(random, 0.3)) cluster.clock.after(2 * createdAtMs + 1, () => this.alter(anew));
  }

  /** A process died, with all requests that it had. */
  onGone(node: NodeId): void {
    for (const [key, at] of this.writing) if (at === node) this.giveUp(key);
  }

  /** Reads every key, which makes its replicas find any damage. */
  readAll(): void {
    const { cluster, hedge } = this.host;
    const asked = { bucket: BUCKET, level: "ALL", timeoutMs: TIMEOUT_MS, hedge, readRepair: true } as const;
    const reads = this.keys.map(({ key, sort }) => ({ ...asked, key, sort }));
    cluster.batch(cluster.members[0] as NodeId, { reads, writes: [] });
  }

  /** What is still wrong with the entries of a member, or with a query of everything; undefined if nothing is. */
  whyWrong(): string | undefined {
    const { cluster, hedge } = this.host;
    const wrong = cluster.members.map((node) => wrongEntryAt(cluster, node)).find((each) => each !== undefined);
    if (wrong !== undefined) return wrong;
    this.host.checks.count("indexEntries");
    for (const key of this.keys) if (key.isUnknown) this.findOutcome(key);
    const query = { from: 0, to: TERMS, isReverse: false, settled: settledKeys(this.keys) };
    const outcome = cluster.find(
      cluster.members[0] as NodeId,
      requestOf(query, "ALL", hedge, this.keys.length * TERMS),
    );
    if (!outcome.ok) return failureText("last query", outcome);
    if (outcome.next === undefined) this.check("last query", query, outcome.items);
    return undefined;
  }

  /** Once all replicas are equal, a read tells whether a write without a response has happened. */
  private findOutcome(key: IndexedKey): void {
    const { cluster, hedge } = this.host;
    const asked = { bucket: BUCKET, level: "ALL", timeoutMs: TIMEOUT_MS, hedge, readRepair: true } as const;
    const outcome = cluster.read(cluster.members[0] as NodeId, { ...asked, key: key.key, sort: key.sort });
    if (!outcome.ok) return;
    const shown = outcome.view.contents.map(({ value }) => textOf(value));
    const found = [key.values, key.attempted].find(
      (values) => values.length === shown.length && values.every(({ text }) => shown.includes(text)),
    );
    key.values = found ?? key.values;
    key.isUnknown = found === undefined;
  }

  private act(node: NodeId): void {
    const { random } = this.host;
    if (!this.host.serves(node)) return;
    const key = pick(
      random,
      this.keys.filter(({ isUnknown }) => !isUnknown),
    );
    if (happens(random, 0.4)) this.query(node);
    else if (!this.writing.has(key)) this.write(node, key);
  }

  /** Each node learns of the change at its own time. The step stays, because no log would bring a node to the next one. */
  private alter(changes: readonly FeatureChange[]): void {
    const { cluster, random } = this.host;
    this.host.say(`INDEX ${changes.map(({ kind }) => kind).join(", ")}`);
    this.topology = { ...altered(this.topology, changes, 0), step: this.topology.step };
    const tell = (node: NodeId) =>
      cluster.clock.after(between(random, 0, LEARN_MS_MAX), () => {
        if (cluster.runs(node) && !this.host.isAwake(node)) tell(node);
        else cluster.follow(this.topology, [node]);
      });
    for (const node of cluster.ids) tell(node);
  }

  private write(node: NodeId, key: IndexedKey): void {
    const { cluster, random } = this.host;
    const { kind } = this.bucket;
    const name = `indexed write ${++this.begun} at ${node}`;
    const n = happens(random, 0.1) ? undefined : below(random, TERMS);
    const text = JSON.stringify({ n, write: this.begun });
    // The tombstones of agreed buckets stay for longer than a run lasts.
    const isDelete = kind !== "agreed" && key.values.length > 0 && happens(random, 0.15);
    const isSibling = kind === "siblings" && !isDelete && key.values.length < SIBLINGS_MAX && happens(random, 0.4);
    const expires = kind !== "agreed" && happens(random, 0.1);
    const expiresAtMs = expires ? Math.floor(cluster.clock.wallMs()) + between(random, 100, 5000) : undefined;
    const put = { kind: "put", contentType: "application/json", value: utf8(text), expiresAtMs } as const;
    const op = isDelete ? ({ kind: "delete" } as const) : put;
    const context = isSibling || kind === "agreed" ? EMPTY_CONTEXT : key.context;
    const address = { bucket: BUCKET, key: key.key, sort: key.sort };
    const begunMs = cluster.clock.wallMs();
    key.attempted = [...(isSibling ? key.values : []), ...(isDelete ? [] : [{ text, n, expiresAtMs }])];
    key.writes.push(key.attempted);
    key.isBusy = true;
    this.writing.set(key, node);
    this.writer.write(node, { ...address, op, context, level: "QUORUM", timeoutMs: TIMEOUT_MS }, (outcome) => {
      this.host.say(`${name}: ${key.name} ${isDelete ? "deleted" : text}: ${outcome.ok ? "ok" : outcome.failure.kind}`);
      if (!outcome.ok && outcome.failure.mayHaveApplied) return this.giveUp(key);
      this.writing.delete(key);
      key.isBusy = false;
      if (!outcome.ok) return;
      this.host.losses.onAcknowledged(key.number, begunMs);
      key.values = key.attempted;
      key.context = joinContexts(key.context, outcome.context);
    });
  }

  private giveUp(key: IndexedKey): void {
    this.writing.delete(key);
    key.isUnknown = true;
    key.isBusy = false;
    this.addKey();
  }

  private addKey(): void {
    const { length } = this.keys;
    const isCell = this.bucket.kind === "row";
    const number = FIRST_KEY + (isCell ? length % ROWS : length);
    const sort = isCell ? `${length}` : "";
    const address = {
      number,
      name: `key ${number}/${sort}`,
      key: keyOf(number),
      sort: isCell ? utf8(sort) : undefined,
    };
    this.keys.push({
      ...address,
      values: [],
      attempted: [],
      context: EMPTY_CONTEXT,
      writes: [],
      isBusy: false,
      isUnknown: false,
    });
  }

  private query(node: NodeId): void {
    const { cluster, random, ownership, hedge } = this.host;
    const level = pick(random, LEVELS);
    const name = `query ${++this.begun} ${level} at ${node}`;
    const datacenter = cluster.member(node).ring.datacenterOf(node);
    // In an agreed bucket, "reads at `ONE` may lack the most recent writes" (docs/agreement.md), however few replicas it has.
    const mayMeet = this.bucket.kind !== "agreed" || level !== "ONE";
    const meets = ({ number }: IndexedKey) =>
      mayMeet &&
      ownership.mustMeet(
        number,
        ownership.partsOf(number, "QUORUM", undefined),
        ownership.partsOf(number, level, datacenter),
      );
    const from = below(random, TERMS);
    const to = between(random, from + 1, TERMS);
    const query = { from, to, isReverse: happens(random, 0.3), settled: settledKeys(this.keys.filter(meets)) };
    const request = requestOf(query, level, hedge, pick(random, [1, 2, 5, 100]));
    const items: FoundItem[] = [];
    const page = (at: NodeId, after: Uint8Array | undefined, tries: number): void => {
      if (this.host.isStopped() || !this.host.serves(at)) return;
      const watched = watchKeys(this.keys.filter(meets));
      cluster.member(at).find({ ...request, after }, (outcome) => {
        // A position means the same to all nodes, but a local level does not.
        const next = level === "LOCAL_QUORUM" ? at : pick(random, cluster.ids);
        if (!outcome.ok) {
          this.host.say(`${name}: ${outcome.failure.kind}`);
          if (tries < PAGE_TRIES) cluster.clock.after(RETRY_MS, () => page(next, after, tries + 1));
          return;
        }
        const wrong = wrongPage(query, after, outcome, watched);
        if (wrong !== undefined) this.host.violations.push(`${name}: ${wrong}`);
        items.push(...outcome.items);
        if (outcome.next === undefined) this.check(name, query, items);
        else cluster.clock.after(0, () => page(this.host.serves(next) ? next : at, outcome.next, 1));
      });
    };
    page(node, undefined, 1);
  }

  private check(name: string, query: Query, items: readonly FoundItem[]): void {
    const { clocks, checks, violations } = this.host;
    this.host.say(`${name}: ${items.length} items from ${query.from} to ${query.to}`);
    const wrong = wrongItems(query, items, clocks.latestStampMs(clocks.nowMs()), checks);
    if (wrong !== undefined) violations.push(`${name}: ${wrong}`);
  }
}

function requestOf({ from, to, isReverse }: Query, level: Level, hedge: Hedge, itemsMax: number): FindRequest {
  const asked = { bucket: BUCKET, index: INDEX.name, level, hedge, timeoutMs: TIMEOUT_MS };
  return { ...asked, query: { from, to }, isReverse, after: undefined, itemsMax };
}
