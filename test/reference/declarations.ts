/**
 * Reads the declaration files that the compiler emits for `murmurdb/client`.
 *
 * TypeScript has no API for this, so the files are read as text. That works because the compiler always lays them out in
 * the same way: a declaration begins at the left margin, and each of its members is indented by four spaces.
 */
import { readFileSync } from "node:fs";
import { proseOf } from "./markdown.js";

export interface Declaration {
  readonly file: URL;
  readonly name: string;
  readonly comment: string;
  /** The first line of a class or an interface, or the whole of a type alias. */
  readonly head: string;
  readonly members: readonly Member[];
}

export interface Member {
  readonly name: string;
  /** The type that declares the member. */
  readonly owner: string;
  readonly comment: string;
  readonly code: string;
}

const ENTRY = new URL("../../src/client/client.d.ts", import.meta.url);

const COMMENT = String.raw`(?:/\*\*((?:(?!\*/)[^])*)\*/\n)?`;
const MEMBER = new RegExp(String.raw`^(?: {4}(?=/))?${COMMENT} {4}(\w.*(?:\n {4}[ }].*)*)`, "gm");

/** The declaration that `name` means in `file`. Undefined for names of the language, such as `Promise`. */
function declarationOf(file: URL, name: string): Declaration | undefined {
  const text = readFileSync(file, "utf8");
  const start = String.raw`^${COMMENT}(?:export )?(?:declare )?((class|interface|type) ${name}\b.*)`;
  const found = new RegExp(String.raw`${start}((?:\n[ }].*)*)`, "m").exec(text);
  if (found === null) {
    const from = new RegExp(String.raw`^(?:import|export) .*\b${name}\b.* from "(\..*)\.js";`, "m").exec(text)?.[1];
    return from === undefined ? undefined : declarationOf(new URL(`${from}.d.ts`, file), name);
  }
  const [, comment = "", head = "", kind, body = ""] = found;
  if (kind === "type") return { file, name, comment: proseOf(comment), head: head + body, members: [] };
  return { file, name, comment: proseOf(comment), head, members: membersIn(body, name) };
}

function membersIn(body: string, owner: string): Member[] {
  return [...body.matchAll(MEMBER)]
    .filter(([, comment = "", code = ""]) => !code.startsWith("private ") && !/@internal|@deprecated/.test(comment))
    .map(([, comment = "", text = ""]) => {
      const code = oneLine(text);
      return { name: code.split(/\W/, 1).join(), owner, comment: proseOf(comment), code };
    });
}

/** A member without the words that tell a reader nothing. */
function oneLine(code: string): string {
  const line = code.replace(/\s+/g, " ").replace(/readonly (?=\w+\??:|\[\w+ in )|;$/g, "");
  return /^\w+\?:/.test(line) ? line.replace(/ \| undefined$/, "") : line;
}

/** The capitalized words of some code, outside its comments and strings: these may be types. */
export function namesIn(code: string): string[] {
  return [...new Set(code.replace(/\/\*.*?\*\/|"[^"]*"/gs, "").match(/\b[A-Z]\w+/g))];
}

export type Declarations = ReadonlyMap<string, Declaration>;

/** What the client exports, and the types that those declarations mention. */
export function clientDeclarations(): Declarations {
  // The type parameters of a class are not exported with it.
  const exports = readFileSync(ENTRY, "utf8").match(/^export [^<\n]*/gm) ?? [];
  const wanted = namesIn(exports.join("\n")).map((name) => ({ file: ENTRY, name, isExported: true }));
  const all = new Map<string, Declaration>();
  for (const { file, name, isExported } of wanted) {
    if (all.has(name)) continue;
    const found = declarationOf(file, name);
    if (found === undefined && isExported) throw new Error(`the declaration of the export ${name} was not understood`);
    if (found === undefined) continue;
    all.set(name, found);
    const mentioned = namesIn([found.head, ...found.members.map(({ code }) => code)].join("\n"));
    wanted.push(...mentioned.map((other) => ({ file: found.file, name: other, isExported: false })));
  }
  return all;
}

/** Splits code at each `separator` that stands outside all brackets and comments. */
export function splitAt(separator: string, code: string): string[] {
  const parts = [""];
  let depth = 0;
  for (const [token] of code.matchAll(/\/\*.*?\*\/|=>|./gs)) {
    if (depth === 0 && token === separator) parts.push("");
    else parts[parts.length - 1] += token;
    if ("<({[".includes(token)) depth++;
    if (">)}]".includes(token)) depth--;
  }
  return parts.map((part) => part.trim());
}

/** The right side of a type alias. */
export function aliasedBy({ head }: Declaration): string | undefined {
  return head.startsWith("type ") ? splitAt("=", head)[1]?.replace(/;$/, "") : undefined;
}

/** All members of a type, including those that it inherits. A union, or a type that is no object, has none. */
export function membersOf(all: Declarations, type: string): Member[] {
  if (splitAt("|", type).length > 1) return [];
  const parts = splitAt("&", type);
  if (parts.length > 1) return parts.flatMap((part) => membersOf(all, part));
  if (/^\(.*\)$/s.test(type)) return membersOf(all, type.slice(1, -1));
  if (type.startsWith("{")) return membersIn(type, "");
  const [, name = "", parameters = ""] = /^(\w+)(?:<(.*)>)?$/s.exec(type) ?? [];
  if (name === "Pick" || name === "Omit") {
    const [base = "", names = ""] = splitAt(",", parameters);
    return membersOf(all, base).filter((member) => names.includes(`"${member.name}"`) === (name === "Pick"));
  }
  const declared = all.get(name);
  if (declared === undefined) return [];
  const aliased = aliasedBy(declared);
  if (aliased !== undefined) return membersOf(all, aliased);
  const bases = /^\w+ \w+(?:<.*?>)? extends (.*) \{/.exec(declared.head)?.[1] ?? "";
  const members = [...declared.members, ...splitAt(",", bases).flatMap((base) => membersOf(all, base))];
  return members.filter((member, at) => at === members.findIndex((first) => first.name === member.name));
}
