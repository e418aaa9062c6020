/** Hot counters, with or without idempotency keys. */
import type { ChangeOptions } from "../../src/client/types/options.js";
import { happens } from "../../src/util/seeded-random.js";
import { forAll, type Load, type LoadParts, namesOf, zipfian } from "./load.js";
import { Counts } from "./model.js";

const COUNTERS = 100;

export function counters({ db, checks, random, scale }: LoadParts, name: string, options: ChangeOptions): Load {
  const bucket = db.bucket(name);
  const model = new Counts(name, checks);
  const keys = namesOf("counter", COUNTERS * scale);
  const draw = zipfian(random, keys);
  const add = (key: string) => model.increment([key], () => bucket.add(key, 1, options));
  const read = (key: string) => model.read(key, async () => (await bucket.count(key)).value);
  return {
    fill: () => forAll(keys, add),
    operate: () => (happens(random, 0.9) ? add(draw()) : read(draw())),
    sweep: () => ({ [name]: keys.length }),
    audit: () => forAll(keys, read),
  };
}
