/** Meters: each has a new counter for each second, which counts every event once, and expires at a fixed time. */
import { fraction, pick } from "../../src/util/seeded-random.js";
import { forAll, type Load, type LoadParts, namesOf } from "./load.js";
import { Counts } from "./model.js";
import { TIMEOUT_MS, TTL_MS, WAITS } from "./waits.js";

const METERS = 10;
const LIFE_SECONDS = TTL_MS / 1000;
/** A read of a counter up to this age ends before the counter expires, by any clock. */
const CHECK_SECONDS = (TTL_MS - TIMEOUT_MS - WAITS.clockSkewMsMax) / 1000;
const GONE_SECONDS = LIFE_SECONDS + WAITS.clockSkewMsMax / 1000 + 1;

export function meters({ db, checks, random }: LoadParts): Load {
  const bucket = db.bucket("meters");
  const names = namesOf("meter", METERS);
  const bySecond = new Map<number, { readonly model: Counts; readonly keys: Set<string> }>();
  const now = () => Math.floor(Date.now() / 1000);

  const add = (name: string, second: number) => {
    const counters = bySecond.get(second) ?? { model: new Counts("meters", checks), keys: new Set<string>() };
    const key = `${name}/${second}`;
    bySecond.set(second, counters);
    counters.keys.add(key);
    const options = { expiresAt: (second + LIFE_SECONDS) * 1000, idempotencyKey: true } as const;
    return counters.model.increment([key], () => bucket.add(key, 1, options));
  };
  const read = async (name: string, second: number) => {
    const key = `${name}/${second}`;
    await bySecond.get(second)?.model.read(key, async () => (await bucket.count(key)).value);
  };
  const expectGone = async (name: string, second: number) => {
    const key = `${name}/${second}`;
    checks.note("meters", (await bucket.exists(key)) ? `${key} is there after its expiry` : undefined);
  };

  return {
    operate() {
      const [name, choice] = [pick(random, names), fraction(random)];
      if (choice < 0.85) return add(name, now());
      return choice < 0.95 ? read(name, now() - CHECK_SECONDS + 1) : expectGone(name, now() - GONE_SECONDS);
    },
    sweep() {
      for (const second of bySecond.keys()) if (second + LIFE_SECONDS <= now()) bySecond.delete(second);
      return { meters: bySecond.values().reduce((sum, { keys }) => sum + keys.size, 0) };
    },
    audit: () => forAll(names, (name) => read(name, now() - CHECK_SECONDS + 1)),
  };
}
