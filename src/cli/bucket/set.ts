/**
 * `murmur bucket set`: changes the settings of a bucket, and switches its feed, while the cluster runs.
 */

import type { ChangedBucket } from "../../api/reports/bucket-reports.js";
import type { SwitchedFeed } from "../../api/reports/layout-reports.js";
import { CHANGEABLE, type Changeable } from "../../core/config/bucket-overrides.js";
import { inDays } from "../../util/text.js";
import { dropQueryFor, openClusterLog, QUEUED_TIMEOUT_MS } from "../cluster-log/requests.js";
import { bucketNamed } from "../connection/bucket-names.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { CommandFailure, EXIT, type ExitCode } from "../exit.js";
import { printJson, say } from "../output/terminal.js";
import { convertBucket } from "./convert.js";
import { originText } from "./list.js";

interface SetOptions extends ClusterOptions, Partial<Record<Changeable, string>> {
  /** The words after `--reset`; true if there are none. */
  readonly reset?: readonly string[] | true;
  /** The word after `--feed`; true if there is none, and false for `--no-feed`. */
  readonly feed?: string | boolean;
  readonly writes?: string;
  readonly yes?: boolean;
}

const IS_ON = new Map([
  ["on", true],
  ["true", true],
  ["off", false],
  ["false", false],
]);

export async function setBucket(given: string, options: SetOptions): Promise<ExitCode> {
  const isOn = IS_ON.get(String(options.feed));
  if (isOn === undefined && options.feed !== undefined) {
    throw new CommandFailure(EXIT.usage, `--feed takes on or off, not ${JSON.stringify(options.feed)}`);
  }
  const reset = options.reset === true ? "all" : options.reset?.join(",").replaceAll("hedge-budget", "hedgeBudget");
  const query = { ...Object.fromEntries(CHANGEABLE.map((setting) => [setting, options[setting]])), reset };
  const hasSettings = Object.values(query).some((value) => value !== undefined);
  if (options.writes !== undefined) {
    checkWrites(options.writes, hasSettings || isOn !== undefined);
    return convertBucket(await bucketNamed(given, options), options);
  }
  if (!hasSettings && isOn === undefined) {
    const flags = "--read, --write, --hedge, --hedge-budget, --ttl, --reset, --writes agreed, --feed on or --feed off";
    throw new CommandFailure(EXIT.usage, `give ${flags}; other settings of a bucket are changed in cluster.yaml`);
  }
  const name = await bucketNamed(given, options);
  const ask = await openClusterLog(options, QUEUED_TIMEOUT_MS);
  const dropQuery = isOn === false ? await dropQueryFor(ask, name, "feed") : undefined;
  // With the switch of the feed announced, the settings stay as they are if that would be refused.
  const checks = isOn === undefined ? {} : { checkFeed: isOn ? "on" : "off" };
  const set = hasSettings
    ? await ask<ChangedBucket>("PUT", `/v1/settings/${name}`, { ...query, ...checks })
    : undefined;
  const isNamed = (setting: Changeable) =>
    options[setting] !== undefined || reset === "all" || reset?.split(",").includes(setting);
  if (set !== undefined && !options.json) saySettings(set, CHANGEABLE.filter(isNamed));
  const feed =
    isOn === undefined
      ? undefined
      : await ask<SwitchedFeed>(isOn ? "PUT" : "DELETE", `/v1/feeds/${name}`, dropQuery?.());
  if (options.json) printJson({ ...set, ...feed, changed: Boolean(set?.changed || feed?.changed) });
  else if (feed !== undefined) say(`the feed of ${name} is ${isOn ? "on" : "off"} ${feed.changed ? "now" : "already"}`);
  return EXIT.ok;
}

function checkWrites(writes: string, hasOtherChanges: boolean): void {
  if (writes !== "agreed") {
    const hint = "an agreed bucket cannot become plain, and --write sets the consistency level";
    throw new CommandFailure(EXIT.usage, `--writes takes only agreed, not ${JSON.stringify(writes)}: ${hint}`);
  }
  if (hasOtherChanges)
    throw new CommandFailure(EXIT.usage, "give --writes alone, and other settings in another command");
}

function saySettings({ bucket, settings, changed }: ChangedBucket, names: readonly Changeable[]): void {
  for (const name of names) {
    const setting = settings[name];
    if (setting !== undefined)
      say(`${bucket} has ${name} ${inDays(setting.value)} ${changed ? "now" : "already"} (${originText(setting)})`);
  }
  if (changed && names.includes("ttl")) say("a ttl is for later writes: stored values keep the expiry that they have");
}
