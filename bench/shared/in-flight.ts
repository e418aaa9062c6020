/** A load of calls, of which a fixed number is under way at any time. */

/** Makes `count` calls, `most` at a time. Resolves with the seconds that they took. */
export async function inFlight(
  most: number,
  count: number,
  call: (index: number) => Promise<unknown>,
): Promise<number> {
  const startedMs = performance.now();
  let next = 0;
  const lane = async () => {
    while (next < count) await call(next++);
  };
  await Promise.all(Array.from({ length: most }, lane));
  return (performance.now() - startedMs) / 1000;
}
