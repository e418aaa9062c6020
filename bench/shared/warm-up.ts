/** Warms a store up until its rate stops rising. A fixed time is too short for a compiler on one day, and too long on another. */

/** A rate has stopped rising when so many rounds in a row are not this much above the best one before them. */
const LEVEL_ROUNDS = 2;
const RISE = 1.05;

/**
 * `round` resolves with its rate, or with several figures that rise as the store gets warm. The result says whether all
 * have stopped rising within `roundsMax` rounds.
 */
export async function warmUp(round: () => Promise<number | readonly number[]>, roundsMax: number): Promise<boolean> {
  const rounds: number[][] = [];
  while (rounds.length < roundsMax) {
    rounds.push([await round()].flat());
    if (areLevel(rounds)) return true;
  }
  return false;
}

/** Whether each of the figures of these rounds has stopped rising. */
export function areLevel(rounds: readonly (readonly number[])[]): boolean {
  return rounds[0]?.every((_, at) => isLevel(rounds.map((each) => each[at] as number))) === true;
}

function isLevel(figures: readonly number[]): boolean {
  const best = Math.max(0, ...figures.slice(0, -LEVEL_ROUNDS));
  return figures.slice(-LEVEL_ROUNDS).every((figure) => figure < RISE * best);
}
