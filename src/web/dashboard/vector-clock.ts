/**
 * The vector clock of a key in a bucket of siblings, which shows why its values are in conflict.
 */
import type { ReplicasReport, StampReport } from "#built/api/reports/reports.js";
import type { ValueResponse } from "#built/api/responses.js";
import { dotText } from "../../util/words.js";
import { type ComponentChildren, h, html } from "../lib/preact.js";
import { Section } from "../parts/shell.js";
import { isSameDot, joinedClock } from "./joined-clock.js";

interface VectorClockProps {
  readonly replicas: ReplicasReport["replicas"];
  readonly siblings: readonly ValueResponse[];
}

const ABOUT =
  "A dot names one write by its node and its time. A read returns the vector clock as its context, and a write replaces only the siblings whose dots its context covers.";
const ABOUT_UNKNOWN = "An id in place of a name is a store that no node is known to have now.";

export function VectorClock({ replicas, siblings }: VectorClockProps): ComponentChildren {
  if (replicas.every(({ written }) => written === undefined)) return null;
  const clocks = replicas.flatMap(({ vectorClock }) => vectorClock ?? []);
  const { vector, dots } = joinedClock(clocks);
  const item = (entry: StampReport, words: string | false) =>
    html`<li><code>${dotText(entry)}</code><span class="quiet small">${words}</span></li>`;
  const isOfSibling = (entry: StampReport) =>
    siblings.length > 1 && siblings.some(({ written }) => isSameDot(entry, written));
  const hasUnknown = [...vector, ...dots].some(({ node }) => node === undefined);
  return h(
    Section,
    { title: "Vector clock", note: "the version vector: the latest write seen from each node" },
    html`<ul class="vector-clock">
        ${vector.map((entry) => item(entry, isOfSibling(entry) && "the dot of a sibling"))}
        ${dots.map((dot) => item(dot, "this write alone"))}
      </ul>
      <p class="quiet small">${ABOUT} ${hasUnknown && ABOUT_UNKNOWN}</p>`,
  );
}
