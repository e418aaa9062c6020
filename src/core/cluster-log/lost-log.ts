/**
 * What the reports of all nodes say about whether their log can go on. Pure.
 */

import type { NodeId } from "../ports.js";
import type { ProgressReport, ProgressReports } from "./next-command.js";
import { isLater } from "./state.js";
import { isMajority } from "./voters.js";

/** The node with the latest state. A node always has its own report. */
export function newestOf(reports: ProgressReports): [NodeId, ProgressReport] {
  return [...reports].reduce((best, each) => (isLater(each[1].position, best[1].position) ? each : best));
}

export function joinedLogIds(reports: ProgressReports): string[] {
  return [...reports.values()].flatMap(({ joinedLogId }) => joinedLogId ?? []);
}

/** Whether a node has joined a log of which no node has a state: its founder has lost its disk before it sent one. */
export function hasJoinedLostLog(reports: ProgressReports): boolean {
  const { logId } = newestOf(reports)[1].position;
  return joinedLogIds(reports).some((joined) => joined > logId);
}

/** Whether the newest log can elect a leader. The node with most of it decides: it refuses its vote to all others. */
export function hasMajority(reports: ProgressReports): boolean {
  const { logId } = newestOf(reports)[1].position;
  const logs = [...reports.values()].flatMap(({ position, last, voters }) =>
    position.logId === logId && last !== undefined ? { ...last, voters } : [],
  );
  const [longest] = logs.sort((a, b) => b.term - a.term || b.index - a.index);
  const following = new Map([...reports].filter(([, { joinedLogId }]) => (joinedLogId ?? "") <= logId));
  return longest !== undefined && isMajority(longest.voters, following);
}
