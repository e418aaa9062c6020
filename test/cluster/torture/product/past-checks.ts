/** The checks of earlier times: the export of any cut, the periods that the list shows, and the restore to a cut. */
import { MurmurError } from "../../../../src/client/client.js";
import { ARCHIVE_STEP_MS } from "../../../../src/core/config/archive.js";
import { between, pick, shuffled } from "../../../../src/util/seeded-random.js";
import { surplusOf } from "../bank-load.js";
import { restore, wordsOf } from "./backup-actions.js";
import { BANK, type Bucket } from "./buckets.js";
import { entriesOf, itemsOfExport } from "./entries.js";
import { type Entries, type Model, WHOLE_BUCKET } from "./model.js";
import type { Operator } from "./operator.js";
import type { Moment } from "./past.js";
import { type Backup, Violation } from "./site.js";

interface Exported {
  readonly stdout: string;
  readonly stderr: string;
}

/** An export that fits the model. */
export interface Found {
  readonly entries: Entries;
  readonly text: string;
  /** What the command has printed, with the commands that give the bucket its settings. */
  readonly advice: string;
}

const AUDIT_MS_MAX = 90_000;
/** An export folds the archive from the backup on. So the time for all cuts would grow with the square of their number. */
const JUDGED_CUTS = 8;

/** Judges the bank and a drawn bucket at some drawn cuts of the episode, and restores the cluster to a cut. */
export async function checkPast(operator: Operator): Promise<void> {
  const { site, random } = operator;
  const { past, cluster } = site;
  const isRestorable = (moment: Moment) => past.isCalm(moment) && past.isOfThisEra(moment);
  await past.latestMoment((moment) => isRestorable(moment) && past.isAfterLastGap(moment));
  await operator.workloads.end();
  await past.end();

  await checkPeriods(operator);
  for (const moment of shuffled(random, past.moments).slice(0, JUDGED_CUTS)) {
    const bucket = pick(random, [...site.buckets.values()]);
    if (await checkBank(operator, moment)) await judge(operator, bucket, moment, moment.models.get(bucket.name));
  }
  const placed = site.script.regions === undefined ? [] : [...site.buckets.keys()];
  const moment = await drawMoment(operator, past.moments.filter(isRestorable), ["unused", ...placed]);
  if (moment === undefined) return site.tally.count("past: restores left out for a gap");
  operator.say(`the cluster goes back to ${moment.asOf}`);
  await restore(operator, moment);
  if (past.hasWholeBank)
    await past.bank.audit(
      cluster.ids.map((id) => cluster.member(id).url),
      AUDIT_MS_MAX,
    );
  site.tally.count(`past: restores to a cut, backed up by ${site.script.backedUpBy}`);
}

/** One time of each period that the list shows must be exported, for each bucket. Its ends are the most likely to fail. */
async function checkPeriods(operator: Operator): Promise<void> {
  const { site, random } = operator;
  for (const { from, to } of await site.insist("list", () => site.past.list())) {
    const [first, last] = [Date.parse(from) / ARCHIVE_STEP_MS, Date.parse(to) / ARCHIVE_STEP_MS];
    const cut = site.past.cutAt(ARCHIVE_STEP_MS * pick(random, [first, last, between(random, first, last)]));
    for (const name of site.buckets.keys()) await exportPromised(operator, "list", name, cut);
    site.tally.count("past: listed periods tried");
  }
}

/** Draws a moment that the archive reaches for the bank, and for other buckets, which may have other replicas. */
export async function drawMoment(
  operator: Operator,
  moments: readonly Moment[],
  names: readonly string[] = [operator.bucket.name],
): Promise<Moment | undefined> {
  for (const moment of shuffled(operator.random, moments)) {
    let isReached = await checkBank(operator, moment);
    for (const name of names) isReached &&= (await exportAt(operator, name, moment)) !== undefined;
    if (isReached) return moment;
  }
  return undefined;
}

/** Returns false if the archive does not reach the moment. */
async function checkBank(operator: Operator, moment: Moment): Promise<boolean> {
  const exported = await exportAt(operator, BANK, moment);
  if (exported === undefined) return false;
  const isWarned = exported.stderr.includes("half a transaction") || !moment.hasWholeBank;
  const surplus = surplusOf(itemsOfExport(exported.stdout).map(({ value }) => value as { balance: number }));
  if (surplus !== 0 && !isWarned)
    throw new Violation(`bank: at ${moment.asOf} its sum is off by ${surplus}, without a warning`);
  operator.site.tally.count(
    `past: sums ${surplus === 0 ? "right" : "wrong"} ${isWarned ? "with" : "without"} a warning`,
  );
  return true;
}

/** Exports a past bucket, which must fit the model of that time. Returns undefined if a gap explains a refusal. */
export async function judge(
  operator: Operator,
  bucket: Bucket,
  from: Backup,
  model: Model = bucket.model,
): Promise<Found | undefined> {
  const exported = await exportAt(operator, bucket.name, from);
  return exported && judged(operator, bucket.name, from, model, exported);
}

/** The same for the time of an undo that was printed. */
export async function judgeUndo(operator: Operator, from: Backup, model: Model): Promise<Found> {
  const { name } = operator.bucket;
  return judged(operator, name, from, model, await exportPromised(operator, "undo", name, from));
}

function judged({ site }: Operator, name: string, from: Backup, model: Model, { stdout, stderr }: Exported): Found {
  const entries = entriesOf(itemsOfExport(stdout));
  const fault = model.faultOf(entries, from.period, WHOLE_BUCKET);
  if (fault !== undefined) throw new Violation(`past: in ${name} at ${from.asOf ?? "the backup"}, ${fault}`);
  site.tally.count("past: exports judged");
  return { entries, text: stdout, advice: stderr };
}

/** Returns undefined if the time is refused, and a step explains that. */
function exportAt(operator: Operator, name: string, from: Backup): Promise<Exported | undefined> {
  const { site } = operator;
  // The files of the last cut may still be on their way, so a refusal without a cause is a violation only if it lasts.
  return site.insist("past export", () =>
    exportOnce(operator, name, from).catch((error) => {
      const isGap = error instanceof MurmurError && /does not (reach|cover)/.test(error.message);
      const cause = isGap ? site.past.causeOfGap(from) : undefined;
      if (cause === undefined) throw error;
      site.tally.count(`past: times refused beside ${cause === "upgrade" ? "the archive's start" : cause}`);
      return undefined;
    }),
  );
}

/** A time that a command has promised gets no second attempt. */
function exportPromised(operator: Operator, check: string, name: string, from: Backup): Promise<Exported> {
  return exportOnce(operator, name, from).catch((error) => {
    if (!(error instanceof MurmurError)) throw error;
    throw new Violation(`${check}: it has promised ${from.asOf}, which is refused for ${name}: ${error.message}`);
  });
}

/** A bucket that did not exist is empty. */
async function exportOnce(operator: Operator, name: string, from: Backup): Promise<Exported> {
  try {
    const ran = await operator.site.anyDoors(operator.random).command("export", [name, ...wordsOf(from)]);
    for (const line of ran.stderr.match(/^warning.*/gm) ?? []) operator.say(`${name} at ${from.asOf}: ${line}`);
    return ran;
  } catch (error) {
    if (error instanceof MurmurError && error.message.includes("the backup has no bucket"))
      return { stdout: "", stderr: "" };
    throw error;
  }
}
