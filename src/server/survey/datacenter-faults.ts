/**
 * The datacenters that are down, cut off or behind, and what that means for the clients of each.
 *
 * The nodes that are asked may be on either side of a cut, or on both. A cut is named after the smaller side.
 */

import type { RingStatus } from "../../api/reports/reports.js";
import { duration, list } from "../../util/words.js";
import { clientEffectsText } from "./unmet-levels.js";
import type { Finding, NodeReport, Reports } from "./verdict.js";

/** While writes go on, a healthy datacenter seems some seconds behind. */
const BEHIND_MS_MIN = 60_000;
const NAMED_MAX = 4;

export class DatacenterLinks {
  readonly names: readonly string[];
  /** The datacenters that nobody reaches, so that they may be down as well. */
  readonly lost: readonly string[];
  private readonly members: ReadonlyMap<string, readonly string[]>;
  private readonly datacenters: ReadonlyMap<string, string>;
  /** For each datacenter that can speak for itself, those of which it reaches no node. */
  private readonly missed = new Map<string, readonly string[]>();

  constructor(reports: Reports) {
    this.datacenters = new Map(reports[0].nodes.map(({ node, datacenter = "" }) => [node, datacenter]));
    this.members = Map.groupBy(this.datacenters.keys(), (id) => this.datacenterOf(id));
    this.names = [...this.members.keys()];
    const reportsBy = Map.groupBy(reports, ({ self }) => this.datacenterOf(self));
    for (const [name, own] of reportsBy) {
      const downSets = own.map(
        ({ nodes }) => new Set(nodes.flatMap(({ node, state }) => (state === "down" ? node : []))),
      );
      const isMissed = (id: string) => downSets.every((down) => down.has(id));
      const members = this.nodesIn(name);
      // A node that has lost its neighbours too says nothing about the links of its datacenter.
      if (members.length === 0 || 2 * members.filter(isMissed).length > members.length) continue;
      this.missed.set(
        name,
        this.names.filter((other) => other !== name && this.nodesIn(other).every(isMissed)),
      );
    }

    const silent = this.names.filter((name) => !reportsBy.has(name));
    const witnesses = [...this.missed.keys()];
    this.lost = silent.filter((name) => witnesses.length > 0 && witnesses.every((each) => this.areCut(each, name)));
    // A datacenter that is reached, but could not be asked, most likely misses what all the others miss.
    for (const name of silent) if (!this.lost.includes(name)) this.missed.set(name, this.lost);
  }

  datacenterOf(id: string): string {
    return this.datacenters.get(id) ?? "";
  }

  nodesIn(name: string): readonly string[] {
    return this.members.get(name) ?? [];
  }

  areCut(one: string, other: string): boolean {
    return this.missed.get(one)?.includes(other) === true || this.missed.get(other)?.includes(one) === true;
  }

  /** Whether a cut between datacenters explains why these nodes do not reach each other. */
  separates(id: string, peer: string): boolean {
    return this.areCut(this.datacenterOf(id), this.datacenterOf(peer));
  }

  cutFrom(name: string): string[] {
    return this.names.filter((other) => this.areCut(name, other));
  }
}

/** The finding for all cuts between datacenters. `down` has the nodes that are down beside them. */
export function datacenterCutOf(
  links: DatacenterLinks,
  reports: Reports,
  placements: RingStatus["placements"] | undefined,
  down: readonly string[],
): Finding[] {
  const [worst] = links.names.toSorted((a, b) => links.cutFrom(b).length - links.cutFrom(a).length);
  if (worst === undefined || links.cutFrom(worst).length === 0) return [];
  const { kind, datacenters, what, remedy } = descriptionOf(links, worst);

  // The clients of datacenters with the same fate share a sentence.
  const fates = Map.groupBy(links.names, (name) => {
    const away = [...down, ...links.cutFrom(name).flatMap((other) => links.nodesIn(other))];
    const condition = links.lost.includes(name) ? " (unless their nodes are down)" : "";
    return `${condition}, ${clientEffectsText(reports[0], placements, name, away)}.`;
  });
  const ofClients = [...fates].map(([fate, names]) => `For clients in ${list(names)}${fate}`);
  const lags = [...lagsOf(reports)].filter(([name, lagMs]) => links.cutFrom(name).length > 0 && lagMs >= BEHIND_MS_MIN);
  const effects = [
    ...(placements === undefined ? [] : ofClients),
    ...(kind === "down" ? datacenters.map((name) => ifDownText(name, links.nodesIn(name))) : []),
    "Calls at EACH_QUORUM or ALL fail in each bucket that has replicas on both sides.",
    ...lags.map(([name, lagMs]) => `${name} may lack the writes of the last ${duration(lagMs / 1000)}.`),
  ];
  const nodes = datacenters.flatMap((name) => links.nodesIn(name));
  const command = remedy.split("`").at(-2) ?? "";
  return [{ level: "error", kind, nodes, datacenters, sentence: `${what}: ${remedy}.`, command, effects }];
}

function ifDownText(name: string, [first]: readonly string[]): string {
  return `If ${name} is down, its clients fail unless they fall back to another datacenter, and \`murmur node ${first}\` on its host starts the first node.`;
}

function descriptionOf(links: DatacenterLinks, worst: string) {
  const { lost } = links;
  const reached = links.names.filter((name) => !lost.includes(name));
  const checkLinks =
    "check the network between the peer ports of the datacenters, and the files with `murmur config check`";
  const subject = (names: readonly string[]) => {
    const nodes = list(
      names.flatMap((name) => links.nodesIn(name)),
      NAMED_MAX,
    );
    return names.length === 1
      ? `The datacenter ${names[0]} (${nodes}) is`
      : `The datacenters ${list(names)} (${nodes}) are`;
  };

  if (lost.length === 0) {
    const what = `${subject([worst])} cut off from ${list(links.cutFrom(worst))}`;
    return { kind: "cut-off", datacenters: [worst], what, remedy: checkLinks } as const;
  }
  const remedy = `check the network between the datacenters, and \`murmur status\` in ${lost[0]} tells whether its nodes run`;
  // One cut is likelier than the loss of several datacenters at once.
  if (lost.length > reached.length) {
    const what = `${subject(reached)} cut off from ${list(lost)}, unless those are down`;
    return { kind: "cut-off", datacenters: reached, what, remedy } as const;
  }
  return {
    kind: "down",
    datacenters: lost,
    what: `${subject(lost)} down, or cut off from ${list(reached)}`,
    remedy,
  } as const;
}

/** The datacenters that are reached, and still lack old writes. */
export function behindOf(links: DatacenterLinks, reports: Reports): Finding[] {
  const behind = [...lagsOf(reports)].filter(
    ([name, lagMs]) => lagMs >= BEHIND_MS_MIN && links.cutFrom(name).length === 0,
  );
  return behind.map(([name, lagMs]) => {
    const what = `The datacenter ${name} may lack the writes of the last ${duration(lagMs / 1000)}, so local reads there may be stale`;
    const sentence = `${what}: move no users there until \`murmur status\` shows that it has caught up.`;
    const nodes = links.nodesIn(name);
    return { level: "warning", kind: "behind", nodes, datacenters: [name], sentence, command: "murmur status" };
  });
}

/** How far each datacenter is behind, by the worst that any node says of it. */
export function lagsOf(reports: readonly Pick<NodeReport, "datacenterLags">[]): Map<string, number> {
  const lags = new Map<string, number>();
  for (const { datacenter, lagMs } of reports.flatMap(({ datacenterLags = [] }) => datacenterLags))
    lags.set(datacenter, Math.max(lagMs, lags.get(datacenter) ?? 0));
  return lags;
}
