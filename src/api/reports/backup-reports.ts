/**
 * The response of /v1/backup-hold.
 */

import { flag, report, type TypeOf, text, texts } from "./fields.js";

export type HoldReport = TypeOf<typeof HOLD>;
export const HOLD = report("BackupHold", {
  id: text("Snapshots between two answers with the same id and no failures have only whole transactions."),
  failures: texts("The members that have not answered, each with its reason."),
  held: flag("Whether the hold goes on."),
  awaited: texts("With `together`: the members whose snapshots were not reported."),
});
