/**
 * The routes by which a backup holds transactions while it opens its snapshots: see core/agreement/transactions/backup-hold.ts.
 */

import { createHash } from "node:crypto";
import { badRequest, quoted } from "../../../api/problem.js";
import { HOLD, type HoldReport } from "../../../api/reports/backup-reports.js";
import type { HoldOutcome } from "../../../core/node/cluster-hold.js";
import { flagParameter, type Parameter, type Route, route } from "./route.js";

const ID_LENGTH = 16;

const HOLDER: Parameter<string> = {
  description: "A name that tells this backup from others at the same time. Default: backup.",
  schema: { type: "string" },
  parse: ([name = "backup"]) =>
    /^[\w-]{1,64}$/.test(name)
      ? name
      : badRequest(`holder takes up to 64 letters, digits, - and _, not ${quoted(name)}`),
};

const COMMON = {
  path: "/v1/backup-hold",
  role: "backup",
  response: { schema: HOLD },
  problems: ["bad-request", "forbidden"],
} as const;

export const BACKUP_HOLD_ROUTES: readonly Route[] = [
  route({
    ...COMMON,
    method: "PUT",
    name: "takeBackupHold",
    summary:
      "Pauses transactions on all members for a backup, until the hold is released or backupHoldMsMax has passed.",
    parameters: {
      holder: HOLDER,
      together: flagParameter("together", "true: hold until releases have reported the snapshots of all members."),
    },
    handle: ({ edge, query }) =>
      new Promise<HoldOutcome>((resolve) => edge.node.hold.take(query.holder, query.together, resolve)).then(reportOf),
  }),
  route({
    ...COMMON,
    method: "DELETE",
    name: "releaseBackupHold",
    summary: "Releases the hold. It ends when no other backup needs it.",
    parameters: {
      holder: HOLDER,
      opened: {
        description: "The ids of the members whose snapshots this backup has opened, separated by commas.",
        schema: { type: "string" },
        parse: ([ids]) => ids?.split(",") ?? [],
      },
    },
    handle: ({ edge, query }) =>
      new Promise<HoldOutcome>((resolve) => edge.node.hold.release(query.holder, query.opened, resolve)).then(reportOf),
  }),
];

function reportOf({ progress, failures, held, awaited }: HoldOutcome): HoldReport {
  const lines = progress.map((each) => `${each.node} ${each.progress}`).sort();
  const id = createHash("sha256").update(lines.join("\n")).digest("hex").slice(0, ID_LENGTH);
  return { id, failures, held, awaited };
}
