/**
 * A new version for a write that others have overtaken on its way to the proposer. Pure.
 *
 * Its coordinator could send it again, but from a distant node it would be overtaken each time. So the proposer gives it
 * the next version. After that only the write's id can tell whether it was made.
 */

import { Reader, Writer } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";
import type { Agreed } from "../crdt/agreement/agreed.js";
import { BODY_BYTES, type ChangeId, ID_BYTES } from "../crdt/operation.js";
import { compareStamps, type Stamp, writeStamp } from "../crdt/stamp.js";
import { skewMsMax } from "../replica/entry-age.js";
import type { Propose } from "../rpc/agreement-messages.js";
import { idNeededMs, type JudgingContext } from "./agreed-rules.js";

const SEED = 0x7374616d;
/** Clocks vouch for the id of no older write, because a version may be ahead of them. */
const YOUNG_MS_MAX = 2000;

/** The new version of an overtaken write whose id the cell does not know, or undefined if it must not get one. */
export function restamped(
  current: Agreed,
  { id, version, timeoutMs }: Pick<Propose, "id" | "version" | "timeoutMs">,
  moment: JudgingContext,
): Stamp | undefined {
  const ageMs = moment.nowMs - version.timeUs / 1000;
  // A write whose sender has given up should not replace what its client has written since.
  if (id === undefined || ageMs >= timeoutMs || !wouldKnowId(current, version, ageMs, moment)) return undefined;
  // The version has no node's actor, or that node's next change could have it too, and would count as made.
  return { timeUs: current.version.timeUs + 1, actor: new Reader(hash128(SEED, id.id)).u64() };
}

/** Whether the cell would still have the id of a write with this version, had the write been made. */
function wouldKnowId({ known }: Agreed, version: Stamp, ageMs: number, { limits }: JudgingContext): boolean {
  // Ids leave in the order of their versions.
  const [oldest] = known;
  if (oldest !== undefined && compareStamps(oldest.version, version) < 0) return true;
  const isYoung = ageMs < Math.min(YOUNG_MS_MAX, idNeededMs(limits) - skewMsMax(limits));
  return isYoung && known.count < limits.keptIdsMax;
}

/** An id for a write whose client has sent none. No other write has had this version. */
export function idFromVersion(version: Stamp): ChangeId {
  const writer = new Writer(ID_BYTES);
  writeStamp(writer, version);
  return { id: hash128(SEED, writer.finish()), body: new Uint8Array(BODY_BYTES) };
}
