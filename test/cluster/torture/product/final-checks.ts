/**
 * The checks at the end of an episode, when no fault and no workload is left.
 *
 * A first reading of all buckets must fit the model, and becomes the reference. It must then hold after an edit of the
 * cluster file, for which all nodes restart, after the restore of a backup, and after the import of that backup's exports.
 * The edit comes first or last. These three touch every bucket, so what one leaves behind is the best test of the next.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pick, type Random, SeededRandom, shuffled } from "../../../../src/util/seeded-random.js";
import { backUp, bringBack, restore } from "./backup-actions.js";
import { type Bucket, isAgreed, kindOf, TABLE, traitsOf, writesLocally } from "./buckets.js";
import { edit, upgrade } from "./cluster-actions.js";
import { checkerOfConverted } from "./conversion.js";
import type { Doors } from "./doors.js";
import { BRIEF, documentOf, entriesOf, type Item, LETTERS, letterOf } from "./entries.js";
import type { Level } from "./levels.js";
import { type Entries, nowMs, showEntry, WHOLE_BUCKET } from "./model.js";
import type { Operator } from "./operator.js";
import { all, find, getItem, readMany, readRow, scanOrQuery, walk } from "./requests.js";
import type { Action } from "./script.js";
import { expectSettings, expectTokens } from "./settings-check.js";
import { type Site, Violation } from "./site.js";

const TAGS = [documentOf(0).tag, documentOf(1).tag];

export async function checkAll(operatorOf: (action: Action, bucket?: string) => Operator): Promise<void> {
  const operator = operatorOf("restore");
  const { site, random } = operator;
  const present = [...site.buckets.values()].filter(({ settings }) => !settings.isDropped);
  const checkConverted = await checkerOfConverted(site);
  const checkBuckets = async (when: string) => {
    site.note(`checks ${when}`);
    for (const bucket of site.buckets.values()) await expectSettings(site, bucket);
    await Promise.all(present.map((bucket) => checkBucket(operator, bucket, when)));
    await checkConverted(when);
  };
  await Promise.all(present.filter(writesLocally).map((bucket) => expectArrival(operator, bucket)));
  await Promise.all(present.filter((bucket) => !isAgreed(bucket)).map((bucket) => readAtAll(operator, bucket)));
  await checkBuckets("at the end");
  await expectTokens(site);
  await noteLogEntries(site, random);
  await upgrade(operatorOf("upgrade"));
  const checkEdit = async () => {
    await edit(operatorOf("edit"));
    await checkBuckets("after a restart");
  };
  const checkWaysBack = async () => {
    const backup = await backUp(operator);
    await restore(operator);
    await checkBuckets("after a restore");
    for (const { name } of present) await bringBack(operatorOf("reimport", name), backup);
    await checkBuckets("after an import");
  };
  for (const check of shuffled(new SeededRandom(`${site.script.seed}/checks`), [checkEdit, checkWaysBack]))
    await check();
}

/** A node answers some bugs with an unknown outcome, which a door cannot tell from that of a fault. But it logs them. */
export function checkLogs({ cluster }: Site): void {
  const [line] =
    /^.*internal error in a request.*(\n.*){0,5}/m.exec(readFileSync(join(cluster.folder, "nodes.log"), "utf8")) ?? [];
  if (line !== undefined) throw new Violation(`internal error: ${line}`);
}

/** Each datacenter must come to have the writes of all others. A local read does not fetch them from there. */
async function expectArrival({ site, random }: Operator, bucket: Bucket): Promise<void> {
  for (const datacenter of site.datacenters) {
    await site.until("arrival", async () => {
      const beganMs = nowMs();
      const found = entriesOf(await readAll(site.doorsOf(pick(random, site.cluster.idsIn(datacenter))), bucket));
      const fault = bucket.model.faultOf(found, { strength: "ALL", beganMs, endedMs: nowMs() }, WHOLE_BUCKET);
      return fault && `in ${bucket.name} in ${datacenter}, ${fault}`;
    });
    site.tally.count("regions: all writes have arrived");
  }
}

/** This read must find the writes at ONE, and its repair keeps them from turning up after the reference was taken. */
function readAtAll({ site, random }: Operator, bucket: Bucket): Promise<Entries> {
  const fetch = () => readAll(site.anyDoors(random), bucket, "ALL");
  return site.insist("values at ALL", () =>
    site.read("values at ALL", bucket, WHOLE_BUCKET, fetch, { strength: "ALL" }),
  );
}

async function checkBucket({ site, workloads, random }: Operator, bucket: Bucket, when: string): Promise<void> {
  const { name, model, settings } = bucket;
  // A write with an unknown outcome may still arrive, so each comparison that fails begins with a new reference.
  const agrees = (what: string, complaintOf: (doors: Doors, reference: Entries) => Promise<string | undefined>) =>
    site.until(`${what} ${when}`, async () => {
      const doors = site.anyDoors(random);
      const beganMs = nowMs();
      const reference = await site.read(`values ${when}`, bucket, WHOLE_BUCKET, () => readAll(doors, bucket));
      model.settle(reference, { beganMs, endedMs: nowMs() });
      const complaint = await complaintOf(doors, reference);
      return complaint && `in ${name}, ${complaint}`;
    });
  const differenceOf = (reference: Entries, found: Entries) => firstDifference(reference, found, model.slackMs);
  await agrees("listing", async (doors, reference) => {
    if (name === TABLE) return differenceOf(reference, entriesOf(await scanOrQuery(doors, name)));
    return faultOfListing(reference, await doors.client("eachKey", (db) => all(db.bucket(name).eachKey())));
  });
  if (name !== TABLE) {
    const limit = 1 + Math.ceil(model.keys().length / 3);
    await agrees("entries", async (doors, reference) =>
      differenceOf(reference, entriesOf(await walk(doors, name, limit))),
    );
  }
  if (settings.hasIndex) {
    await agrees("index", async (doors, reference) => {
      const items = await Promise.all(TAGS.map((tag) => (name === TABLE ? scanOrQuery : find)(doors, name, tag)));
      // The values of Redis' clients have no tag, but the writers beside a rewind put documents under their keys too.
      const documents = entriesOf((await readAll(doors, bucket)).filter(({ value }) => "tag" in Object(value)));
      const tagged = new Map([...reference].filter(([slot]) => !slot.includes(":") || documents.has(slot)));
      return differenceOf(tagged, entriesOf(items.flat()));
    });
  }
  const mirror = workloads.mirrors.get(name);
  if (settings.hasFeed && mirror !== undefined) {
    await agrees("feed", async (doors, reference) => {
      await mirror.catchUp(doors);
      return differenceOf(reference, mirror.entries);
    });
  }
}

/** Reads each key that the model knows, and uses no listing. */
async function readAll(doors: Doors, { name, model, settings }: Bucket, consistency?: Level): Promise<Item[]> {
  const places = model.keys().map((key) => ({ bucket: name, key, consistency }));
  if (name !== TABLE && traitsOf(kindOf(settings)).shape !== "row") return readMany(doors, places);
  return (await Promise.all(places.map((place) => (name === TABLE ? getItem : readRow)(doors, place)))).flat();
}

/** Brief values may expire between two reads, so only the model judges them. */
function firstDifference(reference: Entries, found: Entries, slackMs: number): string | undefined {
  for (const slot of new Set([...reference.keys(), ...found.keys()])) {
    const [expected, entry] = [reference.get(slot), found.get(slot)];
    const isExpiryOff = Math.abs((expected?.expiresAtMs as number) - (entry?.expiresAtMs as number)) > slackMs;
    if (letterOf(slot) === BRIEF || (expected?.value === entry?.value && !isExpiryOff)) continue;
    return `${slot} has ${showEntry(entry, nowMs())}, but a read finds ${showEntry(expected, nowMs())}`;
  }
  return undefined;
}

/** A counter, set or map may be listed while it is empty. */
function faultOfListing(reference: Entries, listed: readonly string[]): string | undefined {
  const keys = new Set([...reference.keys()].map((slot) => slot.split("/")[0] as string));
  const missing = [...keys].find((key) => letterOf(key) !== BRIEF && !listed.includes(key));
  if (missing !== undefined) return `${missing} is not listed`;
  const holdsValues = (key: string) => letterOf(key) === LETTERS.register || letterOf(key) === LETTERS.row;
  const surplus = listed.find((key, at) => listed.indexOf(key) !== at || (holdsValues(key) && !keys.has(key)));
  return surplus && `${surplus} is listed twice, or without a value`;
}

async function noteLogEntries(site: Site, random: Random): Promise<void> {
  const { entries } = await site.insist("log", () =>
    site.anyDoors(random).http<{ entries: { kind: string }[] }>("GET /v1/log", { query: { limit: 1000 } }),
  );
  for (const { kind } of entries) site.tally.succeeded(`log ${kind}`);
}
