/** A closed loop has a fixed number of lanes. Each lane makes its next call when its last one has ended. */

interface LoopEnd {
  /** If it is set, the loop makes so many calls, however long they take. */
  readonly calls?: number | undefined;
  /** Otherwise each lane makes at least one call, and goes on for this time, and after it while `needsLonger`. */
  readonly lastingMs?: number;
  readonly needsLonger?: () => boolean;
}

type Call = (index: number, lane: number) => Promise<unknown>;

/** Resolves with the seconds that the calls took. */
export async function closedLoop(lanes: number, end: LoopEnd, call: Call): Promise<number> {
  const { calls, lastingMs = 0, needsLonger } = end;
  const startedMs = performance.now();
  let next = 0;
  const hasTime = () => next < lanes || performance.now() < startedMs + lastingMs || needsLonger?.();
  const goesOn = () => (calls === undefined ? hasTime() : next < calls);
  const runLane = async (lane: number) => {
    while (goesOn()) await call(next++, lane);
  };
  await Promise.all(Array.from({ length: lanes }, (_, lane) => runLane(lane)));
  return (performance.now() - startedMs) / 1000;
}

/** Makes `calls` calls, `most` at a time. */
export function inFlight(most: number, calls: number, call: Call): Promise<number> {
  return closedLoop(most, { calls }, call);
}

/** The answers a second. A request that fails is tried once more, and counts once. */
export async function perSecond(request: () => Promise<unknown>, lanes: number, lastingMs: number): Promise<number> {
  let answers = 0;
  const seconds = await closedLoop(lanes, { lastingMs }, async () => {
    await request().catch(request);
    answers++;
  });
  return answers / seconds;
}
