/** Sessions: each has a new key, and expires. The latest ones are read, renewed and deleted most often. */
import { drawKey } from "../../src/testing/load/plan.js";
import { fraction } from "../../src/util/seeded-random.js";
import { checkedGet, forAll, type Load, type LoadParts, TEXT } from "./load.js";
import { Registers } from "./model.js";
import { TTL_MS } from "./waits.js";

const RECENT_SESSIONS = 50_000;
/** Every session is read at this age, since a loss would not show after its expiry. */
const CHECK_AGE_MS = 0.7 * TTL_MS;

export function sessions({ db, checks, random }: LoadParts): Load {
  const bucket = db.bucket("sessions");
  const model = new Registers("sessions", checks, TTL_MS);
  const drawRank = drawKey("zipfian", RECENT_SESSIONS);
  const unchecked: { key: string; dueMs: number }[] = [];
  let count = 0;
  const put = (key: string) => model.put(key, (version) => bucket.put(key, { version, text: TEXT }));
  const get = async (key: string) => void (await checkedGet(bucket, model, key));
  return {
    operate() {
      const nowMs = performance.now();
      const choice = fraction(random);
      if (choice < 0.4 || count === 0) {
        const key = `session-${++count}`;
        unchecked.push({ key, dueMs: nowMs + CHECK_AGE_MS });
        return put(key);
      }
      const key = `session-${count - (drawRank(random) % count)}`;
      if (choice < 0.45) return put(key);
      if (choice < 0.5) return model.delete([key], () => bucket.delete(key));
      const due = (unchecked[0]?.dueMs ?? nowMs) < nowMs ? unchecked.shift() : undefined;
      return get(due?.key ?? key);
    },
    sweep: () => ({ sessions: model.sweep() }),
    audit: () => forAll(model.keys(), get),
  };
}
