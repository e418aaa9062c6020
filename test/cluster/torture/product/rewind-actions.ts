/** The ways back to an earlier time: the rewind of a bucket, and with an archive the export and the restore of any cut. */
import { setTimeout as sleep } from "node:timers/promises";
import { MurmurError } from "../../../../src/client/client.js";
import { happens, pick, shuffled } from "../../../../src/util/seeded-random.js";
import { surplusOf } from "../bank-load.js";
import { backUp, exportOf, follow, restore } from "./backup-actions.js";
import { drop } from "./bucket-actions.js";
import { BANK, type Bucket, kindOf, traitsOf } from "./buckets.js";
import { entriesOf, itemsOfExport } from "./entries.js";
import { type Entries, effectsOf, type Model, nowMs, WHOLE_BUCKET } from "./model.js";
import type { Operator } from "./operator.js";
import type { Moment } from "./past.js";
import { optionsOf } from "./requests.js";
import { type Backup, Violation } from "./site.js";
import { isAgreed } from "./workloads.js";

/** The workloads get this long to change what a new backup has. */
const DAMAGE_MS = 1000;
const POLL_MS = 1000;
const AUDIT_MS_MAX = 90_000;

/** Puts the bucket back to the last backup or to a drawn cut, in place or after a drop. */
export async function rewind(operator: Operator): Promise<void> {
  const { site, bucket, random } = operator;
  const { name, model } = bucket;
  let moment = await drawMoment(operator, site.past.moments);
  if (moment === undefined && site.past.isRecording)
    moment = await drawMoment(operator, [await latestMoment(operator, () => true)]);
  const from = moment ?? site.backup ?? (await backUp(operator));
  await sleep(DAMAGE_MS);
  const found = await judge(operator, bucket, from, moment?.models.get(name));
  if (found === undefined) return;

  const { type, writes } = traitsOf(kindOf(bucket.settings)).settings;
  const isSameKind = found.advice.includes(`--type ${type}`) && found.advice.includes("--writes") === Boolean(writes);
  const then = moment === undefined || site.past.isCalm(moment) ? from.settings.get(name) : undefined;
  const canBeCreated = then?.created !== undefined && !then.declared && !bucket.settings.declared;
  const isDropped = canBeCreated && (!isSameKind || happens(random, 0.4));
  if (found.advice === "" || !(isSameKind || isDropped))
    return site.tally.count("past: rewinds left out for another type");

  const settings = isDropped ? then : bucket.settings;
  // The workloads also write at ONE, and the manual asks for ALL then.
  const consistency = isAgreed({ ...bucket, settings }) ? undefined : "ALL";
  const words = [name, ...wordsOf(from), ...optionsOf({ consistency }), "--yes", ...(moment ? [] : ["--no-undo"])];
  const work = async () => {
    if (isDropped) await drop(operator);
    const before = model.copy();
    let undo: string | undefined;
    let attempts = 0;
    const attempt = async () => {
      attempts++;
      const { stdout, stderr } = await operator.acting(() => site.anyDoors(random).command("bucket rewind", words));
      operator.say(stderr.trim());
      undo = /--as-of (\S+)/.exec(JSON.parse(stdout).undo)?.[1];
      // After an interruption between the creation and the further settings, the command names those that are left.
      if (isDropped && attempts > 1) await follow(operator, found.advice);
    };
    const effects = () => effectsOf(found.entries, nowMs());
    await operator.change(settings, () =>
      model.write([{ scope: WHOLE_BUCKET }, ...effects()], () => site.insist("rewind", attempt)),
    );
    // From here on, the past values must have replaced the delete too.
    await model.write(effects(), async () => {});
    await exportOf(operator, bucket);
    site.tally.count(`past: rewinds to a ${moment ? "cut" : "backup"} ${isDropped ? "after a drop" : "in place"}`);

    if (undo === undefined || attempts > 1) return;
    await judge(operator, bucket, { ...from, asOf: undo, period: site.past.periodAround(Date.parse(undo)) }, before);
    site.tally.count("past: times that undo a rewind");
  };
  await operator.workloads.without([name], () => site.past.during(isDropped ? "recreate" : "rewind", work));
}

/** Judges the bank and a drawn bucket at each cut of the episode, and restores the cluster to one of them. */
export async function checkPast(operator: Operator): Promise<void> {
  const { site, random } = operator;
  const { past, cluster } = site;
  const isRestorable = (moment: Moment) => past.isCalm(moment) && past.isOfThisEra(moment);
  await latestMoment(operator, isRestorable);
  await operator.workloads.end();
  await past.end();

  for (const moment of past.moments) {
    const bucket = pick(random, [...site.buckets.values()]);
    if (await checkBank(operator, moment)) await judge(operator, bucket, moment, moment.models.get(bucket.name));
  }
  const moment = await drawMoment(operator, past.moments.filter(isRestorable), "unused");
  if (moment === undefined) return site.tally.count("past: restores left out for a gap");
  operator.say(`the cluster goes back to ${moment.asOf}`);
  await restore(operator, moment);
  if (past.hasWholeBank)
    await past.bank.audit(
      cluster.ids.map((id) => cluster.member(id).url),
      AUDIT_MS_MAX,
    );
  site.tally.count("past: restores to a cut");
}

/** Waits until `backup --list` shows a wanted moment. */
function latestMoment({ site, random }: Operator, isWanted: (moment: Moment) => boolean): Promise<Moment> {
  const doors = site.anyDoors(random);
  return site.insist("archive", async () => {
    await sleep(POLL_MS);
    const periods: { from: string; to: string }[] = JSON.parse(
      (await doors.command("backup", [site.past.folder, "--list"])).stdout,
    ).periods;
    const isListed = ({ asOf }: Moment) => periods.some(({ from, to }) => from <= asOf && asOf <= to);
    const moment = site.past.moments.filter(isListed).findLast(isWanted);
    if (moment !== undefined) return moment;
    throw new MurmurError({ code: "amiss", detail: `it reaches only ${JSON.stringify(periods)}` });
  });
}

/** Draws a moment that the archive reaches for the bank, and for another bucket, which may have fewer replicas. */
async function drawMoment(
  operator: Operator,
  moments: readonly Moment[],
  name = operator.bucket.name,
): Promise<Moment | undefined> {
  for (const moment of shuffled(operator.random, moments)) {
    if ((await checkBank(operator, moment)) && (await exportAt(operator, name, moment))) return moment;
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

async function judge(
  operator: Operator,
  bucket: Bucket,
  from: Backup,
  model: Model = bucket.model,
): Promise<{ entries: Entries; advice: string } | undefined> {
  const exported = await exportAt(operator, bucket.name, from);
  if (exported === undefined) return undefined;
  const entries = entriesOf(itemsOfExport(exported.stdout));
  const fault = model.faultOf(entries, from.period, WHOLE_BUCKET);
  if (fault !== undefined) throw new Violation(`past: in ${bucket.name} at ${from.asOf ?? "the backup"}, ${fault}`);
  operator.site.tally.count("past: exports judged");
  return { entries, advice: exported.stderr };
}

/** A bucket that did not exist is empty. Returns undefined if the time is refused, and a step explains that. */
function exportAt(operator: Operator, name: string, from: Backup) {
  const { site, random } = operator;
  // The files of the last cut may still be on their way, so a refusal without a cause is a violation only if it lasts.
  return site.insist("past export", async () => {
    try {
      const ran = await site.anyDoors(random).command("export", [name, ...wordsOf(from)]);
      for (const line of ran.stderr.match(/^warning.*/gm) ?? []) operator.say(`${name} at ${from.asOf}: ${line}`);
      return ran;
    } catch (error) {
      if (!(error instanceof MurmurError)) throw error;
      if (error.message.includes("the backup has no bucket")) return { stdout: "", stderr: "" };
      const cause = /does not (reach|cover)/.test(error.message) ? site.past.causeOfGap(from) : undefined;
      if (cause === undefined) throw error;
      site.tally.count(`past: times refused beside ${cause === "upgrade" ? "the archive's start" : cause}`);
      return undefined;
    }
  });
}

function wordsOf({ folder, asOf }: Backup): string[] {
  return optionsOf({ "from-backup": folder, "as-of": asOf });
}
