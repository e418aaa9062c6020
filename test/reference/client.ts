/** Makes docs/reference/client.md: each method with its options, and the types that a caller gives or gets. */
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import {
  aliasedBy,
  clientDeclarations,
  type Declaration,
  type Member,
  membersOf,
  namesIn,
  splitAt,
} from "./declarations.js";
import { codeList, commentsIn, fenced, tableOf, withUnit } from "./markdown.js";

/** Each of their methods gets a heading, with the name of the variable that the examples use. */
const RECEIVERS: Readonly<Record<string, string>> = {
  MurmurClient: "db",
  Bucket: "bucket",
  Index: "index",
  Session: "session",
  Transaction: "tx",
};

/** The types that only guide the compiler, each with what it means to a reader. They are replaced in this order. */
const PLAIN_FORMS: readonly (readonly [RegExp, string])[] = [
  [/, world\?: ClientWorld|\breadonly |, void, undefined/g, ""],
  [/\(string & \{\}\)/g, "string"],
  [/\b(?:Declared|NotInferred)<(\w+)[^<>]*>/g, "$1"],
  [/\bBucketOrName<\w+>/g, "string | Bucket"],
  [/\bHasResult<\w+>/g, "boolean | boolean[]"],
  [/\bElements\b/g, "string | string[]"],
  [/(?<!Promise)<(?:Read|Value)(?:, Input)?>/g, ""],
  [/\bNarrowedRead\b/g, "TransactionRead"],
  [/\bForEachKey<Keys, (\w+)>/g, "$1[]"],
  [/\bKeys\b/g, "(string | { key, sort })[]"],
  [/\bPick<\w+, "(\w+)">/g, "{ $1 }"],
  [/\b(?:Abort|FullSignal)\b/g, "AbortSignal"],
  [/\bSchema\b/g, "StandardSchema"],
  [/\b(?:ConsistencyLevel|ErrorCode|ReplicaRole|ReplicaState) \| /g, ""],
  [/\b(BucketType|CellType|WritesMode) \| string/g, "$1"],
  [/\bReturn\b/g, '"minimal" | "representation"'],
  [/\{ \[Name in keyof ClientLimits\].*\}/g, "Record<string, number>"],
];

/** The last parameter of a method, if that has its options. */
const OPTIONS = /(?<=\boptions\??): (\w+(?:<[^()]*>)?)/;
/** The types whose options nearly all methods take. The page explains them once. */
const COMMON = ["CallOptions", "LevelOptions"];
/** Many types have the fields of these, and link to them for their meaning. */
const BASES = ["GetResult"];

function plain(code: string): string {
  return PLAIN_FORMS.reduce((text, [helper, meaning]) => text.replace(helper, meaning), code);
}

function linkTo(heading: string): string {
  return `[${heading}](#${heading.toLowerCase().replaceAll(".", "").replaceAll(" ", "-")})`;
}

/** The heading under which a field that a type inherits is explained, if that is another one. */
function homeOf({ owner }: Member): string | undefined {
  return COMMON.includes(owner) ? "Common options" : BASES.find((base) => base === owner);
}

class ClientPage {
  private readonly all = clientDeclarations();
  /** The types to which the page links so far. Only these get a section. */
  private readonly linked = new Set<string>();
  /** The first method that has each table of options. */
  private readonly firstWith = new Map<string, string>();

  text(): string {
    const paragraphs = [
      "## Common options",
      this.table("option", membersOf(this.all, "CallOptions"), "Common options"),
      ...Object.entries(RECEIVERS).flatMap(([name, receiver]) => this.receiver(name, receiver)),
      "## Errors",
      ...[...this.all.keys()]
        .filter((name) => name.endsWith("Error"))
        .sort()
        .flatMap((name) => this.error(name)),
      "## Arguments and results",
      ...this.linkedTypes(),
    ];
    return `\n${paragraphs.flatMap((paragraph) => paragraph.trim() || []).join("\n\n")}\n\n`;
  }

  private declared(name: string): Declaration {
    return this.all.get(name) as Declaration;
  }

  private receiver(name: string, variable: string): string[] {
    const { comment, members } = this.declared(name);
    const methods = [...new Set(members.map((member) => member.name))].flatMap((method) =>
      this.method(
        method === "constructor" ? `new ${name}` : `${variable}.${method}`,
        members.filter((member) => member.name === method),
      ),
    );
    return [`## ${name}`, comment, ...methods];
  }

  /** Overloads only narrow the types, so the section shows one signature, with the options of all. */
  private method(heading: string, overloads: readonly Member[]): string[] {
    const general = overloads.map(({ code }) => code).filter((code) => !/\b(Single|Typed\w+)</.test(code));
    const code = general.find((each) => each.includes("options?")) ?? general[0] ?? "";
    const signature = heading + plain(code.replace(/^\w+(<.*?>(?=\())?/, "").replace(OPTIONS, ""));
    // The items of a batch may stand in one object with its options.
    const types = general.map((each) => (/\bitems: (\w+Options)/.exec(each) ?? OPTIONS.exec(each))?.[1]);
    const options = types.flatMap((type) => (type === undefined ? [] : this.optionsOf(type)));
    const shown = signature.replace(/: \w+Options\b/, "");
    const table = this.optionsTable([...new Map(options.map((option) => [option.name, option])).values()], heading);
    const comment = overloads[0]?.comment.replace(/ Leave out `world`.*/, "") ?? "";
    return [`### ${heading}`, fenced(shown), comment, table, this.links(shown.slice(heading.length), heading)];
  }

  /** A method that has exactly the options of an earlier one names them, and links to their meanings. */
  private optionsTable(options: readonly Member[], heading: string): string {
    const table = this.table("option", options, heading);
    const first = this.firstWith.get(table);
    if (first === undefined) this.firstWith.set(table, heading);
    if (first === undefined || options.every(homeOf)) return table;
    return `It takes the options of ${linkTo(first)}: ${codeList(options.map(({ name }) => name))}.`;
  }

  private optionsOf(type: string): Member[] {
    const options = membersOf(this.all, type);
    if (options.length === 0) throw new Error(`the options ${type} were not understood`);
    return options;
  }

  private error(name: string): string[] {
    const { comment, members } = this.declared(name);
    const fields = members.filter((member) => !["constructor", "name"].includes(member.name));
    return [`### ${name}`, comment, this.table("field", fields, name)];
  }

  private linkedTypes(): string[] {
    const sections = new Map<string, string[]>();
    // A section may link to further types, which this loop then meets too.
    for (const name of this.linked) {
      if (name in RECEIVERS || name.endsWith("Error")) continue;
      sections.set(name, [`### ${name}`, this.declared(name).comment, ...this.shape(name, name)]);
    }
    return [...sections.keys()].sort().flatMap((name) => sections.get(name) ?? []);
  }

  /** Describes a type by its fields, or by those of each of its alternatives, or else as code. */
  private shape(type: string, heading: string): string[] {
    const aliased = aliasedBy(this.declared(type)) ?? type;
    const alternatives = splitAt("|", aliased);
    const fields = alternatives.map((each) => membersOf(this.all, each));
    const hasInnerUnion = splitAt("&", aliased).some((part) => /^\([^()]*\|[^()]*\)$/.test(part));
    if (!hasInnerUnion && fields.every((each) => each.length > 0) && (fields.length === 1 || aliased.includes("{"))) {
      return [fields.map((each) => this.table("field", each, heading)).join("\nOr else:\n\n")];
    }
    const code = plain(aliased);
    if (/\b(extends|keyof|infer)\b/.test(code))
      throw new Error(`${type} only guides the compiler: add it to PLAIN_FORMS`);
    return [fenced(code), this.links(code, heading)];
  }

  private table(kind: string, members: readonly Member[], heading: string): string {
    const isHere = (member: Member): boolean => (homeOf(member) ?? heading) === heading;
    const rows = members
      .filter(isHere)
      .map(({ code, comment }) => [`\`${plain(code)}\``, `${comment} ${this.links(plain(code), heading)}`]);
    for (const home of new Set(members.filter((member) => !isHere(member)).map(homeOf))) {
      const names = members.filter((member) => homeOf(member) === home).map(({ name }) => name);
      rows.push([codeList(names), `See ${linkTo(home as string)}.`]);
    }
    return rows.length === 0 ? "" : tableOf([kind, "meaning"], rows);
  }

  private links(code: string, heading: string): string {
    const names = namesIn(code).filter((name) => name !== heading && this.all.has(name));
    for (const name of names) this.linked.add(name);
    return names.length === 0 ? "" : `See ${names.map(linkTo).join(", ")}.`;
  }
}

export function clientReference(): string {
  return new ClientPage().text();
}

export function clientLimitsTable(): string {
  const comments = commentsIn("src/client/limits.ts");
  const rows = Object.entries(CLIENT_LIMITS).map(([name, value]) => {
    const comment = comments.get(name);
    if (comment === undefined) throw new Error(`the client's limit ${name} needs a comment`);
    return [`\`${name}\``, withUnit(name, value), comment];
  });
  return tableOf(["limit", "default", "meaning"], rows);
}
