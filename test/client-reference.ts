/**
 * Makes the text of docs/reference/client.md from the declaration files that the compiler emits for `murmurdb/client`.
 *
 * TypeScript has no API for this, so the files are read as text. That works because the compiler always lays them out in
 * the same way: a declaration begins at the left margin, and each of its members is indented by four spaces.
 */
import { readFileSync } from "node:fs";

interface Declaration {
  readonly file: URL;
  readonly name: string;
  readonly comment: string;
  /** The first line of a class or an interface, or the whole of a type alias. */
  readonly head: string;
  readonly members: readonly Member[];
}

interface Member {
  readonly comment: string;
  readonly code: string;
}

const ENTRY = new URL("../src/client/client.d.ts", import.meta.url);
/** Each of their methods gets a heading, with the name of the variable that the examples use. */
const RECEIVERS: Readonly<Record<string, string>> = { MurmurClient: "db", Bucket: "bucket", Index: "index" };
/** The type of the constructor's second parameter, which only our own tests give. */
const FOR_TESTS = "ClientWorld";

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
  const members = [...body.matchAll(MEMBER)]
    .map(([, comment = "", code = ""]) => ({ comment: proseOf(comment), code: oneLine(code) }))
    .filter(({ comment, code }) => !code.startsWith("private ") && !comment.includes("@internal"));
  return { file, name, comment: proseOf(comment), head, members };
}

/** A comment as Markdown, with its indented examples as blocks of code. */
function proseOf(comment: string): string {
  const text = comment.replace(/^ *\* ?/gm, "").replace("@deprecated", "Deprecated.");
  return text
    .replace(/(?:^ {4}.*\n)+/gm, (example) => `${fenced(example.replace(/^ {4}/gm, "").trimEnd())}\n`)
    .replace(/\{@link (\S+)\}/g, "`$1`")
    .trim();
}

/** A member without the words that tell a reader nothing. */
function oneLine(code: string): string {
  const line = code.replace(/\s+/g, " ").replace(/readonly (?=\w+\??:|\[\w+ in )|;$/g, "");
  return /^\w+\?:/.test(line) ? line.replace(/ \| undefined$/, "") : line;
}

function fenced(code: string): string {
  return `\`\`\`ts\n${code}\n\`\`\``;
}

/** The capitalized words of some code, outside its comments and strings: these may be types. */
function namesIn(code: string): string[] {
  return [...new Set(code.replace(/\/\*.*?\*\/|"[^"]*"/gs, "").match(/\b[A-Z]\w+/g))];
}

/** What the client exports, and the types that those declarations mention. */
function declarations(): Map<string, Declaration> {
  const exports = readFileSync(ENTRY, "utf8").match(/^export .*/gm) ?? [];
  const wanted = namesIn(exports.join("\n")).map((name) => ({ file: ENTRY, name, isExported: true }));
  const all = new Map<string, Declaration>();
  for (const { file, name, isExported } of wanted) {
    if (all.has(name) || name === FOR_TESTS) continue;
    const found = declarationOf(file, name);
    if (found === undefined && isExported) throw new Error(`the declaration of the export ${name} was not understood`);
    if (found === undefined) continue;
    // Users create only the client, and the name of an error is that of its class.
    const members = found.members
      .filter(({ code }) => name === "MurmurClient" || !code.startsWith("constructor"))
      .filter(({ code }) => !(name.endsWith("Error") && code === "name: string"));
    all.set(name, { ...found, members });
    const mentioned = namesIn([found.head, ...members.map(({ code }) => code)].join("\n"));
    wanted.push(...mentioned.map((other) => ({ file: found.file, name: other, isExported: false })));
  }
  return all;
}

/** Joins each method with its further signatures, which follow it without a comment of their own. */
function withOverloads(members: readonly Member[]): Member[] {
  const nameOf = ({ code }: Member) => /\w+/.exec(code)?.[0];
  const joined: Member[] = [];
  for (const member of members) {
    const last = joined.at(-1);
    if (last === undefined || nameOf(last) !== nameOf(member)) joined.push(member);
    else joined[joined.length - 1] = { ...last, code: `${last.code}\n${member.code}` };
  }
  return joined;
}

export function clientReference(): string {
  const all = declarations();
  const linksOf = (code: string, own: string): string => {
    const names = namesIn(code).filter((name) => name !== own && all.has(name));
    return names.length === 0 ? "" : `See ${names.map((name) => `[${name}](#${name.toLowerCase()})`).join(", ")}.`;
  };
  const withMethods = ([name, receiver]: [string, string]): string[] => {
    const { comment, members } = all.get(name) as Declaration;
    const sections = withOverloads(members).flatMap(({ comment, code }) => {
      const heading = code.startsWith("constructor") ? `new ${name}` : `${receiver}.${/\w+/.exec(code)?.[0]}`;
      return [`### ${heading}`, fenced(code), comment, linksOf(code, name)];
    });
    return [`## ${name}`, comment, ...sections];
  };
  const withFields = ({ name, comment, head, members }: Declaration): string[] => {
    if (head.startsWith("type ")) return [`### ${name}`, comment, fenced(head), linksOf(head, name)];
    const base = / extends (.*) \{/.exec(head)?.[1];
    const rows = withOverloads(members).map(({ comment, code }) => {
      const signatures = code.replaceAll("\n", "`<br>`");
      const cells = [`\`${signatures}\``, `${comment.replace(/```\w*/g, "`")} ${linksOf(code, name)}`];
      return `| ${cells.map((cell) => cell.replace(/\s+/g, " ").replaceAll("|", "\\|").trim()).join(" | ")} |`;
    });
    const table = rows.length === 0 ? "" : ["| member | description |", "|---|---|", ...rows].join("\n");
    const inherited = base === undefined ? "" : `It extends \`${base}\`. ${linksOf(base, name)}`.trim();
    return [`### ${name}`, comment, inherited, table];
  };
  const others = [...all.keys()].filter((name) => !(name in RECEIVERS)).sort();
  const sectionsOf = (names: string[]): string[] => names.flatMap((name) => withFields(all.get(name) as Declaration));
  const paragraphs = [
    ...Object.entries(RECEIVERS).flatMap(withMethods),
    "## Errors",
    ...sectionsOf(others.filter((name) => name.endsWith("Error"))),
    "## Options and results",
    ...sectionsOf(others.filter((name) => !name.endsWith("Error"))),
  ];
  return `\n${paragraphs.filter((paragraph) => paragraph !== "").join("\n\n")}\n\n`;
}
