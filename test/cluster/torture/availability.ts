/**
 * Measures availability: the share of requests that reached their consistency level in time, per kind of fault and
 * per level, beside the share that R, W and N predict.
 *
 * A request is predicted to succeed if its coordinator can reach as many owners as the level needs, both when the
 * request begins and when it is answered. So a measured share below the prediction is the time that a node needs to
 * notice a fault and to connect again. Shares are given in nines, -log10(1 - share). If no request failed, the result
 * is what the 95 % bound 3/n allows (Jovanovic and Levy 1997).
 */
import { quorumOf } from "../../../src/core/coordinator/quorum.js";

export type Verdict = "met" | "refused" | "late" | "unmet";

export interface Row {
  readonly fault: string;
  /** Who sent the request: the client, which tries other nodes, or a plain request to one node. */
  readonly door: string;
  readonly level: string;
  requests: number;
  met: number;
  /** Refused in time, because too few owners were reachable. */
  refused: number;
  /** The deadline passed. */
  late: number;
  predicted: number;
}

/** How many owners a level needs. */
export function neededOf(level: string, owners: number): number {
  if (level === "ANY") return 0;
  if (level === "ONE") return 1;
  if (level === "TWO") return 2;
  return level === "ALL" ? owners : quorumOf(owners);
}

export class Availability {
  private readonly rows = new Map<string, Row>();

  count(fault: string, door: string, level: string, verdict: Verdict, isPredicted: boolean): void {
    const name = [fault, door, level].join("\n");
    let row = this.rows.get(name);
    if (row === undefined) {
      row = { fault, door, level, requests: 0, met: 0, refused: 0, late: 0, predicted: 0 };
      this.rows.set(name, row);
    }
    row.requests++;
    if (verdict === "met") row.met++;
    if (verdict === "refused") row.refused++;
    if (verdict === "late") row.late++;
    if (isPredicted) row.predicted++;
  }

  table(): Row[] {
    return [...this.rows.values()].sort((a, b) =>
      `${a.door}${a.level}${a.fault}` < `${b.door}${b.level}${b.fault}` ? -1 : 1,
    );
  }
}

/** Such as "2.3", or "≥ 2.5" when none of n failed. */
export function ninesText(met: number, requests: number): string {
  if (requests === 0) return "-";
  if (met < requests) return (-Math.log10(1 - met / requests)).toFixed(1);
  return `≥ ${Math.max(0, Math.log10(requests / 3)).toFixed(1)}`;
}
