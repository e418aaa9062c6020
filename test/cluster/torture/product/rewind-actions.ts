/** The rewind of a bucket, as a whole or with `--until`, and the undo that it prints. */

import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { MurmurError } from "../../../../src/client/client.js";
import { happens, pick } from "../../../../src/util/seeded-random.js";
import { backUp, exportOf, follow, wordsOf } from "./backup-actions.js";
import { drop } from "./bucket-actions.js";
import { type BucketKind, isAgreed, kindOf, type Settings, traitsOf } from "./buckets.js";
import type { Doors } from "./doors.js";
import { earlierSiblingsOf, entriesOf, type Item, itemsOfExport, LETTERS, letterOf, slotOf } from "./entries.js";
import { BATCH_OF_WRITES } from "./gate.js";
import { type Mistake, outcomeOf, recordsOf, reversed } from "./mistake.js";
import { type Effect, effectsOf, type Model, nowMs, WHOLE_BUCKET } from "./model.js";
import type { Operator } from "./operator.js";
import { drawMoment, type Found, judge, judgeUndo } from "./past-checks.js";
import { optionsOf } from "./requests.js";
import { type Backup, Violation } from "./site.js";

/** What a rewind has said, in all its attempts. */
interface Said {
  /** The words of the undo, after `bucket rewind`. */
  undo: string[] | undefined;
  left: { readonly key: string; readonly sort?: string }[];
  attempts: number;
}

/** The workloads get this long to change what a new backup has, and the last node to write the file of a cut. */
const DAMAGE_MS = 1000;
/** A node counts a ttl from the arrival of a write that is over a second late, so a longer hold would move expiries. */
const HELD_MS_MAX = 400;
const SHARES = { dropped: 0.4, until: 0.5, undoWithUndo: 0.5, raced: 0.4 };
/** In these kinds a write must stay although it comes between the read and the correction of its record. */
const SPARING_KINDS: readonly BucketKind[] = ["register", "row", "agreed", "agreed row"];

/** Puts the bucket back to the last backup or to a drawn cut, in place or after a drop. */
export async function rewind(operator: Operator): Promise<void> {
  const { site, bucket, random } = operator;
  const { past } = site;
  const { name } = bucket;
  let moment = await drawMoment(operator, past.moments);
  if (moment === undefined && past.isRecording) moment = await drawMoment(operator, [await past.nextMoment()]);
  const from = moment ?? site.backup ?? (await backUp(operator));
  await sleep(DAMAGE_MS);
  const found = await judge(operator, bucket, from, moment?.models.get(name));
  if (found === undefined) return;

  const { type, writes } = traitsOf(kindOf(bucket.settings)).settings;
  const isSameKind = found.advice.includes(`--type ${type}`) && found.advice.includes("--writes") === Boolean(writes);
  const then = moment === undefined || past.isCalm(moment) ? from.settings.get(name) : undefined;
  const canBeCreated = then?.created !== undefined && !then.declared && !bucket.settings.declared;
  const isDropped = canBeCreated && (!isSameKind || happens(random, SHARES.dropped));
  if (found.advice === "" || !(isSameKind || isDropped))
    return site.tally.count("past: rewinds left out for another type");

  const settings = isDropped ? then : bucket.settings;
  const words = [
    name,
    ...wordsOf(from),
    ...optionsOf({
      archive: from.folders.length > 0 ? undefined : past.archiveFolder,
      consistency: levelOf(operator, settings),
    }),
    ...(moment ? [] : ["--no-undo"]),
  ];
  const isLimited = moment !== undefined && !isDropped && happens(random, SHARES.until);
  const work = async () => {
    if (isDropped) await drop(operator);
    if (isLimited) await rewindUntil(operator, words, found);
    else await rewindWhole(operator, words, found, settings);
    const how = isLimited ? "with --until" : isDropped ? "after a drop" : "in place";
    site.tally.count(`past: rewinds to a ${moment ? "cut" : "backup"} ${how}`);
  };
  await operator.workloads.without([name], () => past.during(isDropped ? "recreate" : "rewind", work));
}

/** The workloads also write at ONE, and the manual asks for ALL then. */
function levelOf({ bucket }: Operator, settings = bucket.settings): string | undefined {
  return isAgreed({ ...bucket, settings }) ? undefined : "ALL";
}

/** Runs a rewind that must give the bucket what was found, and then its undo. */
async function rewindWhole(operator: Operator, words: string[], found: Found, settings: Settings): Promise<void> {
  const { site, bucket } = operator;
  const isCreating = bucket.settings.isDropped;
  const before = bucket.model.copy();
  let said: Said | undefined;
  const send = async () => {
    said = await orderRewind(operator, words);
    // After an interruption between the creation and the further settings, the command names those that are left.
    if (isCreating && said.attempts > 1) await follow(operator, found.advice);
  };
  await operator.change(settings, () =>
    replace(bucket.model, [{ scope: WHOLE_BUCKET }], itemsOfExport(found.text), send),
  );
  await exportOf(operator, bucket);
  if (said?.undo === undefined) return;

  const undone = await judgeUndo(operator, cutOf(operator, said.undo), before);
  await rewindWhole(operator, wordsOfUndo(operator, said.undo), undone, settings);
  site.tally.count("past: undos run");
}

/** Takes all writes from the time of `found` to the next cut for a mistake. Writes after that cut must stay. */
async function rewindUntil(operator: Operator, words: string[], found: Found): Promise<void> {
  const { site, bucket, workloads, random } = operator;
  // This record is part of the mistake, and is written again afterwards.
  await workloads.keepKeyIn(bucket, random);
  // Nobody writes this one before the rewind, which so has something to correct.
  await workloads.keepKeyIn(bucket, random, "wronglykept");
  const end = await site.past.nextMoment();
  await sleep(DAMAGE_MS);
  const damaged = (await judge(operator, bucket, end, end.models.get(bucket.name))) as Found;
  await workloads.keepKeyIn(bucket, random);

  const mistake = { wanted: recordsOf(found.text), damaged: recordsOf(damaged.text) };
  const first = await rewindLimited(operator, [...words, "--until", end.asOf], mistake);
  if (first.undo === undefined) return;
  await judgeUndo(operator, cutOf(operator, first.undo), first.before);
  const second = await rewindLimited(operator, wordsOfUndo(operator, first.undo), reversed(mistake, first.corrected));
  site.tally.count("past: undos of --until run");
  if (second.undo !== undefined) await rewindLimited(operator, [...second.undo, "--no-undo"], mistake);
}

/** Runs a rewind that must correct the records of a mistake, and list those that have changed since. */
async function rewindLimited(operator: Operator, words: string[], mistake: Mistake) {
  const { site, bucket, workloads, random } = operator;
  await workloads.tryWrite(bucket, pick(random, site.cluster.ids), "QUORUM", random);
  const { file } = await exportOf(operator, bucket, { consistency: levelOf(operator) });
  const { corrected, left } = outcomeOf(mistake, recordsOf(readFileSync(file, "utf8")));
  const before = bucket.model.copy();

  let said: Said | undefined;
  const raced: Item[] = [];
  const deletes = corrected.map((scope) => ({ scope }));
  const items = corrected.flatMap((record) => mistake.wanted.get(record) ?? []);
  await replace(bucket.model, deletes, items, async () => {
    // In the other kinds, `writeBeside` writes none of the records that are corrected.
    const stopped = SPARING_KINDS.includes(kindOf(bucket.settings)) ? [] : ["--writers-stopped"];
    said = await orderRewind(operator, [...words, ...stopped], async () => {
      raced.push(...(await writeBeside(operator, mistake, corrected)));
    });
  });
  // From here on, the writers' values must have replaced the corrections.
  await bucket.model.write(effectsOf(entriesOf(raced), nowMs()), async () => {});
  await exportOf(operator, bucket);

  // The hold is short, so one of those writes may have come after the command's last read, and be unlisted.
  const unlisted = left.find((record) => !said?.left.some(({ key, sort }) => slotOf(key, sort) === record));
  if (unlisted !== undefined) throw new Violation(`until: in ${bucket.name}, ${unlisted} is not listed as left`);
  site.tally.count("past: records that --until has corrected", corrected.length);
  site.tally.count("past: records that --until has left", left.length);
  return { undo: said?.undo, corrected, before };
}

/** Writes a new key, and some of the records that are being corrected if that is promised to be safe. Returns those. */
async function writeBeside(operator: Operator, { wanted, damaged }: Mistake, corrected: string[]): Promise<Item[]> {
  const { site, bucket, workloads, random } = operator;
  const isSafe = SPARING_KINDS.includes(kindOf(bucket.settings));
  const drawn = (isSafe ? corrected : [])
    .flatMap((record) => wanted.get(record) ?? damaged.get(record) ?? [])
    .filter(({ key }) => letterOf(key) === LETTERS.register || letterOf(key) === LETTERS.row)
    .filter(() => happens(random, SHARES.raced));

  const written = await Promise.all(drawn.map((item) => workloads.overwrite(bucket, item, random)));
  await workloads.keepKeyIn(bucket, random, `${site.nextId()}kept`);
  site.tally.count("past: rewinds with --until beside writers");
  site.tally.count("past: records written just before their correction", written.length);
  return written;
}

/** Holds the first corrections of a command while `meanwhile` writes. By chance, writers would seldom meet them. */
async function withHeldCorrections<Result>(
  { site, random }: Operator,
  run: (doors: Doors) => Promise<Result>,
  meanwhile: () => Promise<void>,
): Promise<Result> {
  const id = pick(random, site.cluster.ids);
  const gate = await site.gateBefore(id, "body", BATCH_OF_WRITES);
  const running = run(site.doors(`held rewind at ${id}`, id, { url: gate.url }));
  const isCaught = await Promise.race([gate.caught.then(() => true), running.then(() => false)]);
  const writing = isCaught ? meanwhile() : undefined;
  await Promise.race([writing, sleep(HELD_MS_MAX)]);
  await Promise.all([writing, gate.release()]);
  return running;
}

/** Notes that `send` deletes these scopes, and writes these items. */
async function replace(model: Model, deletes: Effect[], items: Item[], send: () => Promise<void>): Promise<void> {
  const entries = entriesOf(items);
  await model.write([...deletes, ...earlierSiblingsOf(items), ...effectsOf(entries, nowMs())], send);
  // From here on, the past values must have replaced the deletes too.
  await model.write(effectsOf(entries, nowMs()), async () => {});
}

/** After a failure it goes on with the command that the rewind has printed for that. */
async function orderRewind(
  operator: Operator,
  firstWords: readonly string[],
  meanwhile?: () => Promise<void>,
): Promise<Said> {
  const { site, random } = operator;
  const said: Said = { undo: undefined, left: [], attempts: 0 };
  let words = firstWords;
  const read = (text: string) => {
    said.undo ??= printedWords("to undo the rewind", text);
    words = printedWords("after an interruption", text) ?? words;
  };

  await site.insist("rewind", async () => {
    said.attempts++;
    try {
      const run = (doors: Doors) => doors.command("bucket rewind", [...words, "--yes"]);
      const send = () =>
        meanwhile && said.attempts === 1 ? withHeldCorrections(operator, run, meanwhile) : run(site.anyDoors(random));
      const { stdout, stderr } = await operator.acting(send);
      operator.say(stderr.trim());
      read(stderr);
      said.left = JSON.parse(stdout).left ?? [];
    } catch (error) {
      if (error instanceof MurmurError) read(error.detail);
      throw error;
    }
  });
  return said;
}

/** No word of an episode has a space. The node is left out, because it may be down by now. */
function printedWords(label: string, text: string): string[] | undefined {
  const [, words] = new RegExp(`^${label}: murmur bucket rewind (.*)$`, "m").exec(text) ?? [];
  return words?.replace(/ --node \S+|'/g, "").split(" ");
}

/** An undo prints an undo of its own, so this draw ends the series. */
function wordsOfUndo({ random }: Operator, undo: readonly string[]): string[] {
  return happens(random, SHARES.undoWithUndo) ? [...undo] : [...undo, "--no-undo"];
}

function cutOf({ site }: Operator, words: readonly string[]): Backup {
  if (!words.includes("--as-of")) throw new Violation(`undo: it does not use the archive: ${words.join(" ")}`);
  return site.past.cutAt(Date.parse(words[words.indexOf("--as-of") + 1] as string));
}
