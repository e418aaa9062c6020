/**
 * Nodes up to 0.10.0 leave a failing or hung disk out of their facts, but have it in their vitals. A plan or a status
 * must name such a disk in a mixed cluster too.
 */
import { VITALS } from "../../api/reports/survey-reports.js";
import type { PeerResponse, PeersApi } from "../../core/node/node-api.js";
import { tryParseJson } from "../../util/exact-json.js";
import { type ClusterView, factsOf } from "./cluster-view.js";

const QUESTION = { subject: "vitals", bucket: undefined, itemsMax: 0 };
const DISK = VITALS.pick({ slowDisk: true, failingDisk: true });

export async function withDisksOfEarlierReleases(view: ClusterView, peers: PeersApi): Promise<ClusterView> {
  const reports = [...view.reports].map(async ([node, report]) => {
    const facts = factsOf(view, node);
    if (facts.flapping !== undefined) return [node, report] as const;

    const timeoutMs = view.config.limits.peerSilenceMsMax;
    const response = await new Promise<PeerResponse>((done) => peers.ask(node, QUESTION, timeoutMs, done));
    const disk = "json" in response ? DISK.safeParse(tryParseJson(response.json)).data : undefined;
    return [node, { ...report, facts: JSON.stringify({ ...facts, ...disk }) }] as const;
  });
  return { ...view, reports: new Map(await Promise.all(reports)) };
}
