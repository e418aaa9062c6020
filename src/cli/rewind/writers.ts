/**
 * What a rewind with `--until` means for the writers that go on meanwhile. A correction spares their writes only if it is
 * backdated, or names the version that it replaces.
 */
import type { Past } from "./past.js";
import type { Target } from "./target.js";

export interface RiskOfWriters {
  readonly mayLose: boolean;
  readonly sentence: string;
}

const MOMENT = "in the moment between the read and the correction of";

export function riskOfWriters({ table, source }: Past, { live, hasClientStamps }: Target): RiskOfWriters {
  if (table !== undefined)
    return { mayLose: true, sentence: `an attribute that is added ${MOMENT} its item may be lost` };

  // A bucket that is missing gets the kind that it had, and its writers may come back at once.
  const isAgreed = live === undefined ? source.bucket.kind.isAgreed : live.settings.writes === "agreed";
  if (isAgreed) {
    const sentence = "writers lose nothing meanwhile, because each correction names the version that it replaces";
    return { mayLose: false, sentence };
  }
  if ((live?.doStampsDecide ?? source.type === "register") && !hasClientStamps) {
    const sentence =
      "writes that come meanwhile stay, but a delete with a context, or Redis' EXPIRE, affects only the value that it has read";
    return { mayLose: false, sentence };
  }
  return { mayLose: true, sentence: `a write ${MOMENT} its record may be lost` };
}
