/**
 * An operator who drops two buckets again and again, and their clients. The cluster file declares one of them, and the
 * other is created again with any type. Transactions write a key there together with a pair of keys in a third bucket.
 */

import type { ClusterState, Command } from "../core/cluster-log/state.js";
import type { BucketConfig } from "../core/config/cluster.js";
import type { ReadRequest, WriteOutcome } from "../core/coordinator/requests.js";
import { EMPTY_CONTEXT, highestTimeUs } from "../core/crdt/causal-context.js";
import type { View } from "../core/crdt/lattice.js";
import type { NodeId } from "../core/ports.js";
import { BackgroundRequest } from "../core/queue/background-queue.js";
import { ALL_RECORDS, bucketIn } from "../core/replica/storage-keys.js";
import { isDropped, publicNameOf } from "../core/ring/generations.js";
import { utf8 } from "../util/bytes.js";
import { happens, pick } from "../util/seeded-random.js";
import { putOf, requestFor, TIMEOUT_MS, textIn } from "./agreed/load.js";
import { DROP_BUCKETS } from "./cells.js";
import type { Check } from "./checkers/checks.js";
import type { ClientHost } from "./client-host.js";
import { SIM_ENTRIES_MAX } from "./invariants.js";
import type { Shape } from "./script/script.js";
import { Writer } from "./stamped-call.js";
import { failureText } from "./trace.js";

const [CREATED, DECLARED, PAIRS] = DROP_BUCKETS;
const KEYS = ["a", "b", "c", "d", "e", "f"];
const PLAIN_KINDS: readonly Partial<BucketConfig>[] = [{}, { type: "siblings" }, { type: "row", cells: "register" }];
const ORDER_CHANCE = 0.08;
const LAST_TIMEOUT_MS = 10_000;

export function dropBuckets({ hasAgreedCell: isAgreed = false }: Shape): Record<string, Partial<BucketConfig>> {
  return { [DECLARED]: { isAgreed }, [PAIRS]: { isAgreed } };
}

/** A key as one node knows it. Each value names the generation for which it was written. */
interface Target {
  readonly name: string;
  readonly request: ReadRequest;
  readonly generation: number;
  readonly isAgreed: boolean;
}

export class DropClients {
  private readonly acknowledged: (Target & { readonly timeUs: number })[] = [];
  private readonly refused = new Set<string>();
  private readonly writer: Writer;
  private transactions = 0;

  constructor(
    private readonly host: ClientHost,
    private readonly shape: Shape,
  ) {
    this.writer = new Writer(host);
  }

  /** Begins a request or an order. */
  act(node: NodeId): void {
    const { random } = this.host;
    if (!this.host.serves(node)) return;
    const bucket = pick(random, [CREATED, DECLARED]);
    const target = this.targetAt(node, bucket, pick(random, KEYS));
    if (target === undefined || happens(random, ORDER_CHANCE)) this.order(node, bucket);
    else if (happens(random, 0.3)) this.read(node, target);
    else if (target.isAgreed && happens(random, 0.6)) this.transact(node, target);
    else this.write(node, target);
  }

  /** What is left of a dropped bucket, or which pair cannot be read; undefined if all is over. */
  whyUnfinished(): string | undefined {
    const { cluster, checks } = this.host;
    for (const node of cluster.members) {
      const { topology } = cluster.member(node).ring;
      const storageKeys = cluster.disk(node).keys(ALL_RECORDS.from, ALL_RECORDS.to, SIM_ENTRIES_MAX);
      const left = [...(topology.drops?.closed.keys() ?? []), ...storageKeys.map(bucketIn)].find((each) =>
        isDropped(topology, each),
      );
      if (left === undefined) continue;
      // A flipped key may spell a name that no bucket has had. Only the scrubber finds that record, and its next pass
      // is days away.
      const isMisspelt = !DROP_BUCKETS.some((name) => name === publicNameOf(left));
      if (isMisspelt) cluster.member(node).repair({ isCheck: false, bucket: undefined });
      return `${node} still has the dropped bucket ${left}`;
    }
    if (cluster.topology.drops !== undefined) checks.count("dropPurged");
    for (const key of this.transactions === 0 ? [] : KEYS) {
      const views: View[] = [];
      for (const request of pairOf(key)) {
        const outcome = cluster.read(this.reader, { ...request, timeoutMs: LAST_TIMEOUT_MS });
        if (!outcome.ok) return failureText(`the last read of the pair ${key}`, outcome);
        views.push(outcome.view);
      }
      this.checkPair(key, views);
    }
    return undefined;
  }

  /** Reads all keys from all replicas, which also finds damaged copies. `mayHaveLost` says that a disk has lost writes. */
  readAll(mayHaveLost: boolean): void {
    const { cluster, checks } = this.host;
    const readAtAll = (request: ReadRequest) => cluster.read(this.reader, { ...request, level: "ALL" });
    for (const request of this.transactions === 0 ? [] : KEYS.flatMap(pairOf)) readAtAll(request);
    for (const [bucket, key] of KEYS.flatMap(
      (key) =>
        [
          [CREATED, key],
          [DECLARED, key],
        ] as const,
    )) {
      const target = this.targetAt(this.reader, bucket, key);
      const outcome = target && readAtAll(target.request);
      if (target === undefined || !outcome?.ok) continue;
      this.checkValue(target, outcome.view);
      if (!this.acknowledged.some(({ name }) => name === target.name)) continue;
      if (mayHaveLost && !target.isAgreed) checks.count("dropKept", true);
      else this.check("dropKept", outcome.view.contents.length > 0, `${target.name} has lost its value`);
    }
  }

  private get reader(): NodeId {
    return this.host.cluster.members[0] as NodeId;
  }

  private targetAt(node: NodeId, bucket: string, key: string): Target | undefined {
    const { config, ring } = this.host.cluster.member(node);
    const settings = config.buckets.get(bucket);
    if (settings === undefined) return undefined;
    const generation = ring.topology.drops?.generations.get(bucket)?.step ?? 0;
    const request = { ...requestFor(key), bucket, sort: settings.cells === undefined ? undefined : utf8("cell") };
    return { name: `${key} of ${bucket} ${generation}`, request, generation, isAgreed: settings.isAgreed === true };
  }

  private order(node: NodeId, bucket: string): void {
    const member = this.host.cluster.member(node);
    const state = member.clusterLog?.state;
    if (state === undefined) return;
    const command = member.config.buckets.has(bucket) ? member.dropCommand(bucket) : this.creation(state);
    this.host.say(`OPERATOR ${command.kind} ${bucket} at ${node}`);
    member.clusterLog?.propose(command, state.revision, "operator", () => {});
  }

  private creation({ topology }: ClusterState): Command {
    const { cluster, random } = this.host;
    const kind = this.shape.hasAgreedCell && happens(random, 0.5) ? { isAgreed: true } : pick(random, PLAIN_KINDS);
    const [placement] = (topology.new ?? topology.old).placements;
    return { kind: "bucket", name: CREATED, settings: { ...cluster.config.defaults, ...placement, ...kind } };
  }

  private read(node: NodeId, target: Target): void {
    const { cluster, random } = this.host;
    const member = cluster.member(node);
    const level = pick(random, ["ONE", "QUORUM"] as const);
    member.read({ ...target.request, level }, (outcome) => outcome.ok && this.checkValue(target, outcome.view));
    if (!target.isAgreed) return;
    const key = pick(random, KEYS);
    member.readTogether(
      { keys: pairOf(key), timeoutMs: TIMEOUT_MS },
      (both) => both.ok && this.checkPair(key, both.views),
    );
  }

  private write(node: NodeId, target: Target): void {
    const request = { ...target.request, op: putOf(target.name), context: EMPTY_CONTEXT };
    // A write that waits may be overtaken by the drop.
    const background = node === this.reader ? new BackgroundRequest(this) : undefined;
    this.writer.write(node, request, (outcome) => outcome.ok && this.onWritten(target, outcome), background);
  }

  private transact(node: NodeId, target: Target): void {
    const { cluster, random } = this.host;
    const value = String(++this.transactions);
    const pair = pairOf(pick(random, KEYS)).map((key) => ({ ...key, op: putOf(value) }));
    const writes = [{ ...target.request, op: putOf(target.name) }, ...pair];
    cluster.member(node).transact({ writes, checks: [], timeoutMs: TIMEOUT_MS }, (outcome) => {
      if (outcome.ok) this.onWritten(target, outcome);
      else if (!outcome.failure.mayHaveApplied) this.refused.add(value);
    });
  }

  private onWritten(target: Target, { context }: Pick<WriteOutcome & { ok: true }, "context">): void {
    const timeUs = highestTimeUs(context);
    const others = this.acknowledged.filter(
      ({ request, generation, isAgreed }) =>
        isAgreed && request.bucket === target.request.bucket && generation !== target.generation,
    );
    this.acknowledged.push({ ...target, timeUs });
    if (!target.isAgreed || others.length === 0) return;
    const wrong = others.find((other) => (other.generation - target.generation) * (other.timeUs - timeUs) <= 0);
    this.check(
      "dropFenced",
      wrong === undefined,
      `the fencing tokens of ${target.name} and ${wrong?.name} do not rise`,
    );
  }

  private checkValue({ name }: Target, view: View): void {
    const values = view.contents.map((content) => textIn({ ...view, contents: [content] }));
    this.check(
      "dropGone",
      values.every((value) => value === name),
      `${name} has the value of ${values}`,
    );
  }

  private checkPair(key: string, views: readonly View[]): void {
    const [left = "", right] = views.map(textIn);
    const isWhole = left === right && !this.refused.has(left);
    this.check("dropWhole", isWhole, `the pair ${key} has half a transaction or a refused one (${left}, ${right})`);
  }

  private check(check: Check, holds: boolean, violation: string): void {
    this.host.checks.count(check);
    if (!holds) this.host.violations.push(violation);
  }
}

function pairOf(key: string): ReadRequest[] {
  return ["left", "right"].map((side) => ({ ...requestFor(`${side} ${key}`), bucket: PAIRS }));
}
