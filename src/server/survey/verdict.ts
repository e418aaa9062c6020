/**
 * The verdict: one sentence that says whether all is well and, if not, what is wrong at which node and which command
 * helps. It is a pure function of the nodes' reports, so that `murmur status` and a web page can say the same.
 */

import type { ClusterStatus, RingStatus } from "../../api/reports/reports.js";
import { FOLDER_MISSING } from "../../core/config/archive.js";
import { DEFAULT_LIMITS } from "../../core/config/limits.js";
import { type MissingCopies, missingCopiesText } from "../../core/ring/missing-copies.js";
import { lostFilesAdvice } from "../../machine/storage/lost-files-advice.js";
import { bytesText, counted, duration, grouped, list } from "../../util/words.js";
import { type BadLinks, FLAPPING_REMEDY, flappingText, worstLinked } from "./bad-links.js";
import { behindOf, DatacenterLinks, datacenterCutOf } from "./datacenter-faults.js";
import { type LevelsView, unmetLevelsText } from "./unmet-levels.js";

type Troubles =
  | "phase"
  | "change"
  | "refusing"
  | "waitsFor"
  | "disk"
  | "slowDisk"
  | "failingDisk"
  | "certificateEnds"
  | "certificateProblem"
  | "dataLoss"
  | "deadRecordGrowth"
  | "shelvedRecords"
  | "archive"
  | "misconfiguredBuckets"
  | "pausedBucket"
  | "differences"
  | "missingCopies"
  | "waiting"
  | "process"
  | "datacenterLags"
  | "clockSkewMsMax";

/** What the verdict reads of a node's `/v1/cluster`. */
export interface NodeReport
  extends Pick<ClusterStatus, "self" | "version" | "clockMs">,
    Partial<Pick<ClusterStatus, Troubles>> {
  readonly cluster?: string | undefined;
  readonly nodes: readonly (Pick<
    ClusterStatus["nodes"][number],
    "node" | "state" | "flapping" | "rebuilding" | "clockOffsetMs"
  > & { readonly datacenter?: string })[];
  readonly buckets?: LevelsView["buckets"];
  readonly defaults?: LevelsView["defaults"];
  readonly hints?: readonly { readonly node: string; readonly hints: number }[] | undefined;
}

export interface Finding {
  /** The level is `error` if requests fail or data are lost, and `warning` if that has not happened yet. */
  readonly level: "error" | "warning";
  readonly kind:
    | "down"
    | "data-loss"
    | "cut-off"
    | "clock"
    | "disk"
    | "slow-disk"
    | "failing-disk"
    | "deleted-files"
    | "certificate"
    | "new-certificate"
    | "authority"
    | "not-ready"
    | "connections"
    | "change"
    | "copies"
    | "settings"
    | "bucket"
    | "shelf"
    | "archive"
    | "edits"
    | "levels"
    | "hints"
    | "behind"
    | "dead-records"
    | "size"
    | "versions";
  readonly nodes: readonly string[];
  /** The datacenters that are down, cut off or behind as a whole. */
  readonly datacenters?: readonly string[];
  /** Further sentences, which say what works and fails for the clients of each datacenter. */
  readonly effects?: readonly string[];
  /** What is wrong and what helps. The sentence has the command in backticks. */
  readonly sentence: string;
  readonly command: string;
}

export interface Verdict {
  readonly level: "ok" | Finding["level"];
  /** The sentence of the worst finding, or one that says that all is well. */
  readonly sentence: string;
  readonly command: string | undefined;
  /** All findings, the worst first. */
  readonly findings: readonly Finding[];
}

export type Reports = readonly [NodeReport, ...NodeReport[]];

const DAY_MS = 86_400_000;
/**
 * How many days before its expiry a certificate is reported, as in the alerts. A new certificate authority takes
 * longer, because every client needs it.
 */
const WARNING_DAYS = { certificate: 21, authority: 60 };
/** More nodes are only counted, so that the sentence stays one. */
const NAMED_MAX = 6;

/**
 * Judges the `reports` of all nodes that have replied. The first report tells what is known of the other nodes.
 * `placements` are as in `/v1/ring`. Without them the verdict does not say how nodes that are down affect requests.
 * `others` are findings that the caller has from elsewhere. With `isOverPeerLinks`, a node has collected the reports, so
 * it cannot tell a node that is down from one that is cut off.
 */
export function verdictOf(
  reports: Reports,
  placements?: RingStatus["placements"],
  others: readonly Finding[] = [],
  isOverPeerLinks = false,
): Verdict {
  const [view] = reports;
  const silent = view.nodes.map(({ node }) => node).filter((id) => !reports.some(({ self }) => self === id));
  const links = new DatacenterLinks(reports);
  const down = silent.filter((id) => isMissed(reports, links, id) && !isFlapping(reports, id));
  const unasked = silent.filter((id) => !down.includes(id));
  const clocks = clocksOf(reports, unasked);
  const waiting = waitingOf(reports, [...down, ...clocks.flatMap(({ nodes }) => nodes)]);
  const stuck = idsOf(reports, ({ slowDisk, failingDisk }) => slowDisk?.state === "hung" || failingDisk !== undefined);
  const ofDatacenters = datacenterCutOf(links, reports, placements, down);
  // That finding tells the effects of all missing nodes together.
  const forEffects = ofDatacenters.length === 0 ? placements : undefined;
  const cuts = cutOf(reports, links, down, forEffects);
  const beyondCut = links.names.flatMap((name) => (links.cutFrom(name).length > 0 ? links.nodesIn(name) : []));
  const all = [
    // This comes first, because the remedy of another finding may be a restart, which would lose the data.
    ...deletedFilesOf(reports),
    ...ofDatacenters,
    ...downOf(down, [...waiting.keys()], reports, forEffects, isOverPeerLinks),
    ...lossOf(reports),
    // This comes before the ends, whose remedy the operator may just have tried.
    ...unloadedCertificatesOf(reports),
    ...endsOf(reports, "authority"),
    ...endsOf(reports, "certificate"),
    ...cuts,
    ...clocks,
    ...disksOf(reports),
    ...refusingDisksOf(reports),
    ...slowDisksOf(reports),
    ...notReadyOf(waiting),
    ...fullNodesOf(reports),
    ...misconfiguredOf(reports),
    ...pauseOf(reports),
    ...shelvesOf(reports),
    ...changeOf(reports),
    ...copiesOf(reports),
    ...settingsOf(reports),
    ...behindOf(links, reports),
    ...hintsOf(reports, [...down, ...stuck, ...beyondCut, ...cuts.flatMap(({ nodes }) => nodes)]),
    ...archivesOf(reports),
    ...archiveVolumesOf(reports),
    ...deadRecordsOf(reports),
    ...versionsOf(reports),
    ...others,
  ];
  const findings = (["error", "warning"] as const).flatMap((level) => all.filter((each) => each.level === level));
  const [worst] = findings;
  if (worst !== undefined) return { level: worst.level, sentence: worst.sentence, command: worst.command, findings };
  const count = view.nodes.length;
  const sentence =
    unasked.length === 0
      ? `All is well: ${count === 1 ? "the node is" : `all ${count} nodes are`} up and ready.`
      : `All is well as far as ${view.self} knows, but ${named(unasked)} could not be asked from here.`;
  return { level: "ok", sentence, command: undefined, findings };
}

/** Whether at least half of the nodes miss this one. Those beyond a cut between datacenters cannot tell. */
function isMissed(reports: Reports, links: DatacenterLinks, id: string): boolean {
  const witnesses = reports.filter(({ self }) => !links.separates(self, id));
  const missing = witnesses.filter(({ nodes }) => nodes.some(({ node, state }) => node === id && state === "down"));
  return missing.length > 0 && 2 * missing.length >= witnesses.length;
}

function downOf(
  down: readonly string[],
  notReady: readonly string[],
  reports: Reports,
  placements: RingStatus["placements"] | undefined,
  mayBeCutOff: boolean,
): Finding[] {
  if (down.length === 0) return [];
  // A partition has replicas for each replication, and in a change for both layouts. It counts once.
  const partitions = placements?.[0]?.owners.map((_, partition) =>
    placements.filter(({ unused }) => !unused).map(({ owners: replicas }) => replicas[partition] ?? []),
  );
  const withoutQuorum = (away: readonly string[]) => {
    const lacksQuorum = (replicas: readonly string[]) =>
      2 * replicas.filter((id) => !away.includes(id)).length <= replicas.length;
    return partitions?.filter((sets) => sets.some(lacksQuorum)).length ?? 0;
  };
  const short = withoutQuorum(down);
  const unsure = withoutQuorum([...down, ...notReady]);
  const unmet = unmetLevelsText(reports[0], placements, down);
  let effect = unmet ?? (partitions === undefined ? "" : ", but every key still answers at QUORUM");
  if (unsure > 0 && unmet === undefined) effect = `, and QUORUM may fail while ${subject(notReady)} not ready`;
  if (short > 0) effect = `, so QUORUM fails in ${grouped(short)} of ${grouped(partitions?.length ?? 0)} partitions`;
  const hints = hintsFor(reports, down);
  const kept = hints === 0 ? "" : ` (${writes(hints)} for ${down.length === 1 ? "it" : "them"})`;
  const start = `run \`murmur node ${down[0]}\` on its host${down.length === 1 ? "" : ", and so on"}`;
  // No other change can be staged while one is under way.
  const spare = reports[0].change === undefined ? reports[0].waiting?.[0] : undefined;
  const replace = `if ${down[0]} is lost for good, \`murmur layout replace ${down[0]} ${spare}\` stages the waiting ${spare} in its place`;
  const remedy = spare === undefined ? start : `${replace}; otherwise ${start}`;
  const text = mayBeCutOff
    ? `${subject(down)} down or cut off${kept}${effect}: \`murmur status\` tells which, and what helps`
    : `${subject(down)} down${kept}${effect}: ${remedy}`;
  return [finding(unsure > 0 || unmet !== undefined ? "error" : "warning", "down", down, text)];
}

function lossOf(reports: Reports): Finding[] {
  const loss = reports.find(({ dataLoss }) => dataLoss !== undefined)?.dataLoss;
  if (loss === undefined) return [];
  const what = `Writes may be lost in ${counted(loss.partitions, "partition")}, with the disks of ${named(loss.nodes)}`;
  const remedy =
    "bring the old disks back if they exist; otherwise write again what a backup still has, then run `murmur accept-data-loss`";
  return [finding("error", "data-loss", loss.nodes, `${what}: ${remedy}`)];
}

/** Whether any node's link to this one keeps breaking. Then it runs, although it may be silent just now. */
function isFlapping(reports: Reports, id: string): boolean {
  return reports.some(({ nodes }) => nodes.some(({ node, flapping }) => node === id && flapping));
}

/**
 * Nodes that run, but do not reach each other, or keep losing each other. Of each kind, the one with the most such
 * peers is named.
 */
function cutOf(
  reports: Reports,
  links: DatacenterLinks,
  down: readonly string[],
  placements: RingStatus["placements"] | undefined,
): Finding[] {
  const running = reports[0].nodes.map(({ node }) => node).filter((id) => !down.includes(id));
  const seen = new Map(reports.map(({ self, nodes }) => [self, nodes]));
  const seenBy = (id: string, fits: (member: NodeReport["nodes"][number]) => boolean | undefined) =>
    (seen.get(id) ?? []).flatMap((member) => (fits(member) && !links.separates(id, member.node) ? member.node : []));
  const flapsWith = (id: string) => seenBy(id, ({ flapping }) => flapping);
  const missedBy = (id: string) =>
    seenBy(id, ({ node, state, flapping }) => state === "down" && !flapping && !flapsWith(node).includes(id));
  const found = ({ id, peers }: BadLinks, text: string) =>
    finding(2 * peers.length >= running.length ? "error" : "warning", "cut-off", [id], text);

  const findings: Finding[] = [];
  const cut = worstLinked(running, missedBy);
  if (cut !== undefined) {
    const remedy = "check the network between their peer ports, and their files with `murmur config check`";
    const isAlone = cut.peers.length === running.length - 1;
    const effect = (isAlone && unmetLevelsText(reports[0], placements, [...down, cut.id])) || "";
    findings.push(found(cut, `${cut.id} runs, but is cut off from ${named(cut.peers)}${effect}: ${remedy}`));
  }
  const flapping = worstLinked(running, flapsWith);
  if (flapping !== undefined) {
    const check = `\`murmur ok-to-stop ${flapping.id}\` says whether the node may be stopped for that`;
    findings.push(found(flapping, `${flappingText(flapping)}: ${FLAPPING_REMEDY}; ${check}`));
  }
  return findings;
}

/**
 * Reports clocks that are off. A node finds that out by itself, but for a node that was not asked, only the offset is
 * known.
 */
function clocksOf(reports: Reports, unasked: readonly string[]): Finding[] {
  const [view] = reports;
  const { clockSkewMsMax = DEFAULT_LIMITS.clockSkewMsMax } = view;
  const offsetOf = (id: string) => view.nodes.find(({ node }) => node === id)?.clockOffsetMs ?? 0;
  const isFar = (id: string) => view.refusing === undefined && Math.abs(offsetOf(id)) > clockSkewMsMax;
  const refusing = idsOf(reports, (report) => report.refusing !== undefined);
  const off = [...refusing, ...unasked.filter(isFar)];
  if (off.length === 0) return [];
  const what = off.length === 1 ? `The clock of ${off[0]} is off` : `The clocks of ${named(off)} are off`;
  const effect = refusing.length === 0 ? "" : `, so ${off.length === 1 ? "it refuses" : "they refuse"} requests`;
  const remedy = "set the time there with NTP, and `murmur health` says when all are ready again";
  return [finding(refusing.length === 0 ? "warning" : "error", "clock", off, `${what}${effect}: ${remedy}`)];
}

function disksOf(reports: Reports): Finding[] {
  return (["full", "low"] as const).flatMap((state) => {
    const ids = idsOf(reports, ({ disk }) => disk === state);
    if (ids.length === 0) return [];
    const disks = ids.length === 1 ? `The disk of ${ids[0]} is` : `The disks of ${named(ids)} are`;
    const what = state === "full" ? "full, so only deletes are accepted there" : "getting full";
    const remedy = `make room, and \`murmur buckets ${ids[0]}\` on its host shows what takes it`;
    return finding(state === "full" ? "error" : "warning", "disk", ids, `${disks} ${what}: ${remedy}`);
  });
}

function refusingDisksOf(reports: Reports): Finding[] {
  const ids = idsOf(reports, ({ failingDisk }) => failingDisk?.state === "refusing");
  if (ids.length === 0) return [];
  const detail = reports.find(({ self }) => self === ids[0])?.failingDisk?.detail;
  const disks = ids.length === 1 ? `The disk of ${ids[0]} refuses` : `The disks of ${named(ids)} refuse`;
  const remedy = `check for a quota, a read-only file system and errors of the device, and \`murmur ok-to-stop ${ids[0]}\` says whether the node may be stopped for that`;
  return [finding("error", "failing-disk", ids, `${disks} writes (${detail}): ${remedy}`)];
}

function deletedFilesOf(reports: Reports): Finding[] {
  return [true, false].flatMap((isReplaced) => {
    const ids = idsOf(
      reports,
      ({ failingDisk: disk }) => disk?.state === "deleted" && !!disk.isReplaced === isReplaced,
    );
    if (ids[0] === undefined) return [];
    const what = isReplaced
      ? `Another store lies in the data directory of ${named(ids)}, as when a volume is mounted late, so no write is stored there`
      : `The files of ${named(ids)} were deleted, moved or replaced, so no write is stored there, and a stop may lose what is stored`;
    return finding("error", "deleted-files", ids, `${what}: ${lostFilesAdvice(ids[0], isReplaced)}`);
  });
}

function slowDisksOf(reports: Reports): Finding[] {
  return (["hung", "slow"] as const).flatMap((state) => {
    const ids = idsOf(reports, ({ slowDisk }) => slowDisk?.state === state);
    if (ids.length === 0) return [];
    const syncMs = Math.max(...reports.map(({ slowDisk }) => (slowDisk?.state === state ? slowDisk.syncMs : 0)));
    const disks = ids.length === 1 ? `The disk of ${ids[0]} is` : `The disks of ${named(ids)} are`;
    const text =
      state === "hung"
        ? `${disks} hung, and no write has been stored there for ${duration(syncMs / 1000)}: check the device, and \`murmur ok-to-stop ${ids[0]}\` says whether the node may be stopped for that`
        : `${disks} slow, with syncs of about ${(syncMs / 1000).toFixed(1)} s: check the device and what else uses it, and \`murmur slow\` shows the requests that have waited`;
    return finding(state === "hung" ? "error" : "warning", "slow-disk", ids, text);
  });
}

function unloadedCertificatesOf(reports: Reports): Finding[] {
  const ids = idsOf(reports, ({ certificateProblem }) => certificateProblem !== undefined);
  const problem = reports.find(({ self }) => self === ids[0])?.certificateProblem;
  if (problem === undefined) return [];
  const what =
    ids.length === 1
      ? `${ids[0]} could not load its new certificate, and keeps the old one (${problem})`
      : `${named(ids)} could not load their new certificates, and keep the old ones (${ids[0]}: ${problem})`;
  const remedy = "correct the files before any restart, and check them with `murmur config check` on the host";
  return [finding("warning", "new-certificate", ids, `${what}: ${remedy}`)];
}

function endsOf(reports: Reports, kind: "certificate" | "authority"): Finding[] {
  const nowMs = reports[0].clockMs;
  const endOf = ({ certificateEnds }: NodeReport) => {
    const { nodeMs = Number.POSITIVE_INFINITY, authorityMs = Number.POSITIVE_INFINITY } = certificateEnds ?? {};
    // A certificate that ends with its authority cannot be renewed, so only the authority is told.
    return kind === "authority" ? authorityMs : nodeMs < authorityMs ? nodeMs : Number.POSITIVE_INFINITY;
  };
  const ids = idsOf(reports, (report) => endOf(report) < nowMs + WARNING_DAYS[kind] * DAY_MS);
  if (ids.length === 0) return [];
  const endMs = Math.min(...reports.map(endOf));
  const when = `${endMs < nowMs ? "has expired" : "expires"} on ${new Date(endMs).toISOString().slice(0, 10)}`;
  const first = ids.length === 1 ? `The certificate of ${ids[0]}` : `The first of the certificates of ${named(ids)}`;
  const text =
    kind === "authority"
      ? `The certificate authority of ${named(ids)} ${when}: begin to replace it with \`murmur certs --new-ca\` where ca.key is`
      : `${first} ${when}: run \`murmur certs\` where ca.key is, and copy what it names`;
  return [finding(endMs < nowMs ? "error" : "warning", kind, ids, text)];
}

/** Why nodes are not ready, by their ids. The nodes in `told` are left out, because a worse finding names them. */
function waitingOf(reports: Reports, told: readonly string[]): Map<string, string> {
  const entries = reports[0].nodes.flatMap((seen) => {
    const own = reports.find(({ self }) => self === seen.node);
    const { rebuilding = 0 } = own?.nodes.find(({ node }) => node === seen.node) ?? seen;
    const reason = own?.waitsFor ?? (rebuilding > 0 ? `it is fetching ${counted(rebuilding, "partition")}` : undefined);
    return reason === undefined || told.includes(seen.node) ? [] : [[seen.node, reason] as const];
  });
  return new Map(entries);
}

function notReadyOf(waiting: ReadonlyMap<string, string>): Finding[] {
  const [first] = waiting;
  if (first === undefined) return [];
  const ids = [...waiting.keys()];
  const reason = ids.length === 1 ? first[1] : first.join(": ");
  const remedy = "stop no other node until `murmur health` says that all are ready";
  return [finding("warning", "not-ready", ids, `${subject(ids)} not ready (${reason}): ${remedy}`)];
}

function fullNodesOf(reports: Reports): Finding[] {
  const isFull = ({ process }: NodeReport) =>
    process?.connectionsMax !== undefined && process.connections >= process.connectionsMax;
  const ids = idsOf(reports, isFull);
  if (ids.length === 0) return [];
  const most = grouped(reports.find(isFull)?.process?.connectionsMax ?? 0);
  const what = `${subject(ids)} out of connections (${most} are open at ${ids[0]}), so new clients are rejected there`;
  const remedy =
    "find the clients that leak them, or raise the limit that the node's log names; then run `murmur status` again";
  return [finding("error", "connections", ids, `${what}: ${remedy}`)];
}

function changeOf(reports: Reports): Finding[] {
  const phase = reports.find((report) => report.phase !== undefined)?.phase;
  if (phase === undefined) return [];
  const remedy = "stop no node until it is done, and `murmur layout status` shows how far it has come";
  return [finding("warning", "change", [], `The layout is changing (phase ${phase}): ${remedy}`)];
}

function copiesOf(reports: Reports): Finding[] {
  const ids = idsOf(reports, ({ missingCopies = [] }) => missingCopies.length > 0);
  const [first] = reports.flatMap(({ missingCopies = [] }) => missingCopies);
  if (first === undefined) return [];
  const file = ids.includes(reports[0].self) ? "The cluster file" : `The cluster file of ${named(ids)}`;
  return [finding("warning", "copies", ids, `${file} ${missingCopiesText(first as MissingCopies)}`)];
}

function settingsOf(reports: Reports): Finding[] {
  const { self = "", differences: [first] = [] } = reports.find(({ differences }) => differences?.length) ?? {};
  if (first === undefined) return [];
  const remedy = "give all nodes the same file, which `murmur config check` reads, and restart those that had another";
  const what = `${self} and ${first.node} differ in the setting ${first.field}`;
  return [finding("warning", "settings", [self, first.node], `${what}: ${remedy}`)];
}

function misconfiguredOf(reports: Reports): Finding[] {
  const [first] = reports.flatMap(({ misconfiguredBuckets = [] }) => misconfiguredBuckets);
  if (first === undefined) return [];
  const ids = reports.flatMap(({ self, misconfiguredBuckets }) =>
    misconfiguredBuckets?.some(({ detail }) => detail === first.detail) ? self : [],
  );
  const check = "`murmur config check` names all such lines";
  return [finding("error", "bucket", ids, `Requests fail at ${named(ids)}, because ${first.detail}; ${check}`)];
}

function pauseOf(reports: Reports): Finding[] {
  const paused = reports.flatMap(({ pausedBucket }) => pausedBucket ?? []);
  if (paused[0] === undefined) return [];
  const ids = idsOf(reports, ({ pausedBucket }) => pausedBucket !== undefined);
  const what = `The writes of the bucket ${paused[0].bucket} are paused while it becomes agreed`;
  if (paused.some(({ hasLeader }) => hasLeader))
    return [
      finding("warning", "bucket", ids, `${what}, for half a minute at most: \`murmur log\` shows how that ends`),
    ];
  // These nodes may merely be cut off from a leader that has ended the pause everywhere else.
  const cause = `only a leader of the cluster log can end that, and none is known at ${named(ids)}`;
  const remedy =
    "mend the links between the nodes, start a majority of the voters, or run `murmur log recover` if they are lost for good";
  return [finding("error", "bucket", ids, `${what}; ${cause}: ${remedy}`)];
}

function shelvesOf(reports: Reports): Finding[] {
  const ids = reports.flatMap(({ self, shelvedRecords }) => (shelvedRecords ? self : []));
  if (ids.length === 0) return [];
  const records = reports.reduce((sum, { shelvedRecords = 0 }) => sum + shelvedRecords, 0);
  const what = `The shelf at ${named(ids)} has ${counted(records, "record")} that nobody has deleted and no request can read`;
  return [finding("warning", "shelf", ids, `${what}: \`murmur shelf list\` shows the buckets, and what to do`)];
}

function archivesOf(reports: Reports): Finding[] {
  const failures = new Set(reports.flatMap(({ archive }) => archive?.failure ?? []));
  const findings = [...failures].map((failure) => {
    const ids = reports.flatMap(({ self, archive }) => (archive?.failure === failure ? self : []));
    const remedy =
      failure === FOLDER_MISSING
        ? "mount its volume, and restart a container that does not see the mount; if the archive or its volume is new, run `murmur archive init` on that host, as the user of the nodes"
        : "correct that, and see with `murmur backup --list` which times can be restored";
    return finding("warning", "archive", ids, `The archive of ${named(ids)} is not written (${failure}): ${remedy}`);
  });

  // An archive that is not written gains nothing from a backup, but the operator must learn why a copy has failed.
  const advised = reports.filter(
    ({ archive }) => archive?.failure === undefined || archive.ownBackups?.problem !== undefined,
  );
  const adviceOf = ({ archive }: NodeReport) => archive && backupAdviceOf(archive);
  for (const advice of new Set(advised.flatMap((report) => adviceOf(report) ?? []))) {
    const ids = advised.flatMap((report) => (adviceOf(report) === advice ? report.self : []));
    findings.push(finding("warning", "archive", ids, `The archive of ${named(ids)} ${advice}`));
  }
  return findings;
}

/** The volumes that are too small for what the archives on them will grow to. */
function archiveVolumesOf(reports: Reports): Finding[] {
  const rooms = reports.flatMap(({ self, archive }) => (archive?.room === undefined ? [] : { ...archive.room, self }));
  return [...new Set(rooms.map(({ folders }) => folders.join()))].flatMap((volume) => {
    const sharing = rooms.filter(({ folders }) => folders.join() === volume);
    const spareBytes = Math.min(...sharing.map(({ freeBytes, reserveBytes }) => freeBytes - reserveBytes));
    const lackingBytes = sharing.reduce((sum, { growthBytes }) => sum + growthBytes, 0) - spareBytes;
    if (lackingBytes <= 0) return [];

    const ids = sharing.map(({ self }) => self);
    // Up to a fifth of the added room stays free too.
    const what = `The archive of ${named(ids)} outgrows its volume: add about ${bytesText(Math.ceil(lackingBytes * 1.25))}`;
    const meanwhile = `to free room now, copy the archive's folder to another volume, check it with \`murmur backup --list --archive DIR\`, and then empty ${nodeFoldersOf(reports, ids)} in the original`;
    return finding("warning", "archive", ids, `${what}; ${meanwhile}`);
  });
}

/** What is wrong with the backups on which a node's archive builds, as the end of a sentence. */
function backupAdviceOf({ needsBackup, ownBackups }: NonNullable<NodeReport["archive"]>): string | undefined {
  const lack = "is new or had a gap, and is of no use until the next backup";
  const list = "`murmur backup --list` shows which times can be restored";
  if (ownBackups === undefined) return needsBackup ? `${lack}: run \`murmur backup DIR\` there` : undefined;
  if (ownBackups.problem === undefined)
    return needsBackup ? `${lack}, which the node makes itself: ${list}` : undefined;

  const hindered = `the node does not back itself up (${ownBackups.problem})`;
  if (needsBackup) return `${lack}, but ${hindered}: correct that, or run \`murmur backup DIR\` there`;
  return `builds on an earlier backup, because ${hindered}: ${list}`;
}

function nodeFoldersOf([{ cluster = "CLUSTER" }]: Reports, ids: readonly string[]): string {
  return ids.map((id) => `${cluster}/${id}`).join(" ");
}

/** Hints for nodes that can take them. */
function hintsOf(reports: Reports, unable: readonly string[]): Finding[] {
  const targets = new Set(
    reports.flatMap(({ hints = [] }) => hints.flatMap((each) => (each.hints > 0 ? each.node : []))),
  );
  const ids = reports[0].nodes.map(({ node }) => node).filter((id) => targets.has(id) && !unable.includes(id));
  if (ids.length === 0) return [];
  const what = `${subject(ids)} catching up, and ${writes(hintsFor(reports, ids))} for ${ids.length === 1 ? "it" : "them"}`;
  return [finding("warning", "hints", ids, `${what}: \`murmur hints --wait\` returns when all are delivered`)];
}

function hintsFor(reports: Reports, ids: readonly string[]): number {
  const all = reports.flatMap(({ hints = [] }) => hints);
  return all.reduce((sum, { node, hints }) => sum + (ids.includes(node) ? hints : 0), 0);
}

/** The node with the most dead records speaks for all at which they grow. */
function deadRecordsOf(reports: Reports): Finding[] {
  const growing = reports.flatMap(({ self, deadRecordGrowth }) =>
    deadRecordGrowth ? { self, ...deadRecordGrowth } : [],
  );
  const [worst] = growing.sort((a, b) => b.records - a.records);
  if (worst === undefined) return [];
  const what = `Tombstones and expired values have grown for ${duration(worst.forMs / 1000)}, to ${grouped(worst.records)} at ${worst.self}`;
  return [
    finding(
      "warning",
      "dead-records",
      growing.map(({ self }) => self),
      `${what}, because ${worst.because}`,
    ),
  ];
}

function versionsOf(reports: Reports): Finding[] {
  const versions = [...new Set(reports.map(({ version }) => version))];
  if (versions.length === 1) return [];
  const [newest, ...older] = versions.sort((a, b) => b.localeCompare(a, "en", { numeric: true }));
  const groups = older.map((each) => `${each} on ${named(idsOf(reports, ({ version }) => version === each))}`);
  const ids = idsOf(reports, ({ version }) => version !== newest);
  const what = `The versions are mixed, with ${groups.join(", ")} beside ${newest}`;
  return [
    finding("warning", "versions", ids, `${what}: upgrade ${ids[0]} when \`murmur ok-to-stop ${ids[0]}\` agrees`),
  ];
}

/** Makes a finding. Its command is the last text in backticks, since a reason from a node may have others before it. */
export function finding(
  level: Finding["level"],
  kind: Finding["kind"],
  nodes: readonly string[],
  text: string,
): Finding {
  return { level, kind, nodes, sentence: `${text}.`, command: text.split("`").at(-2) ?? "" };
}

/** The nodes whose reports fit, in the order of the cluster file. */
function idsOf(reports: Reports, fits: (report: NodeReport) => boolean): string[] {
  const ids = new Set(reports.filter(fits).map(({ self }) => self));
  return reports[0].nodes.map(({ node }) => node).filter((id) => ids.has(id));
}

/** `n1`, `n1, n2 and n3` */
export function named(ids: readonly string[]): string {
  const words = ids.length > NAMED_MAX ? [...ids.slice(0, NAMED_MAX - 1), `${ids.length - NAMED_MAX + 1} more`] : ids;
  return list(words);
}

function subject(ids: readonly string[]): string {
  return `${named(ids)} ${ids.length === 1 ? "is" : "are"}`;
}

function writes(count: number): string {
  return `${counted(count, "write")} ${count === 1 ? "waits" : "wait"}`;
}
