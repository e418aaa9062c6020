/**
 * Draws what an operator does to the layout: nodes join, leave and are removed as dead, the replication changes,
 * datacenters go and come, and changes are cancelled. Nodes that were removed or cancelled are added again.
 *
 * Only the seeds from `LAYOUT_SEEDS_FROM` on have such steps, so the runs of lower seeds do not depend on this file.
 */
import type { Replication } from "../../core/config/cluster.js";
import type { Level } from "../../core/config/limits.js";
import { replicationText } from "../../core/ring/ring.js";
import { between, happens, pick, type Random, shuffled } from "../../util/seeded-random.js";
import { DEAD_MEMBER, nodesOf, ROTTEN_KEYS, SECOND_MS } from "./draw-faults.js";
import type { Script, ScriptStep, Shape } from "./script.js";

export const LAYOUT_SEEDS_FROM = 1_000_000;
/** The seeds from this one on also run the cluster log, and convert a bucket to agreed writes. */
export const CONVERSION_SEEDS_FROM = 2_000_000;

const REPLICATION_CHANCE = 0.3;
const DATACENTER_CHANCE = 0.6;
const DEAD_CHANCE = 0.4;
const ADD_AGAIN_CHANCE = 0.4;
const AMBUSH_CHANCE = 0.4;
const REPLICAS_MAX = 5;

export function withLayoutChanges(random: Random, script: Script, durationMs: number): Script {
  const { shape } = script;
  const changesReplication =
    typeof shape.replication === "number"
      ? shape.datacenters === 1 && shape.replication !== 1 && happens(random, REPLICATION_CHANCE)
      : happens(random, DATACENTER_CHANCE);
  // A record whose value or key is damaged may have had its only sound copy at the dead member.
  const hasDead =
    !script.swarm.includes("damage") && happens(random, DEAD_CHANCE) && !script.swarm.includes(ROTTEN_KEYS);
  const gapMs = pick(random, [1, 3, 8]) * SECOND_MS;
  const cancelChance = pick(random, [0, 0.2, 0.5]);
  const orders: ScriptStep[] = [];
  for (let atMs = between(random, 0, gapMs); atMs < durationMs; atMs += between(random, 0, 2 * gapMs)) {
    const replication = changesReplication ? drawReplication(random, shape) : shape.replication;
    const members = enoughOf(random, shuffled(random, nodesOf(shape.nodes)), { ...shape, replication });
    const isForDead = hasDead && happens(random, 0.5);
    orders.push({ atMs, deed: { layout: { kind: "plan", members, replication, isForDead } } });
    if (happens(random, cancelChance))
      orders.push({ atMs: atMs + between(random, 0, SECOND_MS), deed: { layout: { kind: "cancel" } } });
  }
  const spares = shape.nodes - enoughOf(random, nodesOf(shape.nodes), shape).length;
  // A former replica cannot delete a record whose key it cannot read: a known problem.
  const steps = script.steps.filter(({ deed }) => !("fault" in deed && deed.fault.kind === "unreadable"));
  const requests = changesReplication ? steps.map(withoutCount) : steps;
  const lagMsMax = pick(random, [20, 300, 3000]);
  const log = { lagMsMax, hasLog: happens(random, 0.5) || script.seed >= CONVERSION_SEEDS_FROM };
  // A replica that has lost a key without knowing it breaks its promise, which no majority makes up for.
  const hasAgreedCell = happens(random, 0.5) && !script.swarm.includes(ROTTEN_KEYS);
  const secondTries = happens(random, ADD_AGAIN_CHANCE) ? drawSecondTries(random, orders, durationMs) : [];
  // The ambush wipes a disk, which the checkers must expect.
  const hasAmbush = log.hasLog && (hasDead || script.swarm.includes("wipe")) && happens(random, AMBUSH_CHANCE);
  return {
    ...script,
    shape: { ...shape, spares, ...log, hasAgreedCell, hasAmbush },
    swarm: hasDead ? [...script.swarm, DEAD_MEMBER] : script.swarm,
    steps: [...requests, ...orders, ...secondTries].sort((a, b) => a.atMs - b.atMs),
  };
}

/** Draws the operator's second tries. Each comes soon after another order, when that may just have taken effect. */
function drawSecondTries(random: Random, orders: readonly ScriptStep[], durationMs: number): ScriptStep[] {
  return orders
    .map(
      ({ atMs }): ScriptStep => ({
        atMs: atMs + between(random, 0, 3 * SECOND_MS),
        deed: { layout: { kind: "add-again" } },
      }),
    )
    .filter(({ atMs }) => atMs < durationMs);
}

/** Draws another number of replicas, or some of the datacenters, each with its replicas of the first layout. */
function drawReplication(random: Random, { nodes, replication }: Shape): Replication {
  if (typeof replication === "number") return between(random, 2, Math.min(nodes, REPLICAS_MAX));
  const all = Object.entries(replication);
  const chosen = Object.fromEntries(shuffled(random, all).slice(0, between(random, 1, all.length)));
  return Object.values(chosen).some((replicas) => replicas > 1) ? chosen : replication;
}

export function hasOtherReplications({ shape, steps }: Script): boolean {
  const first = replicationText(shape.replication);
  return steps.some(
    ({ deed }) => "layout" in deed && deed.layout.kind === "plan" && replicationText(deed.layout.replication) !== first,
  );
}

/** The first of these nodes: often just enough for the replication, so that all replicas of a partition may change. */
function enoughOf(random: Random, nodes: readonly number[], { replication, datacenters }: Shape): number[] {
  let least = 1;
  while (!areEnough(nodes.slice(0, least), replication, datacenters)) least++;
  return nodes.slice(0, happens(random, 0.5) ? least : between(random, least, nodes.length));
}

function areEnough(nodes: readonly number[], replication: Replication, datacenters: number): boolean {
  if (typeof replication === "number") return nodes.length >= replication;
  const countIn = (name: string) => nodes.filter((node) => `dc${1 + (node % datacenters)}` === name).length;
  return Object.entries(replication).every(([name, replicas]) => countIn(name) >= replicas);
}

/**
 * The step without a level that is a count. Such a level means something else for each replication, and the checkers
 * know one replication only.
 */
function withoutCount(step: ScriptStep): ScriptStep {
  const plain = <ClientOperation extends { level: Level }>(asked: ClientOperation) =>
    typeof asked.level === "number" ? { ...asked, level: "QUORUM" as const } : asked;
  const { deed } = step;
  if ("operation" in deed) return { ...step, deed: { operation: plain(deed.operation) } };
  if ("range" in deed) return { ...step, deed: { range: plain(deed.range) } };
  if ("clear" in deed) return { ...step, deed: { clear: plain(deed.clear) } };
  return "change" in deed ? { ...step, deed: { change: plain(deed.change) } } : step;
}
