/** One agreed key that is written all the time. It has to remember its recent calls, and to forget the older ones. */
import { fraction } from "../../src/util/seeded-random.js";
import { checkedGet, forAll, type Load, type LoadParts, TEXT } from "./load.js";
import { Registers } from "./model.js";
import { TIMEOUT_MS, WAITS } from "./waits.js";

const KEY = "hot";
/** A put is repeated only while it is so young that the nodes still know it when the repetition times out. */
const REPEAT_AGE_MS_MAX = WAITS.idKeptMs - TIMEOUT_MS - WAITS.clockSkewMsMax;

interface Acknowledged {
  readonly version: number;
  readonly beganMs: number;
  readonly context: string;
}

export function hotKey({ db, checks, random }: LoadParts): Load {
  const bucket = db.bucket("hot-key");
  const model = new Registers("hot-key", checks);
  let recent: Acknowledged[] = [];
  const send = (version: number) => bucket.put(KEY, { version, text: TEXT }, { idempotencyKey: `put-${version}` });
  const put = () =>
    model.put(KEY, async (version) => {
      const beganMs = performance.now();
      const { context } = await send(version);
      recent.push({ version, beganMs, context });
    });
  const read = () => checkedGet(bucket, model, KEY);
  // The oldest put is repeated, because it has the most writes behind it. The model expects that this changes nothing.
  const repeat = async () => {
    const sinceMs = performance.now() - REPEAT_AGE_MS_MAX;
    recent = recent.filter(({ beganMs }) => beganMs > sinceMs);
    const first = recent.shift();
    if (first === undefined) return;
    const { context } = await send(first.version);
    const fault = `put ${first.version} was answered with ${first.context}, and its repetition with ${context}`;
    checks.note("repeated calls", context === first.context ? undefined : fault);
  };
  return {
    fill: () => forAll([KEY], put),
    async operate() {
      const lot = fraction(random);
      await (lot < 0.8 ? put() : lot < 0.95 ? read() : repeat());
    },
    sweep: () => ({ "hot-key": 1 }),
    audit: () => forAll([KEY], read),
  };
}
