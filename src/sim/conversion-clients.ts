/**
 * An operator who converts a declared bucket to agreed writes again and again, and its clients. A drop makes the bucket
 * plain again. Plain writes have any level, and agreed ones often have a condition.
 */
import { datacentersNeeding } from "../core/cluster-log/conversion.js";
import type { Command } from "../core/cluster-log/state.js";
import type { Level } from "../core/config/limits.js";
import type { ReadRequest, WriteOutcome, WriteRequest } from "../core/coordinator/requests.js";
import { EMPTY_CONTEXT, lastStampOf } from "../core/crdt/causal-context.js";
import type { View } from "../core/crdt/lattice.js";
import { compareStamps, type Stamp } from "../core/crdt/stamp.js";
import type { NodeId } from "../core/ports.js";
import { BackgroundRequest } from "../core/queue/background-queue.js";
import { storedNameOf } from "../core/ring/generations.js";
import { happens, pick } from "../util/seeded-random.js";
import { putOf, requestFor, textIn, unchangedSince } from "./agreed/load.js";
import { CONVERTED_BUCKET } from "./cells.js";
import type { Check } from "./checkers/checks.js";
import type { ClientHost } from "./client-host.js";
import { mayDropHints } from "./invariants.js";
import { Writer } from "./stamped-call.js";
import { failureText } from "./trace.js";

const KEYS = Array.from({ length: 12 }, (_, index) => `k${index}`);
const PLAIN_LEVELS: readonly Level[] = ["ANY", "ONE", "ONE", "QUORUM", "ALL"];
const CONVERT_CHANCE = 0.04;
/** The chances that a conversion tries to do without the members that are down, and without one that runs. */
const PARTIAL_CHANCE = 0.7;
const OVERLOOK_CHANCE = 0.5;
const DROP_CHANCE = 0.01;
const LAST_TIMEOUT_MS = 10_000;

/** What is known of one key in one generation of the bucket. */
class KeyHistory {
  /** The highest stamps of an acknowledged plain write, and of an agreed write or read. */
  plain: Stamp | undefined;
  agreed: Stamp | undefined;
  /** The same for the plain writes that a majority has, which alone are kept if the conversion leaves members out. */
  plainAtMajority: Stamp | undefined;
  /** Whether a delete was sent, whose tombstone may be collected by now. */
  hasDelete = false;
  /** The first plain value that an agreed read has found. */
  inherited: string | undefined;
  /** The values that a condition has replaced. */
  readonly replaced = new Set<string>();
}

/** A key as one node knows it. */
interface Target {
  readonly name: string;
  readonly node: NodeId;
  readonly request: ReadRequest;
  readonly isAgreed: boolean;
  readonly hasLeftOutMembers: boolean;
  readonly history: KeyHistory;
}

export class ConversionClients {
  private readonly histories = new Map<string, KeyHistory>();
  private readonly refused = new Set<string>();
  private writes = 0;
  private readonly startedMs: number;
  private readonly writer: Writer;

  constructor(private readonly host: ClientHost) {
    this.writer = new Writer(host);
    this.startedMs = host.cluster.clock.wallMs();
  }

  /** Begins a request or an order. */
  act(node: NodeId): void {
    const { random } = this.host;
    if (!this.host.serves(node)) return;
    const target = this.targetAt(node, pick(random, KEYS));
    if (happens(random, target.isAgreed ? DROP_CHANCE : CONVERT_CHANCE)) this.order(target);
    else if (!target.isAgreed) this.write(target, { level: pick(random, PLAIN_LEVELS) });
    else if (happens(random, 0.15)) this.write(target, {});
    else this.read(target, happens(random, 0.2));
  }

  /** Converts the bucket a last time, and reads its keys. Returns what has yet to happen, or undefined if all is over. */
  whyUnfinished(): string | undefined {
    const { cluster } = this.host;
    const targets = cluster.members.map((node) => this.targetAt(node, KEYS[0] as string));
    const plain = targets.find(({ isAgreed }) => !isAgreed);
    if (plain !== undefined && cluster.topology.conversion === undefined) this.order(plain);
    if (plain !== undefined) return `the bucket ${CONVERTED_BUCKET} is still plain at ${plain.node}`;
    this.host.checks.count("conversionEnds");
    return this.readAll("QUORUM");
  }

  /** A read at ALL also finds damaged copies. Returns the first failure, if any. */
  readAll(level: Level): string | undefined {
    const { cluster } = this.host;
    let failure: string | undefined;
    for (const key of KEYS) {
      const target = this.targetAt(cluster.members[0] as NodeId, key);
      const check = this.checkerOfRead(target);
      const outcome = cluster.read(target.node, { ...target.request, level, timeoutMs: LAST_TIMEOUT_MS });
      if (outcome.ok && target.isAgreed) check(outcome.view);
      else if (!outcome.ok) failure ??= failureText(`the last read of ${target.name}`, outcome);
    }
    return failure;
  }

  private targetAt(node: NodeId, key: string): Target {
    const { config, ring } = this.host.cluster.member(node);
    const stored = storedNameOf(ring.topology.drops, CONVERTED_BUCKET);
    const name = `${key} of ${stored}`;
    const history = this.histories.getOrInsertComputed(name, () => new KeyHistory());
    const request = { ...requestFor(key), bucket: CONVERTED_BUCKET, checkedAtVersion: ring.topologyVersion };
    const isAgreed = config.buckets.get(CONVERTED_BUCKET)?.isAgreed === true;
    const hasLeftOutMembers = ring.topology.partialSwitches?.has(stored) === true;
    return { name, node, request, history, isAgreed, hasLeftOutMembers };
  }

  private order({ node, isAgreed }: Target): void {
    const member = this.host.cluster.member(node);
    const state = member.clusterLog?.state;
    const bucket = state?.buckets.get(CONVERTED_BUCKET);
    if (state === undefined || bucket === undefined) return;
    const settings = member.config.buckets.get(CONVERTED_BUCKET) ?? bucket.settings;
    // Some drops meet a running conversion.
    const drops = isAgreed || (state.topology.conversion !== undefined && happens(this.host.random, 0.05));
    const { placement } = bucket;
    const absent = drops ? undefined : this.drawAbsent(node, placement);
    const command: Command = drops
      ? member.dropCommand(CONVERTED_BUCKET)
      : { kind: "convert", to: "prepare", name: CONVERTED_BUCKET, bucket: { settings, placement }, ...absent };
    const without = absent === undefined ? "" : ` without ${absent.absent.join(", ")}`;
    this.host.say(`OPERATOR ${command.kind} ${CONVERTED_BUCKET} at ${node}${without}`);
    member.clusterLog?.propose(command, state.revision, "operator", () => {});
  }

  /** A member that runs stands for one that was cut off when the operator asked, and is back at once. */
  private drawAbsent(at: NodeId, placement: number): { absent: NodeId[] } | undefined {
    const { cluster, random } = this.host;
    const { ring, clusterVersion } = cluster.member(at);
    if (!clusterVersion.has(13) || !happens(random, PARTIAL_CHANCE)) return undefined;
    const members = ring.topology.old.members.map(({ id }) => id);
    const overlooked = happens(random, OVERLOOK_CHANCE) ? pick(random, members) : undefined;
    const absent = members.filter((id) => id === overlooked || !cluster.runs(id));
    const isPossible = absent.length > 0 && datacentersNeeding(absent, ring.topology.old, placement).length === 0;
    return isPossible ? { absent } : undefined;
  }

  private write(target: Target, options: Partial<WriteRequest>, onWritten?: () => void): void {
    const { cluster, random } = this.host;
    const { node, history, isAgreed } = target;
    const value = `${isAgreed ? "agreed" : "plain"} ${++this.writes}`;
    const isDelete = happens(random, 0.15);
    history.hasDelete ||= isDelete;
    const op = isDelete ? ({ kind: "delete" } as const) : putOf(value);
    // A write that waits may be overtaken by the switch.
    const background = happens(random, 0.2) ? new BackgroundRequest(this) : undefined;

    const done = (outcome: WriteOutcome) => {
      if (!outcome.ok) return void (outcome.failure.mayHaveApplied || this.refused.add(value));
      const stamp = lastStampOf(outcome.context);
      if (isAgreed) history.agreed = later(history.agreed, stamp);
      else history.plain = later(history.plain, stamp);
      if (options.level === "QUORUM" || options.level === "ALL")
        history.plainAtMajority = later(history.plainAtMajority, stamp);
      const hasCrossed = !isAgreed && cluster.runs(node) && this.isAgreedNow(target);
      this.check("conversionCrossing", !hasCrossed, `a plain write of ${target.name} was made after the switch`);
      onWritten?.();
    };
    this.writer.write(node, { ...target.request, op, context: EMPTY_CONTEXT, ...options }, done, background);
  }

  private isAgreedNow({ node, name }: Target): boolean {
    const now = this.targetAt(node, name.slice(0, name.indexOf(" ")));
    return now.name === name && now.isAgreed;
  }

  /** Reads a key of the agreed bucket, and may replace the value that it has found by compare-and-set. */
  private read(target: Target, replaces: boolean): void {
    const check = this.checkerOfRead(target);
    this.host.cluster.member(target.node).read(target.request, (outcome) => {
      if (!outcome.ok) return;
      check(outcome.view);
      const value = textIn(outcome.view);
      if (!replaces || value === "" || !this.host.serves(target.node)) return;
      const { replaced } = target.history;
      this.write(target, { condition: unchangedSince(outcome.view) }, () => {
        this.check("conversionConditions", !replaced.has(value), `two conditions have replaced ${value}`);
        replaced.add(value);
      });
    });
  }

  /** Returns the function that checks the result of a read which begins now. */
  private checkerOfRead({ name, history, hasLeftOutMembers }: Target): (view: View) => void {
    const { agreed } = history;
    const plain = hasLeftOutMembers ? history.plainAtMajority : history.plain;
    return (view) => {
      const value = textIn(view);
      const version = lastStampOf(view.context);
      const covers = (stamp: Stamp | undefined) =>
        stamp === undefined || (version === undefined ? history.hasDelete : compareStamps(version, stamp) >= 0);
      const mayHaveLost = this.mayHaveLost;
      this.check("conversionKept", covers(plain), `${name} has lost a plain write (${value})`, mayHaveLost);
      // A disk from before may bring a plain value that no other replica had.
      const isPlain = !value.startsWith("agreed") && history.agreed === undefined;
      this.check("conversionKept", covers(agreed), `${name} has gone back (${value})`, isPlain && mayHaveLost);
      this.check("conversionKept", !this.refused.has(value), `${name} has the refused value ${value}`);

      if (!value.startsWith("plain")) history.agreed = later(history.agreed, value === "" ? undefined : version);
      else {
        history.inherited ??= value;
        const sentence = `${name} has changed from ${history.inherited} to ${value} without a write`;
        this.check("conversionSettled", history.inherited === value, sentence, mayHaveLost);
      }
    };
  }

  /** Whether a fault may have taken the only copy of a plain write, which ONE and ANY allow. */
  private get mayHaveLost(): boolean {
    const { cluster, losses } = this.host;
    return losses.since(this.startedMs).length > 0 || mayDropHints(cluster, this.host.clocksOffMs(this.startedMs));
  }

  private check(check: Check, holds: boolean, violation: string, isExcused = false): void {
    if (this.host.checks.count(check, isExcused) && !holds) this.host.violations.push(violation);
  }
}

function later(a: Stamp | undefined, b: Stamp | undefined): Stamp | undefined {
  return a === undefined || (b !== undefined && compareStamps(b, a) > 0) ? b : a;
}
