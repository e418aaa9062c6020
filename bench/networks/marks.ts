/** The cells in which a build does worse than an earlier one. */
import type { Build } from "../release/builds.js";
import { REASONS } from "../shared/refusals.js";
import type { TimedCall } from "./application.js";
import type { Sample } from "./round.js";
import { failuresIn, type Verdict, verdictOf } from "./verdict.js";

export interface Mark {
  readonly cell: string;
  readonly verdict: Verdict;
  readonly judged: Sample;
  readonly earlier: Sample;
}

export function cellsOf({ calls }: Sample): string[] {
  return [...new Set(calls.map(({ cell }) => cell))].sort();
}

export function callsIn({ calls }: Sample, cell: string): TimedCall[] {
  return calls.filter((call) => call.cell === cell);
}

/** Judges each build of a round against all that follow it. */
function marksOf(round: readonly Sample[]): Mark[] {
  const pairs = round.flatMap((judged, index) => round.slice(index + 1).map((earlier) => ({ judged, earlier })));
  const judgements = pairs.flatMap(({ judged, earlier }) =>
    cellsOf(judged).map((cell) => {
      const verdict = verdictOf(callsIn(judged, cell), callsIn(earlier, cell));
      return { cell, verdict, judged, earlier };
    }),
  );
  return judgements.filter(({ verdict }) => verdict !== "fine");
}

/** Why the lack of a mark proves nothing in this round; undefined if it does. */
export function doubtAbout(round: readonly Sample[], idlePercentMin: number): string | undefined {
  if (round.some(({ idlePercent }) => idlePercent < idlePercentMin))
    return `${REASONS.busy}; run this condition again on an idle one`;
  if (!round.every(({ calls }) => failuresIn(calls) > calls.length / 2)) return undefined;
  return `most calls have failed in every build (${round[0]?.calls.findLast(({ error }) => error)?.error})`;
}

/** A mark counts only if a second round has it too. That round has only the builds that the marks concern. */
export async function confirmedMarks(
  first: readonly Sample[],
  repeat: (builds: readonly Build[]) => Promise<readonly Sample[]>,
): Promise<{ confirmed: Mark[]; unconfirmed: Mark[] }> {
  const marks = marksOf(first);
  const concerned = first.filter((sample) => marks.some(({ judged, earlier }) => [judged, earlier].includes(sample)));
  const again = marks.length === 0 ? [] : marksOf(await repeat(concerned.map(({ build }) => build)));

  const placeOf = ({ cell, judged, earlier }: Mark) => [cell, judged.build.name, earlier.build.name].join("\n");
  const isConfirmed = (mark: Mark) => again.map(placeOf).includes(placeOf(mark));
  return { confirmed: marks.filter(isConfirmed), unconfirmed: marks.filter((mark) => !isConfirmed(mark)) };
}
