/** A simulated cluster with the bucket `orders`, whose values are JSON, and short ways to index and query it. */
import assert from "node:assert/strict";
import { altered, type FeatureChange } from "../../src/core/cluster-log/alter.js";
import { type BucketConfig, DEFAULT_HEDGE } from "../../src/core/config/cluster.js";
import type { WriteRequest } from "../../src/core/coordinator/requests.js";
import { type Context, EMPTY_CONTEXT } from "../../src/core/crdt/causal-context.js";
import type { FindOutcome, FindRequest, FoundItem } from "../../src/core/indexes/find.js";
import { ALL_INDEXES, expiryOfEntry, PLACE_OFFSET } from "../../src/core/indexes/index-entries.js";
import type { NodeId } from "../../src/core/ports.js";
import { wrongEntryAt } from "../../src/sim/checkers/index-entries.js";
import type { SimDisk } from "../../src/sim/disk.js";
import { SimCluster, type SimClusterOptions } from "../../src/sim/sim-cluster.js";
import { textOf, utf8 } from "../../src/util/bytes.js";

export const BUCKET = "orders";
const ASKED = { bucket: BUCKET, level: "QUORUM", timeoutMs: 2000 } as const;

/** Limits under which a replica that has missed a write stays behind. */
export const NO_REPAIRS = { hintRowsMax: 0, syncIntervalMs: 3_600_000 };

type Query = Partial<FindRequest> & { readonly at?: NodeId };
type Put = Partial<WriteRequest> & { readonly at?: NodeId; readonly expiresAtMs?: number | undefined };

export class IndexedCluster extends SimCluster {
  constructor(options: Partial<SimClusterOptions> = {}, settings: Partial<BucketConfig> = {}) {
    super({ seed: 1, newCluster: false, buckets: { [BUCKET]: settings }, ...options });
    this.startAll(3000);
  }

  /** Makes the nodes learn of an index, and does not wait until it is built. */
  create(fields: readonly string[] = ["n"], name = "byN", ids = this.ids): void {
    this.alter({ kind: "create-index", bucket: BUCKET, name, fields }, ids);
  }

  alter(change: FeatureChange, ids = this.ids): void {
    this.follow(altered(this.topology, [change], 0), ids);
  }

  build(fields?: readonly string[], name?: string): this {
    this.create(fields, name);
    this.runUntil(() => this.ids.every((id) => this.isBuiltAt(id)));
    return this;
  }

  isBuiltAt(node: NodeId): boolean {
    const statuses = this.member(node).indexStatus();
    return statuses.length > 0 && statuses.every(({ isBuilt }) => isBuilt);
  }

  /** Writes a value as JSON, or deletes the key if it is undefined. */
  put(key: string, json: unknown, { at = "n1", expiresAtMs, ...options }: Put = {}): Context {
    const outcome = this.write(at, { ...putOf(key, json, expiresAtMs), ...options });
    assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
    return outcome.context;
  }

  /** Writes `{ n }` under the keys `k0`, `k1` and so on, to all replicas. */
  fill(count: number): this {
    const writes = Array.from({ length: count }, (_, n) => ({ ...putOf(`k${n}`, { n }), level: "ALL" as const }));
    assert.ok(this.batch("n1", { reads: [], writes }).writes.every(({ ok }) => ok));
    return this;
  }

  /** Runs `act` while a node hears nothing. */
  without(node: NodeId, act: () => void): void {
    for (const other of this.ids) if (other !== node) this.network.cut(other, node);
    act();
    this.run(10);
    this.network.heal();
  }

  page({ at = "n1", ...request }: Query = {}): FindOutcome {
    const usual = { index: "byN", query: {}, isReverse: false, after: undefined, itemsMax: 100, hedge: DEFAULT_HEDGE };
    return this.find(at, { ...ASKED, ...usual, ...request });
  }

  /** The items of all pages. */
  items(query: Query = {}): FoundItem[] {
    const items: FoundItem[] = [];
    for (let after = query.after, pages = 0; pages === 0 || after !== undefined; pages++) {
      const page = this.page({ ...query, after });
      assert.ok(page.ok, page.ok ? "" : `${page.failure.kind}: ${page.failure.detail}`);
      assert.ok(page.items.length <= (query.itemsMax ?? 100) && pages < 10_000);
      items.push(...page.items);
      after = page.next;
    }
    return items;
  }

  keys(query: Query = {}): string[] {
    return this.items(query).map(({ key }) => textOf(key) as string);
  }

  /** The kind of a page's failure, or undefined if it succeeds. */
  refusal(query: Query = {}): string | undefined {
    const page = this.page(query);
    return page.ok ? undefined : page.failure.kind;
  }

  /** The storage keys of a node's entries. */
  entriesAt(node: NodeId): Uint8Array[] {
    const keys = this.disk(node).keys(ALL_INDEXES.from, ALL_INDEXES.to, Number.POSITIVE_INFINITY);
    return keys.filter((key) => key.length > PLACE_OFFSET);
  }

  /** Waits until the entries of all nodes are those of their records. */
  awaitRightEntries(withinMs = 10_000): void {
    const wrong = () => this.ids.map((id) => wrongEntryAt(this, id)).find((each) => each !== undefined);
    for (let waitedMs = 0; waitedMs < withinMs && wrong() !== undefined; waitedMs += 250) this.run(250);
    assert.equal(wrong(), undefined);
  }
}

export function putOf(key: string, json: unknown, expiresAtMs?: number): WriteRequest {
  const value = utf8(JSON.stringify(json) ?? "");
  const put = { kind: "put", contentType: "application/json", value, expiresAtMs } as const;
  return { ...ASKED, key: utf8(key), op: json === undefined ? { kind: "delete" } : put, context: EMPTY_CONTEXT };
}

/** When each entry of the indexes in a store expires. */
export function expiriesOfEntries(disk: SimDisk): number[] {
  const records = disk.scan(ALL_INDEXES.from, ALL_INDEXES.to, 1000, Number.POSITIVE_INFINITY);
  return records.filter(({ key }) => key.length > PLACE_OFFSET).map(expiryOfEntry);
}
