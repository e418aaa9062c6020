/**
 * The fields of a record that `murmur export --columns` can name, each as JSON.
 */
import { isUtf8 } from "node:buffer";
import { membersOf, tryParseJson } from "../../util/exact-json.js";
import { usage } from "../exit.js";
import { grouped, ProgressLine } from "../output/terminal.js";
import { isJson, type Write } from "./exported.js";
import type { ExportSource } from "./source.js";

export const ALL = "*";
/** The widest sheet of Excel. More names than this are data, as in objects that are used as maps. */
const COLUMNS_MAX = 16_384;
const TEXTUAL_TYPE = /^\s*text\/|[/+-](json|ndjson|xml|yaml|javascript|urlencoded)\s*(;|$)|;\s*charset=/i;

export function parseColumns(columns: string): string[] {
  const names = columns.split(",").map((name) => name.trim());
  if (names.includes("")) throw usage("--columns: expected names of fields, such as _key,name,address.city");
  return names;
}

/** The columns that `*` stands for. Any record may add one, so this reads the whole source, and closes it. */
export async function allColumns(source: ExportSource): Promise<Set<string>> {
  const names = new Set(["_key"]);
  let share = 0;
  const line = new ProgressLine(() => ({ share, text: "looking for the names of the fields" }));
  try {
    for await (const item of source.read(undefined)) {
      if ("share" in item) share = item.share;
      else for (const name of fieldsOf(item).columns) names.add(name);
      if (names.size > COLUMNS_MAX)
        throw usage(
          `the values have more than ${grouped(COLUMNS_MAX)} fields; name some, or use --columns _key,_value`,
        );
    }
    return names;
  } finally {
    line.end();
    source.close?.();
  }
}

interface Fields {
  /** The members of the value, with `_key`, `_sort` and `_value`. */
  readonly members: ReadonlyMap<string, string>;
  /** The columns beside `_key` that together have all of the record. */
  readonly columns: readonly string[];
}

export function fieldsOf({ key, key64, sort, content }: Write): Fields {
  const value = valueJson(content);
  const members = membersIn(value);
  const columns = value.startsWith("{") ? [...members.keys()] : ["_value"];
  if (sort !== undefined) columns.unshift("_sort");

  const _key = JSON.stringify(key64 === undefined ? key : `base64url:${key64}`);
  for (const [name, json] of Object.entries({ _key, _sort: JSON.stringify(sort), _value: value })) {
    if (json === undefined) continue;
    // A field with one of our names can be found only within the whole value.
    if ((members.get(name) ?? json) !== json) columns.push("_value");
    members.set(name, json);
  }
  return { members, columns };
}

/** The content type decides, so that bytes which happen to be UTF-8 are written as all other bytes are. */
export function isBytes(content: Write["content"]): boolean {
  return "value" in content && !(TEXTUAL_TYPE.test(content.contentType) && isUtf8(content.value));
}

/** A counter or a set is what its change adds. A value that is not JSON becomes a text, if need be in base64. */
function valueJson(content: Write["content"]): string {
  if ("op" in content) {
    const added = membersOf(content.op).get("add");
    if (added !== undefined) return added;
    throw usage(
      "--columns and --to cannot write the fields of maps; leave them out, and the export has each map as JSON",
    );
  }
  const { value, contentType } = content;
  if (isBytes(content)) return JSON.stringify(value.toString("base64"));
  const text = value.toString();
  return isJson(contentType) && tryParseJson(text) !== undefined ? text.trim() : JSON.stringify(text);
}

function membersIn(json = ""): Map<string, string> {
  return /^[{[]/.test(json) ? membersOf(json) : new Map();
}

/** `name` is the name of a member, or else a path such as `a.b`. */
export function fieldIn(members: ReadonlyMap<string, string>, name: string): string | undefined {
  let [inner, rest] = [members, name];
  for (let dot = rest.indexOf("."); dot >= 0 && !inner.has(rest); dot = rest.indexOf(".")) {
    [inner, rest] = [membersIn(inner.get(rest.slice(0, dot))), rest.slice(dot + 1)];
  }
  return inner.get(rest);
}
