/** Backups, and the two ways back of docs/backup.md: the restore of the cluster, and the import of one bucket's export. */
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { happens } from "../../../../src/util/seeded-random.js";
import { afterDrop, orderDrop } from "./bucket-actions.js";
import { type Bucket, kindOf, msOf, type Settings, TABLE, ttlOf } from "./buckets.js";
import { restart } from "./cluster-actions.js";
import type { Drawn } from "./coverage.js";
import { earlierSiblingsOf, entriesOf, itemsOfExport } from "./entries.js";
import { type Entries, effectsOf, nowMs, type Period, WHOLE_BUCKET } from "./model.js";
import type { Operator } from "./operator.js";
import { optionsOf } from "./requests.js";
import { expectSettings, expectTokens } from "./settings-check.js";
import { type Backup, Violation } from "./site.js";
import * as table from "./table-actions.js";

interface Export {
  readonly file: string;
  readonly entries: Entries;
  /** What the command has printed, with the commands that give the bucket its settings. */
  readonly advice: string;
}

interface ExportOptions {
  readonly from?: Backup | undefined;
  readonly period?: Period;
  readonly consistency?: string | undefined;
}

/**
 * Backs up all nodes, or waits for the next cut if that is left to them. Checks the export of each bucket against the
 * model of that time.
 */
export async function backUp(operator: Operator): Promise<Backup> {
  const { site } = operator;
  const { past } = site;
  const backup = await (past.isLeftToNodes ? operator.acting(() => past.nextMoment()) : orderBackup(operator));
  site.backup = backup;
  for (const bucket of site.buckets.values())
    if (!bucket.settings.isDropped) await exportOf(operator, bucket, { from: backup, period: backup.period });
  return backup;
}

/** Each of several datacenters backs up its own nodes into a folder of its own, at the same time as the others. */
async function orderBackup(operator: Operator): Promise<Backup> {
  const { site } = operator;
  const { cluster, datacenters } = site;
  const folder = join(cluster.folder, "backups");
  const wordsIn = (datacenter: string) => [`${folder}-${datacenter}`, ...cluster.idsIn(datacenter), "--together"];
  const commands = datacenters.length === 0 ? [[folder]] : datacenters.map(wordsIn);
  const period = (await operator.order([
    async (doors) => {
      const beganMs = nowMs();
      const running = commands.map((words) => doors.command("backup", words));
      // The next attempt must not meet a command of this one.
      await Promise.allSettled(running);
      await Promise.all(running);
      return { beganMs, endedMs: nowMs() };
    },
  ])) as Period;
  if (commands.length > 1) site.tally.count("regions: backups into several folders");
  return { folders: commands.map(([each]) => each as string), period, ...site.known() };
}

/** Sets the cluster back to the last backup or to a cut, with the cluster file of that time. */
export async function restore(operator: Operator, cut?: Backup): Promise<void> {
  const { site, random } = operator;
  const { folders, asOf, period, settings, tokens } = cut ?? site.backup ?? (await backUp(operator));
  const buckets = [...site.buckets.values()];
  await site.past.end();
  site.past.bank.setBack(new Map());
  await operator.workloads.without([...site.buckets.keys()], async () => {
    const whileStopped = async () => {
      for (const bucket of buckets) {
        bucket.settings = settings.get(bucket.name) as Settings;
        bucket.model.rewind(period);
        bucket.model.beginTtl(msOf(ttlOf(bucket.settings)))();
      }
      for (const [name, { isRevoked }] of site.tokens)
        if (!isRevoked && !tokens.includes(name)) site.tokens.delete(name);
      site.writeFile();
      const words = [...folders, "--replace", ...wordsOfCut(asOf)];
      const { stdout } = await site.anyDoors(random).command("restore", words);
      site.past.hasWholeBank &&= JSON.parse(stdout).wholeTransactions;
    };
    await operator.acting(() => restart(site, site.cluster.ids, whileStopped));
    for (const bucket of buckets) await expectSettings(site, bucket);
  });
  await expectTokens(site);
}

/** Exports the bucket, from the cluster or from a new backup, drops it, and brings it back. */
export function reimport(operator: Operator): Promise<void> {
  const { bucket, random } = operator;
  return operator.workloads.without([bucket.name], async () => {
    await bringBack(operator, happens(random, 0.5) ? await backUp(operator) : undefined);
  });
}

/** Nobody may write the bucket meanwhile. It must come back with the same settings, values and expiry. */
export async function bringBack(operator: Operator, backup: Backup | undefined): Promise<void> {
  const { site, bucket, random } = operator;
  const { name, model, settings } = bucket;
  const { file, entries, advice } = await exportOf(operator, bucket, { from: backup });
  const isTable = name === TABLE;
  const created = settings.declared
    ? undefined
    : (settings.created ?? { kind: kindOf(settings), hasFeed: false, hasIndex: false });
  const restored = isTable ? settings : { ...settings, created };
  // An import that has failed may have added to counters, so the next attempt begins with the drop again.
  await site.insist("import", async () => {
    await (isTable ? table.drop(operator) : operator.change(afterDrop(settings), () => orderDrop(operator)));
    await operator.change(restored, () => follow(operator, advice));
    rmSync(`${file}.murmur-import`, { force: true });
    const words = [file, isTable ? "--table" : "--bucket", name];
    const send = () => operator.acting(() => site.anyDoors(random).command("import", words));
    const siblings = earlierSiblingsOf(itemsOfExport(readFileSync(file, "utf8")));
    if (entries.size > 0) await model.write([...siblings, ...effectsOf(entries, nowMs())], send);
    // From here on, each key must have its last sibling.
    if (siblings.length > 0) await model.write(effectsOf(entries, nowMs()), async () => {});
  });
}

/** Exports from the cluster, or from a backup or cut. The result must fit the model of `period`, or the present one. */
export async function exportOf(
  operator: Operator,
  { name, model }: Bucket,
  { from, period, consistency }: ExportOptions = {},
): Promise<Export> {
  const { site, random } = operator;
  const file = join(site.cluster.folder, `export-${site.nextId()}-${name}.ndjson`);
  const words = [name, "--output", file, ...(from ? wordsOf(from) : []), ...optionsOf({ consistency })];
  const beganMs = nowMs();
  const { stderr: advice } = await site.insist("export", () => site.anyDoors(random).command("export", words));
  const entries = entriesOf(itemsOfExport(readFileSync(file, "utf8")));
  const fault = model.faultOf(entries, period ?? { beganMs, endedMs: nowMs() }, WHOLE_BUCKET);
  if (fault !== undefined) throw new Violation(`${from === undefined ? "export" : "backup"}: in ${name}, ${fault}`);
  return { file, entries, advice };
}

/** Runs the commands that an export has printed, at any node. */
export async function follow(operator: Operator, advice: string): Promise<void> {
  operator.say(advice.trim());
  for (const [, command, words] of advice.matchAll(/^murmur (\w+ \w+) (.*?)(?: --(?:node|config) \S+)?$/gm)) {
    // A field on an array is quoted for the shell. No word of an episode has a space.
    const unquoted = (words as string).replaceAll("'", "").split(" ");
    await operator.order([(doors) => doors.command(command as Drawn<"command">, unquoted)]);
  }
  for (const [, command, json] of advice.matchAll(/^aws dynamodb (\S+) .* '(.*)'$/gm)) {
    const input = JSON.parse(json as string);
    if (command === "create-table") await table.orderCreation(operator, input);
    else await operator.order([(doors) => doors.dynamodb("UpdateTimeToLive", input)], { endsWith: /already/ });
  }
}

/** The options of `export` and `bucket rewind` that choose a backup or a cut. */
export function wordsOf({ folders, asOf }: Backup): string[] {
  return [...folders.flatMap((folder) => ["--from-backup", folder]), ...wordsOfCut(asOf)];
}

/** A cut beside a wrong clock is rejected without this option. With it the command warns, and the bank checks that. */
function wordsOfCut(asOf: string | undefined): string[] {
  return asOf === undefined ? [] : ["--as-of", asOf, "--allow-inconsistent"];
}
