/**
 * The cluster's log: what was done, its recovery, and new buckets.
 */
import { isDeepStrictEqual } from "node:util";
import { badRequest, Problem } from "../../../api/problem.js";
import { CLUSTER_LOG, type ClusterLogReport, CREATED_BUCKET } from "../../../api/reports/layout-reports.js";
import { BEING_FOUNDED, type ClusterLogApi, type ProposalOutcome } from "../../../core/cluster-log/log-api.js";
import { nodeOfVoter } from "../../../core/cluster-log/raft-types.js";
import { type Command, kindOfRows } from "../../../core/cluster-log/state.js";
import { CHANGEABLE, changeableOf, settingText } from "../../../core/config/bucket-overrides.js";
import type { BucketConfig } from "../../../core/config/cluster.js";
import { indexesFault, indexFault } from "../../../core/config/index-definition.js";
import { replicationText } from "../../../core/ring/ring.js";
import { tryParseJson } from "../../../util/exact-json.js";
import { isObject } from "../../../util/json-value.js";
import { declarationOf } from "../../cluster-file/bucket-declaration.js";
import { newBucket } from "../../cluster-file/new-bucket.js";
import { featuresIn, laterRefusal } from "../../layout/altering.js";
import { type ClusterView, factsOf, settingsOf } from "../../layout/cluster-view.js";
import { clusterLogOf, conflict, decideForAll, operatorOf, problemOfOutcome } from "../../layout/deciding.js";
import { entriesOf } from "../../layout/history.js";
import { switchFeed } from "./feeds.js";
import { asInFile, BUCKET_NAME, CHANGEABLE_SETTINGS, REPLICATION, setting } from "./layout-parameters.js";
import { flagParameter, LIMIT, type Parameter, type Route, type RouteCall, route } from "./route.js";

type Indexes = ReadonlyMap<string, readonly string[]>;

const CHECK_INDEXES: Parameter<Indexes> = {
  description:
    "The indexes that the caller will create next, as a JSON object of names and their fields. The bucket is refused if one of them would be.",
  schema: { type: "string", examples: ['{"byEmail":"email","byCustomer":"customer.id,-createdAt"}'] },
  parse([text = "{}"]) {
    const json = tryParseJson(text);
    const entries = isObject(json) ? Object.entries(json) : undefined;
    if (entries?.every(([, fields]) => typeof fields === "string") !== true) {
      return badRequest('checkIndexes takes names and fields as JSON, such as {"byEmail":"email"}');
    }
    const indexes = new Map(entries.map(([name, fields]) => [name, String(fields).split(",")]));
    const mistake = [...indexes].map(([name, fields]) => indexFault(name, fields)).find(Boolean);
    return mistake === undefined ? indexes : badRequest(mistake);
  },
};

export const CLUSTER_LOG_ROUTES: readonly Route[] = [
  route({
    method: "GET",
    path: "/v1/log",
    role: "metrics",
    name: "getLog",
    summary: "What was done to the cluster, when and by whom.",
    parameters: { limit: LIMIT },
    answer: { schema: CLUSTER_LOG },
    problems: ["bad-request", "unavailable"],
    handle(call) {
      const log = clusterLogOf(call);
      return log instanceof Problem ? log : reportOf(call.edge.node.self, log, call.query.limit);
    },
  }),
  route({
    method: "POST",
    path: "/v1/log/recover",
    role: "admin",
    name: "recoverLog",
    destroys: true,
    summary: "Begins a new cluster log from the newest that survives. Refused while most voters answer.",
    answer: { schema: CLUSTER_LOG, description: "The new cluster log." },
    problems: ["bad-request", "forbidden", "conflict", "unavailable"],
    async handle(call) {
      const log = clusterLogOf(call);
      if (log instanceof Problem) return log;
      const outcome = await new Promise<ProposalOutcome>((resolve) => log.recover(operatorOf(call), resolve));
      return problemOfOutcome(log, outcome) ?? reportOf(call.edge.node.self, log, 1);
    },
  }),
  route({
    method: "POST",
    path: "/v1/buckets",
    role: "admin",
    name: "createBucket",
    summary: "Creates a bucket. The parameters are the settings of a bucket in cluster.yaml.",
    description: "In the levels and the hedging that are not given, the bucket follows the cluster.",
    subject: "a bucket",
    parameters: {
      name: BUCKET_NAME,
      type: setting("Default: register."),
      cells: setting("The type of the cells, in a row bucket."),
      writes: setting("agreed: the replicas decide each write by consensus, so the bucket is linearizable."),
      replication: REPLICATION,
      ...CHANGEABLE_SETTINGS,
      coalesce: setting("How long increments of counters wait for others."),
      clientStamps: flagParameter("clientStamps", "true: clients may set the timestamps of their writes."),
      feed: flagParameter("feed", "true: the bucket has a feed of its changes."),
      checkIndexes: CHECK_INDEXES,
    },
    answer: { schema: CREATED_BUCKET, description: "It is there." },
    problems: ["bad-request", "forbidden", "conflict", "unavailable"],
    async handle(call) {
      const { name, read, write, hedge, hedgeBudget, ttl, feed, checkIndexes, ...others } = call.query;
      const written = { ...others, ...asInFile({ read, write, hedge, hedgeBudget, ttl }) };
      const refusal = feed ? call.edge.reports.clusterLog()?.alterRefusal : undefined;
      if (refusal !== undefined && refusal !== BEING_FOUNDED) return conflict(refusal);
      const tooEarly =
        others.writes === "agreed" && written.ttl !== undefined ? call.edge.node.expiryRefusal() : undefined;
      if (tooEarly !== undefined) return conflict(tooEarly);
      let created = false;
      const view = await decideForAll(call, (view) => {
        const rules = { defaults: settingsOf(view, ""), limits: call.edge.limits };
        const settings = newBucket(written, rules, view.state.topology.old.members);
        if (typeof settings === "string") return badRequest(settings);
        const command = creation(call, view, name, settings);
        if (command instanceof Problem) return command;
        created = command !== undefined;
        return featuresRefusal(call, view, name, settings) ?? command;
      });
      if (view instanceof Problem) return view;
      const switched = feed ? await switchFeed(call, name, true) : undefined;
      if (switched instanceof Problem) {
        return new Problem(switched.code, `the bucket ${name} is there, but has no feed yet: ${switched.detail}`);
      }
      const { type, cells, isAgreed, replication, consistency } = settingsOf(view, name);
      const writes = isAgreed ? ("agreed" as const) : undefined;
      const settings = { type, cells, writes, replication, consistency, feed: switched?.feed };
      return { node: view.self, created, bucket: name, ...settings };
    },
  }),
];

/** Why a bucket with these settings would not get the feed and the indexes that follow its creation. */
function featuresRefusal(
  call: RouteCall<{ readonly feed: boolean; readonly checkIndexes: Indexes }>,
  view: ClusterView,
  bucket: string,
  settings: BucketConfig,
): Problem | undefined {
  const { feed, checkIndexes } = call.query;
  const present = featuresIn(view, bucket).indexes.map(({ name, fields }) => [name, fields] as const);
  const fault = checkIndexes.size === 0 ? undefined : indexesFault(settings, new Map([...present, ...checkIndexes]));
  if (fault !== undefined) return conflict(`${bucket}: ${fault}`);
  const indexes = [...checkIndexes].map(([name, fields]) => ({ kind: "create-index", bucket, name, fields }) as const);
  return laterRefusal(call, view, feed ? [{ kind: "feed-on", bucket }, ...indexes] : indexes);
}

function reportOf(node: string, log: ClusterLogApi, limit: number): ClusterLogReport {
  const entries = entriesOf(log.history()).slice(-limit);
  return { node, leader: log.leader, voters: log.voters.map(nodeOfVoter), entries };
}

/**
 * The command that creates a bucket, or why it cannot be created. Returns undefined if it exists with these settings.
 */
function creation(
  call: RouteCall,
  view: ClusterView,
  name: string,
  settings: BucketConfig,
): Command | Problem | undefined {
  // The log still has the placement of a dropped bucket whose line has gone from the file.
  const wasDropped = view.state.topology.drops?.generations.has(name);
  const isKnown = (wasDropped ? view.config : view.state).buckets.has(name);
  const present = settingsOf(view, name);
  const [was, wanted] = [present, settings].map((each) => replicationText(each.replication));
  const holder = isKnown || holderOf(view, name);
  const subject = `the bucket ${name} ${isKnown ? "is there" : `has keys already (at ${holder})`}`;
  if (holder && kindOfRows(present) !== kindOfRows(settings)) {
    const remedy =
      "create one with another name; `murmur export` and `murmur import` copy the keys whose values fit it. " +
      `Or delete its keys with \`murmur bucket drop ${name}\`, and then create it, or change its line if cluster.yaml has one`;
    const isSameType = present.type === settings.type && present.cells === settings.cells;
    const difference = isSameType
      ? `${present.isAgreed ? "with" : "without"} \`writes: agreed\`, and \`writes\` never changes`
      : `of the type ${kindOfRows(present)}, not ${kindOfRows(settings)}, and a type never changes`;
    return conflict(`${subject}, ${difference}: ${remedy}`);
  }
  if (featuresIn(view, name).indexes.length > 0 && kindOfRows(present) !== kindOfRows(settings)) {
    return conflict(`the bucket ${name} has indexes, for the type ${kindOfRows(present)}: drop them first`);
  }
  if (holder && was !== wanted) {
    const command = `murmur layout set --replication ${wanted}${isKnown ? ` --bucket ${name}` : ""}`;
    return conflict(`${subject}, with the replication ${was}: \`${command}\` changes that`);
  }
  if (!isKnown) {
    const command = { kind: "bucket", name, settings } as const;
    const keepsRows = kindOfRows(present) === kindOfRows(settings) && was === wanted;
    return keepsRows || call.edge.node.isDropped(name) ? command : inNewGeneration(call, view, command);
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
 * Until its creation, requests take a bucket for one with the default settings. If those would store other rows, the bucket
 * begins in a generation of its own, as after a drop, so that the requests which are under way never meet its rows.
 */
function inNewGeneration(
  { edge }: RouteCall,
  view: ClusterView,
  command: Extract<Command, { kind: "bucket" }>,
): Command | Problem {
  const { state, reports } = view;
  const owners = state.topology.old.owners[state.buckets.get("")?.placement ?? 0] ?? [];
  const silent = owners.find((nodes) => !nodes.some((node) => reports.has(node)));
  if (silent !== undefined) {
    const cause = `${silent.join(", ")} may have keys of ${command.name} with the default settings, which its creation would delete`;
    return new Problem("unavailable", `${cause}: start ${silent.length === 1 ? "that node" : "one of these nodes"}`);
  }
  const numbered = { ...command, isDisposable: true } as const;
  // A node with very many buckets does not name them, and releases before 0.4.0 know no generations.
  const areAllNamed = [...reports.keys()].every((node) => factsOf(view, node).buckets !== undefined);
  return areAllNamed && edge.reports.clusterLog()?.releaseRefusal(numbered) === undefined ? numbered : command;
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
    return `--${name === "hedgeBudget" ? "hedge-budget" : name} ${text.includes("(") ? `'${text}'` : text}`;
  }).join(" ");
}

/** A node that has keys of the bucket. One that is two steps behind its last drop still tells of the dropped keys. */
function holderOf(view: ClusterView, name: string): string | undefined {
  const dropStep = view.state.topology.drops?.generations.get(name)?.step ?? 0;
  return [...view.reports].find(
    ([node, { step }]) => step + 1 >= dropStep && factsOf(view, node).buckets?.includes(name),
  )?.[0];
}
