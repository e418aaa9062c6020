/**
 * Reports about all nodes through one: a web page may ask only the node that it came from. That node asks its peers
 * over their own connections, so it needs neither a token nor their ports for clients.
 */

import type { TypeOf } from "../../api/reports/fields.js";
import { type IndexesReport, OWN_INDEXES } from "../../api/reports/index-reports.js";
import { CONFLICTS, TOP } from "../../api/reports/reports.js";
import { OWN_SLOW, type SlowReport } from "../../api/reports/slow-reports.js";
import {
  type ClusterConflicts,
  type ClusterSizes,
  type ClusterTop,
  type Missing,
  type Overview,
  OWN_SIZES,
  VITALS,
  type Vitals,
} from "../../api/reports/survey-reports.js";
import { lastLosses } from "../../core/coordinator/diagnostics/lost-updates.js";
import type { PeerQuestion, PeerResponse } from "../../core/node/node-api.js";
import { addSize, type BucketSize } from "../../core/replica/diagnostics/size-sampler.js";
import { tryParseJson } from "../../util/exact-json.js";
import type { Edge } from "../edge/edge.js";
import type { ReadableMeter } from "../edge/request-sampler.js";
import { frozenFindings } from "./frozen-levels.js";
import { History } from "./history.js";
import { sumHotKeys } from "./hot-keys.js";
import { joinIndexes, ownIndexes } from "./indexes.js";
import { sizeFindings } from "./measured-sizes.js";
import { whyNoWrites } from "./takes-writes.js";
import { verdictOf } from "./verdict.js";

/** An overview is due each second, and a node that hangs must not hold it up for longer. */
const PEER_TIMEOUT_MS = 900;
/** Probes of health need no token, so those of this time share one question to each peer. */
const PROBES_SHARE_MS = 1000;
const TOP_KEYS = 100;
const SUBJECTS = {
  vitals: VITALS,
  top: TOP,
  conflicts: CONFLICTS,
  indexes: OWN_INDEXES,
  slow: OWN_SLOW,
  sizes: OWN_SIZES,
};

type Subject = keyof typeof SUBJECTS;
type ReportOf<Of extends Subject> = TypeOf<(typeof SUBJECTS)[Of]>;

export class Survey {
  readonly history: History;
  private peerWrites: { readonly askedMs: number; readonly areTaken: Promise<boolean> } | undefined;

  constructor(
    private readonly edge: Edge,
    meter: ReadableMeter,
  ) {
    this.history = new History(edge, meter);
  }

  /** This node's response to the question of a peer, as JSON. */
  replyToPeer(question: PeerQuestion): string {
    return JSON.stringify(this.own(question)) ?? "";
  }

  /** All that the first screen of the dashboard shows, with so many seconds of each node. */
  async overview(secondsMax: number): Promise<Overview> {
    const { reports: vitals, missing } = await this.addToBatch("vitals", secondsMax);
    const { reports, wallMs } = this.edge;
    const cluster = reports.cluster();
    const ring = cluster.nodes.some(({ state }) => state === "down") ? reports.ring() : undefined;
    const placements = ring && [...ring.placements, ...(ring.alsoWritten ?? [])];
    const all = [cluster, ...vitals.filter(({ self }) => self !== cluster.self)] as const;
    const others = [...frozenFindings([reports.settings()]), ...sizeFindings(all)];
    const { findings } = verdictOf(all, placements, others, true);
    return { at: Math.round(wallMs()), cluster, findings, vitals, missing };
  }

  /**
   * Why a load balancer should pass this node over for its disk. If its peers take no writes either, it would gain
   * nothing by that, and lose the reads.
   */
  async badDisk(): Promise<string | undefined> {
    const { reports, node } = this.edge;
    const [slowDisk, failingDisk] = [reports.slowDisk(), reports.failingDisk()];
    if (slowDisk?.state !== "hung" && failingDisk === undefined) return undefined;
    const trouble = `the disk of ${node.self} ${whyNoWrites({ slowDisk, failingDisk })}`;
    const nowMs = performance.now();
    if (this.peerWrites === undefined || nowMs - this.peerWrites.askedMs > PROBES_SHARE_MS)
      this.peerWrites = { askedMs: nowMs, areTaken: this.doPeersTakeWrites() };
    return (await this.peerWrites.areTaken) ? `${trouble}, and its peers take writes` : undefined;
  }

  async top(): Promise<ClusterTop> {
    const { reports, missing } = await this.addToBatch("top", TOP_KEYS);
    const keys = sumHotKeys(reports).slice(0, TOP_KEYS);
    return { node: this.edge.node.self, keys, missing };
  }

  async sizes(): Promise<ClusterSizes> {
    const { reports, missing } = await this.addToBatch("sizes", 0);
    const sums = new Map<string, BucketSize>();
    for (const size of reports.flatMap(({ sizes }) => sizes?.buckets ?? [])) addSize(sums, size);
    return {
      node: this.edge.node.self,
      buckets: [...sums.values()].sort((one, other) => other.bytes - one.bytes),
      estimated: reports.some(({ sizes }) => sizes?.estimated),
      counting: reports.flatMap(({ node, sizes }) => (sizes === undefined ? node : [])),
      missing,
    };
  }

  async conflicts(bucket: string | undefined, itemsMax: number): Promise<ClusterConflicts> {
    const { reports, missing } = await this.addToBatch("conflicts", itemsMax, bucket);
    const all = reports.flatMap(({ node, conflicts }) => conflicts.map((each) => ({ ...each, noticedBy: node })));
    const conflicts = lastLosses(all, itemsMax, ({ at }) => Date.parse(at));
    return { node: this.edge.node.self, conflicts, missing };
  }

  async indexes(bucket: string | undefined): Promise<IndexesReport> {
    const { reports, missing } = await this.addToBatch("indexes", 0, bucket);
    const indexes = joinIndexes(this.edge, reports).filter((index) => bucket === undefined || index.bucket === bucket);
    return { node: this.edge.node.self, indexes, missing };
  }

  /** The latest slow requests, `itemsMax` of each node at most. */
  async slow(bucket: string | undefined, itemsMax: number): Promise<SlowReport> {
    const { reports, missing } = await this.addToBatch("slow", itemsMax, bucket);
    const all = reports.flatMap((report) => report.requests);
    const requests = all.sort((one, other) => Date.parse(other.at) - Date.parse(one.at));
    const skipped = reports.reduce((sum, report) => sum + report.skipped, 0);
    return { node: this.edge.node.self, thresholdMs: this.edge.limits.slowRequestMs, requests, skipped, missing };
  }

  private async doPeersTakeWrites(): Promise<boolean> {
    const { reports, missing } = await this.addToBatch("vitals", 1);
    const troubled = reports.filter((report) => whyNoWrites(report) !== undefined).map(({ self }) => self);
    const silent = missing.filter(({ why }) => why !== "unable").map(({ node }) => node);
    return this.edge.reports.cutOff([...troubled, ...silent]) === undefined;
  }

  private async addToBatch<Of extends Subject>(subject: Of, itemsMax: number, bucket?: string) {
    const { self, peers } = this.edge.node;
    const question = { subject, bucket, itemsMax };
    const others = peers.members().filter(({ node }) => node !== self);
    const responses = await Promise.all(
      others.map(({ node }) => new Promise<PeerResponse>((done) => peers.ask(node, question, PEER_TIMEOUT_MS, done))),
    );
    const reports = [this.own(question) as ReportOf<Of>];
    const missing: Missing[] = [];
    for (const [index, { node }] of others.entries()) {
      const response = responses[index] as PeerResponse;
      // A peer may have no such report, or one of another form.
      const report = "json" in response ? SUBJECTS[subject].safeParse(tryParseJson(response.json)).data : undefined;
      if (report !== undefined) reports.push(report as ReportOf<Of>);
      else
        missing.push({
          node,
          why: "json" in response ? "unable" : response.missing,
          downMs: this.history.downMs(node),
        });
    }
    return { reports, missing };
  }

  /** This node's own report, or undefined if a later release has asked for a subject that this one does not have. */
  private own({ subject, bucket, itemsMax }: PeerQuestion): ReportOf<Subject> | undefined {
    if (subject === "vitals") return this.vitals(itemsMax);
    if (subject === "slow") return this.edge.slowLog.report(bucket, itemsMax);
    if (subject === "top") return this.edge.reports.top();
    if (subject === "sizes") return { node: this.edge.node.self, sizes: this.edge.reports.sizes() };
    if (subject === "indexes") return ownIndexes(this.edge, bucket);
    return subject === "conflicts" ? this.edge.reports.conflicts(bucket, itemsMax) : undefined;
  }

  /**
   * This node's vitals. They name few members, so that the reports of all nodes together do not grow with the square of
   * their number.
   */
  private vitals(secondsMax: number): Vitals {
    const { reports } = this.edge;
    const cluster = reports.cluster();
    const picked: object = Object.fromEntries(Object.entries(cluster).filter(([field]) => field in VITALS.shape));
    const nodes = cluster.nodes.filter(
      ({ node, state, flapping }) => node === cluster.self || state === "down" || flapping,
    );
    return { ...(picked as Vitals), nodes, freeBytes: reports.roomBytes(), seconds: this.history.last(secondsMax) };
  }
}
