/** Makes the tables of docs/reference/configuration.md from the schema of cluster.yaml. */
import { z } from "zod";
import { clusterShape, NAME_EXPECTED } from "../../src/cluster-file/schema.js";
import { codeList, tableOf } from "./markdown.js";

interface Setting {
  readonly key: string;
  readonly values: string;
  readonly fallback: string;
  readonly meaning: string;
}

/** These keys have a table each. All others share that of the cluster. */
const SECTIONS = ["nodes", "buckets", "redis", "security"];

const INHERITED = "the cluster's";

/** All settings but those of `defaults`, which has the keys of a bucket. */
export function settings(): Setting[] {
  const { defaults: _, ...others } = clusterShape.shape;
  const all = Object.entries(others).flatMap(([key, type]) => settingsOf(type, key));
  return all.map((setting) => {
    const general = all.find(({ key }) => setting.key === `buckets.NAME.${key}`);
    return general === undefined ? setting : { ...setting, fallback: INHERITED };
  });
}

function bare(type: unknown): z.ZodType {
  return type instanceof z.ZodOptional || type instanceof z.ZodNullable ? bare(type.unwrap()) : (type as z.ZodType);
}

function settingsOf(type: unknown, key: string): Setting[] {
  const { description } = type as z.ZodType;
  const inner = bare(type);
  if (description !== undefined) {
    const [meaning = "", fallback = inner === type ? "required" : "none"] = description.split(" Default: ");
    // The message about a missing value says which values are valid.
    const message = inner.safeParse(undefined).error?.issues[0]?.message ?? "";
    const values = /^missing; expected ([^;]*)/.exec(message)?.[1]?.replace(` of ${NAME_EXPECTED}`, "");
    if (values === undefined) throw new Error(`the message for a missing ${key} was not understood: ${message}`);
    return [{ key, values, fallback: fallback.replace(/\.$/, ""), meaning }];
  }
  if (inner instanceof z.ZodArray) return settingsOf(inner.element, `${key}[]`);
  if (inner instanceof z.ZodRecord) return settingsOf(inner.valueType, `${key}.NAME`);
  if (!(inner instanceof z.ZodObject))
    throw new Error(`the key ${key} of cluster.yaml needs a .describe() in its schema`);
  return Object.entries(inner.shape).flatMap(([name, child]) => settingsOf(child, `${key}.${name}`));
}

function tableFor(section: string): string {
  const all = settings().filter(({ key }) => (SECTIONS.find((name) => key.startsWith(name)) ?? "cluster") === section);
  const inherited = all.filter(({ fallback }) => fallback === INHERITED);
  const rows = all
    .filter((setting) => !inherited.includes(setting))
    .map(({ key, values, fallback, meaning }) => [`\`${key}\``, values, fallback, meaning]);
  const table = tableOf(["key", "values", "default", "meaning"], rows);
  if (inherited.length === 0) return table;
  return `${table}\nThese keys override the cluster's for one bucket: ${codeList(inherited.map(({ key }) => key))}.\n`;
}

export const SETTINGS_TABLES: Readonly<Record<string, () => string>> = Object.fromEntries(
  ["cluster", ...SECTIONS].map((section) => [section, () => tableFor(section)]),
);
