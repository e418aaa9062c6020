/**
 * The first words of the dashboard. The node decides what is wrong, as for `murmur status`; here the worst finding gets
 * a title that can be read from across a room.
 */
import type { Overview } from "#built/api/reports/survey-reports.js";
import { counted, duration, list, ms } from "../../util/words.js";
import type { Live } from "./live.js";
import { latencyLines, medianOf, type NodeView, sumOf } from "./node-views.js";

type Finding = Overview["findings"][number];

export interface Headline {
  readonly level: "ok" | Finding["level"];
  readonly title: string;
  /** The sentences below the title. Commands are in backticks. */
  readonly text: string;
  /** What works and fails for the clients of each datacenter. */
  readonly effects?: readonly string[] | undefined;
  readonly command?: string;
  readonly why?: string;
}

const NAMED_MAX = 3;
const are = (ids: readonly string[]) => `${list(ids, NAMED_MAX)} ${ids.length === 1 ? "is" : "are"}`;

const TITLES: Readonly<Record<string, (finding: Finding) => string>> = {
  "data-loss": () => "Writes may be lost.",
  copies: () => "There are fewer replicas than the cluster file asks for.",
  "cut-off": ({ nodes }) => `${are(nodes)} cut off.`,
  clock: ({ nodes }) => `The time is wrong at ${list(nodes, NAMED_MAX)}.`,
  disk: ({ nodes, level }) => `${are(nodes)} ${level === "error" ? "out of" : "running out of"} disk.`,
  "slow-disk": ({ nodes, level }) =>
    `The disk ${level === "error" ? "hangs" : "is slow"} at ${list(nodes, NAMED_MAX)}.`,
  "failing-disk": ({ nodes }) => `The disk refuses writes at ${list(nodes, NAMED_MAX)}.`,
  "deleted-files": ({ nodes }) => `The store's files are gone or replaced at ${list(nodes, NAMED_MAX)}.`,
  certificate: ({ level }) => (level === "error" ? "A certificate has expired." : "A certificate expires soon."),
  "new-certificate": ({ nodes }) => `The new certificate is not in use at ${list(nodes, NAMED_MAX)}.`,
  authority: ({ level }) =>
    level === "error" ? "The certificate authority has expired." : "The certificate authority expires soon.",
  "not-ready": ({ nodes }) => `${are(nodes)} not ready yet.`,
  connections: ({ nodes }) => `${are(nodes)} out of connections.`,
  levels: () => "A bucket does not follow the cluster's settings.",
  size: () => "The cluster is larger than any that has been measured.",
  change: () => "The layout is changing.",
  settings: () => "The nodes have different settings.",
  hints: ({ nodes }) => `${are(nodes)} catching up.`,
  versions: () => "The versions are mixed.",
};

/** Only the CLI reads the cluster file as it is now. A node knows it as it was at its start. */
const UNCHECKED = { command: "murmur status", why: "also checks the cluster file for edits that are not in effect" };

export function headlineOf({ overview, limit }: Live, nodes: readonly NodeView[]): Headline {
  const [worst] = overview.findings;
  if (limit !== undefined) return withoutFindings(nodes, limit);
  if (worst === undefined) return allIsWell(overview, nodes);
  if (worst.datacenters !== undefined) return ofDatacenters(worst, worst.datacenters);
  if (worst.kind === "down") return down(worst, nodes, overview.cluster.self);
  const areLinksUp = overview.vitals.every((each) => each.nodes.every(({ state }) => state !== "down"));
  if (worst.kind === "cut-off" && areLinksUp) return brokenLately(worst);
  const title = TITLES[worst.kind]?.(worst) ?? "Something needs a look.";
  return { level: worst.level, title, text: worst.sentence, command: worst.command };
}

const STATES_OF_DATACENTERS: Readonly<Record<string, string>> = { down: "down or cut off", "cut-off": "cut off" };

function ofDatacenters({ level, kind, sentence, command, effects }: Finding, names: readonly string[]): Headline {
  const title = `The datacenter${names.length === 1 ? "" : "s"} ${are(names)} ${STATES_OF_DATACENTERS[kind] ?? kind}.`;
  return { level, title, text: sentence, effects, command };
}

/** Links count as cut for a while after they have broken several times. Nobody knows yet whether they will hold. */
function brokenLately({ level, nodes: ids }: Finding): Headline {
  const text = "They have broken several times, so they count as cut until they have held for 30 seconds.";
  const title = `${are(ids)} up, but its links broke a moment ago.`;
  return { level, title, text, command: "murmur status", why: "says what to check if that goes on" };
}

function down({ level, nodes: ids, sentence, command }: Finding, nodes: readonly NodeView[], self: string): Headline {
  const gone = nodes.filter(({ id }) => ids.includes(id));
  const silentMs = Math.min(...gone.map(({ missing }) => missing?.downMs ?? 0));
  const hints = gone.reduce((sum, node) => sum + node.hints, 0);
  const them = ids.length === 1 ? "it" : "them";
  const sentences = [
    silentMs >= 1000 && `Silent for ${duration(silentMs / 1000)}.`,
    level === "warning" && hints > 0 && `${counted(hints, "write waits", "writes wait")} for ${them}.`,
    level === "error" ? effectOf(sentence) : "Only consistency levels above QUORUM may fail.",
    `If the process of ${ids[0]} has ended, \`murmur node ${ids[0]}\` on its host starts it again.`,
    2 * ids.length > nodes.length && `Perhaps ${self} is the one that is cut off.`,
  ];
  const title = `${are(ids)} down or cut off. ${level === "error" ? "Some keys may not answer." : "Every key still answers."}`;
  return {
    level,
    title,
    text: sentences.filter(Boolean).join(" "),
    command,
    why: "tells which, because it asks each node itself",
  };
}

/** The part of a finding ("n1 is down, so QUORUM fails in …: …") that the title and the command do not say. */
function effectOf(sentence: string): string {
  const effect = sentence.replace(/: [^:]*$/, ".").replace(/^.*?, (?:so|and) (?=QUORUM|some keys)/, "");
  return effect.replace(/^s/, "S");
}

function allIsWell({ cluster, missing }: Overview, nodes: readonly NodeView[]): Headline {
  const now = nodes.map((node) => node.now);
  const rate = Math.round(sumOf(now, ({ reads, writes }) => reads + writes));
  const failed = Math.round(sumOf(now, (second) => second.failed));
  const up = `${nodes.length === 1 ? "The node is" : `All ${nodes.length} nodes are`} up and ready.`;
  if (missing.length > 0)
    return { level: "ok", title: `All is well, as far as ${cluster.self} knows.`, text: up, ...UNCHECKED };

  const { typical } = latencyLines(nodes);
  const typicalMs = medianOf(typical);
  const span = typical.length > 60 ? counted(typical.length / 60, "minute") : "minute";
  const sentences = [
    up,
    rate === 0 ? "No requests at the moment." : `${counted(rate, "request")} a second.`,
    failed > 0 && `Of these, ${failed} fail.`,
    typicalMs !== null && `In the last ${span}, a request typically took ${ms(typicalMs)}.`,
  ];
  return { level: "ok", title: "All is well.", text: sentences.filter(Boolean).join(" "), ...UNCHECKED };
}

function withoutFindings(nodes: readonly NodeView[], limit: string): Headline {
  const gone = nodes.filter(({ state }) => state === "down").map(({ id }) => id);
  const title = gone.length === 0 ? "All nodes are up." : `${are(gone)} down or cut off.`;
  const text = `Requests, times, disks and hints cannot be shown here: ${limit}.`;
  return { level: gone.length === 0 ? "ok" : "warning", title, text, command: "murmur status", why: "tells more" };
}
