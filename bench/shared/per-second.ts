/** A closed loop of calls in this process. */

/** The answers a second, with `inFlight` requests under way for `lastingMs`. */
export async function perSecond(request: () => Promise<unknown>, inFlight: number, lastingMs: number): Promise<number> {
  const startedMs = performance.now();
  let answers = 0;
  const loop = async () => {
    do {
      // A request that fails is tried once more, and counts once.
      await request().catch(request);
      answers++;
    } while (performance.now() - startedMs < lastingMs);
  };
  await Promise.all(Array.from({ length: inFlight }, loop));
  return (1000 * answers) / (performance.now() - startedMs);
}
