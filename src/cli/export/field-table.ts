/**
 * `murmur export --columns`: a CSV file for spreadsheets and databases, with a column for each field that is named.
 */
import { isUtf8 } from "node:buffer";
import { compact, membersOf, tryParseJson } from "../../util/exact-json.js";
import { usage } from "../exit.js";
import { counted, shown } from "../output/terminal.js";
import { csvField, isJson, type Write } from "./exported.js";

/** Spreadsheets compute a cell that begins with one of these signs, also in full width. A signed number is harmless. */
const FORMULA = /^(?![-+]\d[\d.,]*$)\s*[-+=@＝＋－＠]/;

export class FieldTable {
  private readonly names: readonly string[];
  private readonly found = new Set<string>();
  private formulas = 0;

  constructor(columns: string) {
    this.names = columns.split(",").map((name) => name.trim());
    if (this.names.includes("")) throw usage("--columns: expected names of fields, such as _key,name,address.city");
  }

  header(): string {
    return this.names.map((name) => this.textCell(name)).join(",");
  }

  lineOf({ key, key64, sort, content }: Write): string {
    const value = valueJson(content);
    const members = membersIn(value);
    members.set("_key", JSON.stringify(key64 === undefined ? key : `base64url:${key64}`)).set("_value", value);
    if (sort !== undefined) members.set("_sort", JSON.stringify(sort));
    const cells = this.names.map((name) => {
      const json = fieldIn(members, name);
      if (json !== undefined) this.found.add(name);
      if (json === undefined || json === "null") return "";
      return json.startsWith('"') ? this.textCell(JSON.parse(json)) : csvField(compact(json));
    });
    return cells.join(",");
  }

  /** What the user should know about the lines that this run has written. */
  notices(): string[] {
    const absent = this.names.filter((name) => !this.found.has(name)).map(shown);
    const formulas = `${counted(this.formulas, "cell")} got a ' in front, so that no spreadsheet finds a formula there`;
    return [
      ...(absent.length > 0 ? [`--columns: no record of this run has ${absent.join(" or ")}`] : []),
      ...(this.formulas > 0 ? [formulas] : []),
    ];
  }

  private textCell(text: string): string {
    if (!FORMULA.test(text)) return csvField(text);
    this.formulas++;
    return csvField(`'${text}`);
  }
}

/** A counter or a set is what its change adds. A value that is not JSON becomes a text, if need be in base64. */
function valueJson(content: Write["content"]): string {
  if ("op" in content) {
    const added = membersOf(content.op).get("add");
    if (added !== undefined) return added;
    throw usage("--columns cannot write the fields of maps; leave it out, and the export has each map as JSON");
  }
  const { value, contentType } = content;
  const text = value.toString(isUtf8(value) ? "utf8" : "base64");
  return isJson(contentType) && tryParseJson(text) !== undefined ? text.trim() : JSON.stringify(text);
}

function membersIn(json = ""): Map<string, string> {
  return /^[{[]/.test(json) ? membersOf(json) : new Map();
}

/** `name` is the name of a member, or else a path such as `a.b`. */
function fieldIn(members: ReadonlyMap<string, string>, name: string): string | undefined {
  const dot = name.indexOf(".");
  if (dot < 0 || members.has(name)) return members.get(name);
  return fieldIn(membersIn(members.get(name.slice(0, dot))), name.slice(dot + 1));
}
