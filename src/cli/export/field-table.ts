/**
 * `murmur export --columns` and `--to`: a table for spreadsheets and databases, with a column for each field.
 */
import { compact } from "../../util/exact-json.js";
import { failure } from "../exit.js";
import { inOneLine } from "../output/one-line.js";
import { counted, shellWord, shown } from "../output/terminal.js";
import type { Write } from "./exported.js";
import { ALL, fieldIn, fieldsOf, isBytes } from "./fields.js";
import { PLAIN, TARGETS, type Target } from "./targets.js";

export class FieldTable {
  readonly names: readonly string[];
  private readonly target: Target;
  /** The columns in which this run has found anything, a text, a boolean, and other JSON than null. */
  private readonly found = {
    any: new Set<string>(),
    text: new Set<string>(),
    boolean: new Set<string>(),
    json: new Set<string>(),
  };
  private formulas = 0;
  private byteValues = 0;

  /** `all` has the columns that `*` stands for, if it is among the named ones. */
  constructor(
    private readonly named: readonly string[],
    readonly all: ReadonlySet<string> | undefined,
    private readonly to: string | undefined,
  ) {
    const others = [...(all ?? [])].filter((name) => name === ALL || !named.includes(name));
    this.names = named.flatMap((name) => (name === ALL ? others : name));
    this.target = TARGETS[to ?? ""] ?? PLAIN;
  }

  header(): string | undefined {
    const { hasHeader, byteOrderMark = "", delimiter } = this.target;
    return hasHeader ? byteOrderMark + this.names.map((name) => this.textCell(name)).join(delimiter) : undefined;
  }

  lineOf(write: Write): string {
    const { members, columns } = fieldsOf(write);
    const added = this.all && columns.find((name) => !this.all?.has(name));
    if (added !== undefined)
      throw failure(
        `the field ${shown(added)} is new since the export began; start again, or name fields with --columns`,
      );

    // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: This function is older than the limit.
    const cells = this.names.map((name) => {
      const json = this.named.includes(name) ? fieldIn(members, name) : members.get(name);
      if (json !== undefined) this.found.any.add(name);
      if (json === undefined || json === "null") return this.target.nullCell;
      const isText = json.startsWith('"');
      const isBoolean = json === "true" || json === "false";
      this.found[isText ? "text" : isBoolean ? "boolean" : "json"].add(name);
      if (isBoolean && this.target.hasDigitBooleans) return json === "true" ? "1" : "0";
      if (name === "_value" && isBytes(write.content)) return this.bytesCell(JSON.parse(json));
      if (isText) return this.textCell(JSON.parse(json));
      return /^[{[]/.test(json) ? this.textCell(compact(json)) : json;
    });
    return cells.join(this.target.delimiter);
  }

  /** What the user should know about the lines that this run has written. */
  notices(): string[] {
    const absent = this.named.filter((name) => name !== ALL && !this.found.any.has(name)).map(shown);
    const formulas = `${counted(this.formulas, "cell")} got a ' in front, so that no spreadsheet finds a formula there`;
    return [
      ...(absent.length > 0 ? [`--columns: no record of this run has ${absent.join(" or ")}`] : []),
      ...(this.formulas > 0 ? [`${formulas}; --to database writes texts as they are`] : []),
      ...(this.byteValues > 0 ? [`_value has bytes as base64 in ${counted(this.byteValues, "row")}`] : []),
      ...(this.to === undefined ? [] : this.importNotices(this.to)),
    ];
  }

  /** A table has no types, so only the options of an import can bring them back. */
  private importNotices(from: string): string[] {
    const { names, found } = this;
    const notOnlyTexts = names.filter((name) => found.json.has(name) || found.boolean.has(name));
    const typed = notOnlyTexts.filter((name) => !found.text.has(name));
    const mixed = notOnlyTexts.filter((name) => found.text.has(name));
    const withDigits = typed.filter(
      (name) => this.target.hasDigitBooleans && found.boolean.has(name) && found.json.has(name),
    );
    const fields = names.filter((name) => name !== "_key" && name !== "_sort");

    const words = ["--from", from];
    if (!this.target.hasHeader) words.push("--columns", names.join());
    if (names.includes("_key")) words.push("--key", "_key");
    if (found.any.has("_sort")) words.push("--sort", "_sort");
    if (fields.includes("_value")) words.push("--value", "_value");
    else if (fields.some((name) => name.includes(".") && !this.all?.has(name))) words.push("--nest");
    if (typed.length > 0)
      words.push("--types", typed.map((name) => `${name}:${found.json.has(name) ? "json" : "boolean"}`).join());
    return [
      inOneLine(`an import reads this table with ${words.map((word) => shellWord(word)).join(" ")}`),
      ...mixed.map((name) => `the column ${shown(name)} has texts and other values, which all come back as texts`),
      ...withDigits.map(
        (name) => `the column ${shown(name)} has booleans among other values, so they come back as 1 and 0`,
      ),
    ];
  }

  /** Base64 may begin with a plus, but can call no function. So it is guarded only if a spreadsheet is named. */
  private bytesCell(base64: string): string {
    this.byteValues++;
    return this.to === undefined ? base64 : this.textCell(base64);
  }

  private textCell(text: string): string {
    const guarded = this.target.guarded?.(text) ?? text;
    if (guarded !== text) this.formulas++;
    return this.target.cellOf(guarded);
  }
}
