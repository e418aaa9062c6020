/**
 * The conversion of a bucket to agreed writes, while programs write it. The rules of Redis name the other buckets of an
 * episode, which bars their conversion. So this step has a bucket and writers of its own, and each key is written once.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import type { BucketsReport } from "../../../../src/api/reports/bucket-reports.js";
import { MurmurError } from "../../../../src/client/errors.js";
import { pick } from "../../../../src/util/seeded-random.js";
import type { Doors } from "./doors.js";
import type { Operator, Order } from "./operator.js";
import { all } from "./requests.js";
import { type Site, Violation } from "./site.js";

const NAME = "converted";
const WRITE_GAP_MS = 10;
/** These steps may take the only copy of a write at ONE, or in a small datacenter. */
const LOSING: readonly string[] = ["wipe", "old copy", "bit rot", "power loss", "remove node"];

const CONVERSIONS: readonly Order[] = [
  (doors) => doors.client("alterBucket", (db) => db.alterBucket(NAME, { writes: "agreed" })),
  (doors) => doors.http("PUT /v1/settings/{bucket}", { path: [NAME], query: { writes: "agreed" } }),
  (doors) => doors.command("bucket set", [NAME, "--writes", "agreed", "--yes"]),
];

export async function convert(operator: Operator): Promise<void> {
  const { site, random } = operator;
  const create: Order = (doors) => doors.client("createBucket", (db) => db.createBucket(NAME, { ttl: "30h" }));
  await operator.order([create]);

  const writer = new Writer(operator);
  const writing = writer.run();
  await operator.order(CONVERSIONS).finally(() => writer.stop());
  await writing;

  await operator.order([create]);
  const keys = await site.insist("conversion", () => keysAt(site.anyDoors(random)));
  const wrong = [...writer.expected].find(([key, isThere]) => keys.includes(key) !== isThere);
  if (wrong !== undefined) throw new Violation(`conversion: ${wrong[0]} ${wrong[1] ? "is lost" : "has come back"}`);
  await expectTaken(site, keys);
}

/** Returns a check that the bucket still has its present keys, and takes conditions. A restore may have removed it. */
export async function checkerOfConverted(site: Site): Promise<(when: string) => Promise<void>> {
  const doors = () => site.doorsOf(site.cluster.ids[0] as string);
  const { buckets } = await site.insist("conversion", () => doors().http<BucketsReport>("GET /v1/buckets"));
  if (!buckets.some(({ bucket, settings }) => bucket === NAME && settings.writes !== undefined)) return async () => {};

  const keys = await site.insist("conversion", () => keysAt(doors()));
  return async (when) => {
    const found = await site.insist("conversion", () => keysAt(doors()));
    if (!isDeepStrictEqual(found, keys)) throw new Violation(`conversion: ${NAME} has other keys ${when}`);
    await expectTaken(site, keys);
  };
}

async function keysAt(doors: Doors): Promise<string[]> {
  const keys = await doors.client("eachKey", (db) => all(db.bucket(NAME).eachKey()));
  return keys.map(String).sort();
}

async function expectTaken(site: Site, [key]: readonly string[]): Promise<void> {
  if (key === undefined) return;
  const create = () =>
    site.doorsOf(site.cluster.ids[0] as string).client("create", (db) => db.bucket(NAME).create(key, 0));
  if (await site.insist("conversion", create))
    throw new Violation(`conversion: create has replaced the old key ${key}`);
}

/** Puts new keys, and deletes every third again. */
class Writer {
  /** Whether each key must be there. A key whose last write has an unknown outcome is left out. */
  readonly expected = new Map<string, boolean>();
  private isStopped = false;

  constructor(private readonly operator: Operator) {}

  stop(): void {
    this.isStopped = true;
  }

  async run(): Promise<void> {
    const { site } = this.operator;
    const random = this.operator.random.fork("writer");
    const weak = site.script.regions === undefined ? ["ONE"] : ["ONE", "LOCAL_QUORUM"];
    const levels = site.script.steps.some(({ kind }) => LOSING.includes(kind)) ? ["QUORUM"] : [...weak, "QUORUM"];
    for (let count = 0; !this.isStopped && !site.hasFailed; count++) {
      const key = `k${count}`;
      const options = { consistency: pick(random, levels), timeoutMs: 5000 };
      const doors = site.anyDoors(random);
      const isPut = await this.note(
        key,
        true,
        doors.client("put", (db) => db.bucket(NAME).put(key, count, options)),
      );
      // At QUORUM the delete meets the value, so it is stamped above it whatever the clocks say.
      const remove = () => doors.client("delete", (db) => db.bucket(NAME).delete(key, options));
      if (isPut && count % 3 === 0 && options.consistency === "QUORUM") await this.note(key, false, remove());
      await sleep(WRITE_GAP_MS);
    }
  }

  private async note(key: string, isThere: boolean, write: Promise<unknown>): Promise<boolean> {
    try {
      await write;
      this.expected.set(key, isThere);
      return true;
    } catch (error) {
      if (!(error instanceof MurmurError)) throw error;
      if (error.mayHaveApplied) this.expected.delete(key);
      else this.expected.set(key, !isThere);
      return false;
    }
  }
}
