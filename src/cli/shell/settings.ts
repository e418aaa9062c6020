/**
 * What holds for all commands of a shell. Each setting is the default of the option with the same name.
 */
import type { Command, Option } from "commander";
import { hedgeRemedy, parseHedgePolicy } from "../../core/config/hedge-policy.js";
import { LEVEL_NAMES } from "../../core/config/limits.js";
import { foreignLevelRemedy } from "../../util/foreign-settings.js";
import { usage } from "../exit.js";
import { say } from "../output/terminal.js";

export interface Settings {
  readonly config?: string;
  readonly node?: string;
  readonly tokenFile?: string;
  readonly ca?: string;
  readonly consistency?: string | undefined;
  readonly hedge?: string | undefined;
  readonly session?: boolean | undefined;
  /** The file in which the shell keeps its session, which so outlives an interrupted command. */
  readonly sessionFile?: string | undefined;
  readonly trace?: boolean | undefined;
}

type SettingName = "consistency" | "hedge" | "session" | "trace";

const LEVELS: readonly string[] = LEVEL_NAMES;

/** The settings that a line can change, with the values that Tab offers. */
export const USUAL_VALUES: Readonly<Record<SettingName, readonly string[]>> = {
  consistency: [...LEVELS, "default"],
  hedge: ["p95", "p99", "tied", "always", "never", "default"],
  session: ["on", "off"],
  trace: ["on", "off"],
};

export function isSetting(name: string): name is SettingName {
  return Object.hasOwn(USUAL_VALUES, name);
}

/** The value of a setting. It is undefined if queries are left as they are. */
export function parseSetting(name: SettingName, text: string): Settings[SettingName] {
  const [lower, upper] = [text.toLowerCase(), text.toUpperCase()];
  const wrong = (expected: string, remedy?: string) =>
    usage(`${name}: expected ${expected}, found ${JSON.stringify(text)}${remedy ? `; ${remedy}` : ""}`);
  if (lower === "default") return undefined;
  switch (name) {
    case "consistency":
      if (LEVELS.includes(upper) || /^[1-9]\d{0,2}$/.test(text)) return upper;
      throw wrong(`${LEVELS.join(", ")}, a number or default`, foreignLevelRemedy(text));
    case "hedge":
      if (lower === "off") return "never";
      if (parseHedgePolicy(lower) !== undefined) return lower;
      throw wrong("a policy such as p95, 10ms, tied or never, or default", hedgeRemedy(text));
    case "session":
    case "trace":
      if (lower === "on" || lower === "off") return lower === "on" || undefined;
      throw wrong("on or off");
  }
}

export function settingText(settings: Settings, name: SettingName): string {
  const value = settings[name];
  if (name === "session" || name === "trace") return `${name}: ${value ? "on" : "off"}`;
  if (name === "consistency" && settings.session)
    return `consistency: ${value ?? "ONE for reads, and the bucket's level for writes"}`;
  if (value === "ANY") return "consistency: ANY for writes; reads have the level of their bucket";
  return `${name}: ${value ?? "that of each bucket"}`;
}

/** Gives a parsed command the settings for which it has options, unless its own line says something else. */
export function applySettings(command: Command, settings: Settings): void {
  const given = { ...command.opts() };
  const optionFor = (name: string) => command.options.find((option) => option.attributeName() === name);
  const excludes = (one: string, other: string) =>
    (optionFor(one) as (Option & { conflictsWith: string[] }) | undefined)?.conflictsWith.includes(other);
  const isOpen = (name: keyof Settings) =>
    settings[name] !== undefined &&
    optionFor(name) !== undefined &&
    !Object.keys(given).some((other) => other === name || excludes(name, other) || excludes(other, name));
  const apply = (name: keyof Settings) => {
    if (isOpen(name)) command.setOptionValue(name, settings[name]);
  };
  // A command such as `restore` would otherwise work on the cluster of this folder, which may be another one.
  const needsFile = optionFor("config") && !optionFor("node") && command.parent?.name() !== "config";
  if (needsFile && settings.node !== undefined && given.config === undefined) {
    throw usage(`${command.name()} needs a cluster file, and this shell has only --node: add --config FILE`);
  }
  for (const name of ["config", "node", "tokenFile", "ca"] as const) apply(name);
  const keys: unknown = command.processedArgs[1];
  const hasManyKeys = Array.isArray(keys) && (keys.length > 1 || keys[0] === "-");
  if (!hasManyKeys) apply("sessionFile");
  const usesData = optionFor("consistency") || ["changes", "lock", "transact"].includes(command.name());
  if (settings.session && usesData && command.getOptionValue("sessionFile") === undefined)
    say("this command runs outside the session, which covers only reads and writes of one key or cell");
  // Tools for whole buckets choose a level at which they miss nothing, and `bucket set --hedge` changes a bucket.
  const isQuery = optionFor("consistency") && optionFor("timeout");
  if (!isQuery) {
    if (isOpen("consistency")) say("the shell's level holds for queries only; this command takes --consistency");
    return;
  }
  if (settings.consistency !== "ANY" || optionFor("consistency")?.description.includes("ANY")) apply("consistency");
  apply("hedge");
  if (!hasManyKeys) apply("trace");
}
