/**
 * The JSON that a row of a CSV file becomes: the columns that are not skipped, with their types, and nested by their dots.
 */
import { usage } from "../exit.js";
import { shellWord, shown } from "../output/terminal.js";
import type { Column } from "./column-types.js";

/** Makes the JSON of a row from its cells by their columns' names. Throws InvalidRecord. */
export type RowJson = (cells: Readonly<Record<string, string | null>>) => string;

/** The members of an object: the JSON of each, or the members of an inner object. */
type Members = Map<string, string | Members>;

/** As many levels as the `json` of a write may have in a batch. */
const LEVELS_MAX = 50;

/** The names that lead to the field of a column. In a name such as `No.` or `Avg. price` the dot joins nothing. */
export function nestedPath(name: string): string[] {
  const path = name.split(".");
  return path.some((step) => step === "" || step !== step.trim()) ? [name] : path;
}

export function rowJsonOf(columns: readonly Column[], isNested: boolean): RowJson {
  const fields = new Map(
    columns.map((column) => [column.name, { column, path: isNested ? nestedPath(column.name) : [column.name] }]),
  );
  for (const { column, path } of fields.values()) {
    if (path.length > LEVELS_MAX) {
      throw usage(
        `--nest: the column ${shown(`${path.slice(0, 3).join(".")}…`)} has ${path.length} levels, and may have ${LEVELS_MAX}; rename it with --columns, or leave out --nest`,
      );
    }
    const outer = path.map((_, at) => path.slice(0, at).join(".")).find((name) => fields.has(name));
    if (outer === undefined) continue;
    throw usage(
      `--nest: ${shown(outer)} cannot be both a column and the object around ${shown(column.name)}; add --skip ${shellWord(outer)}, or rename it with --columns`,
    );
  }
  return (cells) => {
    const members: Members = new Map();
    for (const [name, cell] of Object.entries(cells)) {
      const field = fields.get(name);
      field?.path
        .slice(0, -1)
        .reduce(innerOf, members)
        .set(field.path.at(-1) as string, field.column.jsonOf(cell));
    }
    return objectOf(members);
  };
}

function innerOf(members: Members, name: string): Members {
  return members.getOrInsertComputed(name, () => new Map()) as Members;
}

/** Members with the names 0, 1 and so on, without a gap, are a list. */
function jsonOf(value: string | Members): string {
  if (typeof value === "string") return value;
  const items = Array.from({ length: value.size }, (_, at) => value.get(String(at)));
  return items.every((item) => item !== undefined) ? `[${items.map(jsonOf).join(",")}]` : objectOf(value);
}

function objectOf(members: Members): string {
  return `{${Array.from(members, ([name, inner]) => `${JSON.stringify(name)}:${jsonOf(inner)}`).join(",")}}`;
}
