/** Warms a store up until its rate stops rising. A fixed time is too short for a compiler on one day, and too long on another. */

/** A rate has stopped rising when so many rounds in a row are not this much above the best one before them. */
const LEVEL_ROUNDS = 2;
const RISE = 1.05;

/** `round` resolves with its rate. The result says whether that has stopped rising within `roundsMax` rounds. */
export async function warmUp(round: () => Promise<number>, roundsMax: number): Promise<boolean> {
  const rates: number[] = [];
  while (rates.length < roundsMax) {
    rates.push(await round());
    const best = Math.max(0, ...rates.slice(0, -LEVEL_ROUNDS));
    if (rates.slice(-LEVEL_ROUNDS).every((rate) => rate < RISE * best)) return true;
  }
  return false;
}
