/**
 * The trace of a run: each event as a line of text, and a hash of all lines.
 *
 * Two runs of a seed must have the same hash. So running each seed twice finds everything that depends on more than
 * the seed.
 */
import type { Failed, ReadOutcome, WriteOutcome } from "../core/coordinator/requests.js";
import type { RangeOutcome } from "../core/coordinator/rows/range.js";
import { lastStampOf } from "../core/crdt/causal-context.js";
import { SIM_EPOCH_MS } from "./clock.js";

const FNV_OFFSET = 0x811c9dc5;
const FNV_PRIME = 0x01000193;
/** Another odd number, for the second half of the hash. */
const OTHER_PRIME = 0x85ebca6b;

export class Trace {
  private high = FNV_OFFSET;
  private low = ~FNV_OFFSET;

  /** `say` is called with each line. */
  constructor(private readonly say?: (line: string) => void) {}

  add(atMs: number, line: string): void {
    const text = `${atMs.toFixed(3)} ${line}`;
    for (let index = 0; index < text.length; index++) {
      const code = text.charCodeAt(index);
      this.high = Math.imul(this.high ^ code, FNV_PRIME);
      this.low = Math.imul(this.low ^ code, OTHER_PRIME) + index;
    }
    this.say?.(text);
  }

  /** 16 hexadecimal digits. */
  get hash(): string {
    return [this.high, this.low].map((half) => (half >>> 0).toString(16).padStart(8, "0")).join("");
  }
}

export type Outcome = ReadOutcome | WriteOutcome | RangeOutcome;

/** The result of an operation as text. The stamp is in milliseconds since the simulation began. */
export function okText(outcome: Extract<Outcome, { ok: true }>): string {
  if ("cells" in outcome) return `ok, ${outcome.cells.length} cells${outcome.next === undefined ? "" : ", and more"}`;
  const stamp = lastStampOf("view" in outcome ? outcome.view.context : outcome.context);
  if (stamp === undefined) return "ok, nothing";
  const content = "view" in outcome ? outcome.view.contents[0] : undefined;
  const value = content === undefined ? "" : `, ${Buffer.from(content.value).toString().trimEnd()}`;
  return `ok, stamp ${stamp.timeUs / 1000 - SIM_EPOCH_MS} by ${stamp.actor.toString(16)}${value}`;
}

export function failureText(name: string, { failure }: Failed): string {
  return `${name}: ${failure.kind}: ${failure.detail}`;
}
