/**
 * Decides whether a bucket may be created with some settings, and by which command of the cluster log.
 */
import { isDeepStrictEqual } from "node:util";
import { Problem } from "../../api/problem.js";
import { declarationOf } from "../../cluster-file/bucket-declaration.js";
import type { ProposalOutcome } from "../../core/cluster-log/log-api.js";
import { nodesOf, type ProgressReports } from "../../core/cluster-log/next-command.js";
import { hasPlacementFor, placementCommand } from "../../core/cluster-log/placements.js";
import { commandToGiveUp } from "../../core/cluster-log/reservations.js";
import { type Command, commandRefusal, kindOfRecords } from "../../core/cluster-log/state.js";
import { CHANGEABLE, changeableOf, settingText } from "../../core/config/bucket-overrides.js";
import type { BucketConfig } from "../../core/config/cluster.js";
import { asConverted, whyNotConvertible } from "../../core/config/converted-buckets.js";
import { isMade } from "../../core/node/bucket-definitions.js";
import { PREVIOUS_RELEASE } from "../../core/previous-release.js";
import { needsDefinition, storedNameOf } from "../../core/ring/generations.js";
import { replicationText } from "../../core/ring/ring.js";
import { inDays } from "../../util/text.js";
import type { Edge } from "../edge/edge.js";
import { featuresIn } from "./altering.js";
import { holderOf, unknownReplicas } from "./bucket-keys.js";
import { type ClusterView, settingsOf, unusedPlacementsIn } from "./cluster-view.js";
import { clusterLogOf, conflict } from "./deciding.js";

/**
 * Confirms a command of `creation`. If it would hide keys, the nodes are asked for those once more, and take no writes of
 * the bucket from then until its creation (core/cluster-log/reservations.ts). If the cluster lacks the
 * replication, this returns the command that must come first.
 */
export async function confirmed(
  edge: Edge,
  view: ClusterView,
  command: Command | undefined,
): Promise<Command | Problem | undefined> {
  const { state } = view;
  if (command?.kind !== "bucket") return command;
  const { name, settings } = command;
  if (!hasPlacementFor(state.topology, settings.replication)) return newPlacement(edge, view, name, settings);
  if (commandRefusal(state, command) !== undefined) return command;
  if (command.isDisposable === undefined && haveSameRecords(settingsOf(view, name), settings)) return command;
  const log = clusterLogOf({ edge });
  if (log instanceof Problem) return log;

  const reservation = {
    bucket: storedNameOf(state.topology.drops, name),
    logId: state.logId,
    revision: state.revision,
  };
  const reports = await new Promise<ProgressReports>((resolve) => log.reserve(reservation, resolve));
  const refusal = creation(edge, { ...view, reports }, name, settings);
  if (!(refusal instanceof Problem)) return command;

  const { kind } = await new Promise<ProposalOutcome>((resolve) =>
    log.propose(commandToGiveUp(reservation), state.revision, view.self, resolve),
  );
  // After another change the command has no effect any more, and its caller decides again.
  return kind === "stale" ? command : refusal;
}

function newPlacement(edge: Edge, view: ClusterView, name: string, { replication }: BucketConfig): Command | Problem {
  const subject = `the bucket ${name} would be the first with the replication ${replicationText(replication)}`;
  if (!edge.node.clusterVersion.has(13)) {
    const remedy = "upgrade all members first, or choose a replication that `murmur layout status` lists";
    return conflict(`${subject}, which a member of ${PREVIOUS_RELEASE} cannot follow: ${remedy}`);
  }
  // A silent member may have a bucket in a placement that seems unused.
  const haveAllReported = nodesOf(view.state.topology).every((node) => view.reports.has(node));
  const command = placementCommand(view.state, replication, haveAllReported ? unusedPlacementsIn(view) : []);
  return typeof command === "string" ? conflict(`${subject}, but ${command}`) : command;
}

function haveSameRecords(a: BucketConfig, b: BucketConfig): boolean {
  return kindOfRecords(a) === kindOfRecords(b) && replicationText(a.replication) === replicationText(b.replication);
}

/**
 * The command that creates a bucket, or why it cannot be created. Returns undefined if it exists with these settings.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: This function is older than the limit.
export function creation(
  edge: Edge,
  view: ClusterView,
  name: string,
  asked: BucketConfig,
): Command | Problem | undefined {
  // The log still has the placement of a dropped bucket whose line has gone from the file.
  const wasDropped = needsDefinition(view.state.topology.drops, name);
  const isKnown = isMade(view.state.buckets.get(name)) || (wasDropped ? view.config : view.state).buckets.has(name);
  const present = settingsOf(view, name);
  // A program that has created a plain bucket at each start must not fail after its conversion.
  const settings = present.wasPlain && whyNotConvertible(asked) === undefined ? asConverted(asked) : asked;
  const [was, wanted] = [present, settings].map((each) => replicationText(each.replication));
  const holder = isKnown || holderOf(view, name);
  // The keys at a peer may have another definition than the one that this node would compare with.
  const doubt = holder && !isKnown ? edge.node.unknownBucket(name) : undefined;
  if (doubt !== undefined) return new Problem("unavailable", doubt);
  const subject = `the bucket ${name} ${isKnown ? "exists" : `has keys already (at ${holder})`}`;
  if (holder && kindOfRecords(present) !== kindOfRecords(settings)) {
    if (settings.isAgreed && settings.type === "register" && whyNotConvertible(present) === undefined)
      return conflict(
        `${subject}, without \`writes: agreed\`: \`murmur bucket set ${name} --writes agreed\` converts it`,
      );
    const remedy =
      "create one with another name; `murmur export` and `murmur import` copy the keys whose values fit it. " +
      `Or delete its keys with \`murmur bucket drop ${name}\`, and then create it, or change its line if cluster.yaml has one`;
    const isSameType = present.type === settings.type && present.cells === settings.cells;
    const difference = isSameType
      ? `${present.isAgreed ? "with" : "without"} \`writes: agreed\`, and its \`writes\` cannot change`
      : `of the type ${kindOfRecords(present)}, not ${kindOfRecords(settings)}, and a type never changes`;
    return conflict(`${subject}, ${difference}: ${remedy}`);
  }
  if (featuresIn(view, name).indexes.length > 0 && kindOfRecords(present) !== kindOfRecords(settings)) {
    return conflict(`the bucket ${name} has indexes, for the type ${kindOfRecords(present)}: drop them first`);
  }
  if (holder && was !== wanted) {
    const command = `murmur layout set --replication ${wanted}${isKnown ? ` --bucket ${name}` : ""}`;
    return conflict(`${subject}, with the replication ${was}: \`${command}\` changes that`);
  }
  if (!isKnown) {
    const command = { kind: "bucket", name, settings } as const;
    // A dropped bucket has had no defaults, so its records would be those of a line that this node lacks.
    return haveSameRecords(present, settings) && (holder || !wasDropped) ? command : withoutKeys(view, command);
  }
  // A program that creates its buckets at each start must not fail because an operator has changed one since.
  const differing = differences(present, settings);
  if (differing.length === 0 || differences(present.withoutOverrides ?? present, settings).length === 0)
    return undefined;
  const names = differing.join(", ").replaceAll("Ms", "");
  if (!differing.includes("clientStamps") && !differing.includes("coalesceMs")) {
    return conflict(
      `${subject}, and differs in ${names}: \`murmur bucket set ${name} ${flagsFor(present, settings)}\` changes that`,
    );
  }
  const line = declarationOf(name, settings, settingsOf(view, ""));
  const remedy = `write \`${line}\` under buckets in cluster.yaml, beside other settings that it has there, and restart one node after the other`;
  return conflict(`${subject}, and differs in ${names}: ${remedy}`);
}

/**
 * The creation of a bucket that must have no keys.
 *
 * Until its creation, requests take a bucket for one with the default settings. If those would store other records, the
 * bucket begins in a generation of its own, as after a drop, so that the requests which are under way never meet its
 * records.
 */
function withoutKeys(view: ClusterView, command: Extract<Command, { kind: "bucket" }>): Command | Problem {
  const unknown = unknownReplicas(view, command.name);
  if (unknown !== undefined) {
    const cause = `${unknown.join(", ")} may have keys of ${command.name} with other settings, which its creation would hide`;
    const which = unknown.length === 1 ? "that node" : "one of these nodes";
    const isUp = unknown.some((node) => view.reports.has(node));
    const remedy = isUp ? `try again when ${which} is ready` : `start ${which}`;
    return new Problem("unavailable", `${cause}: ${remedy}`);
  }
  return view.state.topology.drops?.generations.has(command.name) ? command : { ...command, isDisposable: true };
}

function differences(present: BucketConfig, wanted: BucketConfig): (keyof BucketConfig)[] {
  return (["consistency", "hedge", "ttlMs", "clientStamps", "coalesceMs"] as const)
    .filter((field) => field !== "hedge" || !wanted.inherits?.includes(field))
    .filter((field) => !isDeepStrictEqual(present[field], wanted[field]));
}

/** The options of `murmur bucket set` that give a bucket the wanted settings. */
function flagsFor(present: BucketConfig, wanted: BucketConfig): string {
  const hedge = wanted.inherits?.includes("hedge") ? present.hedge : wanted.hedge;
  return CHANGEABLE.flatMap((name) => {
    const text = settingText(changeableOf({ ...wanted, hedge }), name);
    if (text === settingText(changeableOf(present), name)) return [];
    return `--${name === "hedgeBudget" ? "hedge-budget" : name} ${text.includes("(") ? `'${text}'` : inDays(text)}`;
  }).join(" ");
}
