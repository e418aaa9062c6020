/** Makes docs/reference/client.md: each method with its options, and the types that a caller gives or gets. */
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import { LIST_CALLS, SESSION_CALLS } from "../../src/client/sessions/types.js";
import {
  aliasedBy,
  clientDeclarations,
  type Declaration,
  type Member,
  membersOf,
  namesIn,
  splitAt,
} from "./declarations.js";
import { codeList, commentsIn, fenced, listOf, withUnit } from "./markdown.js";

/** Each of their methods gets a heading, with the name of the variable that the examples use. */
const RECEIVERS: Readonly<Record<string, string>> = {
  MurmurClient: "db",
  Bucket: "bucket",
  Index: "index",
  Session: "session",
  WritesSession: "writesSession",
  Transaction: "tx",
};

/** The types that only guide the compiler, each with what it means to a reader. They are replaced in this order. */
const PLAIN_FORMS: readonly (readonly [RegExp, string])[] = [
  [/, world\?: ClientWorld|\breadonly |, void, undefined/g, ""],
  [/\(string & \{\}\)/g, "string"],
  // The page says once that times and durations may also be those of Temporal.
  [/ \| (?:Duration|Instant|ZonedDateTime)\b/g, ""],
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

/** This part of a parameter has no options of its own. */
const SPELLING = / & SpeltLevels<\w+>/g;

/** The last parameter of a method, if that has its options. */
const OPTIONS = /(?<=\boptions\??): (\w+(?:<[^()]*>)?(?: & Paged)?)/;

/** The fields of these types are explained. Those of the others have only their types, since editors explain them. */
const EXPLAINED = /^(GetResult|CompareResult|MapEdit|Lock|\w+Error)$/;

/** Such a comment on a type tells nothing to a reader who has come from the method. */
const NAMES_ITS_METHOD = /^(The result of [^,]*|One page of .*|What `\w+` (yields|does))\.$/;

/** The limits that an application has a reason to set. The others are only named. */
const LIMITS_EXPLAINED = ["requestsPendingMax", "socketsMax", "idleSocketMs", "answerBytesMax", "attemptsMax"];

const COMMON = "Common options";
/** Fewer names are quicker to read than a link is to follow. */
const INHERITED_MIN = 5;

function plain(code: string): string {
  return PLAIN_FORMS.reduce((text, [helper, meaning]) => text.replace(helper, meaning), code);
}

/** The first paragraph of a comment. Editors show the rest, and the examples. */
function openingOf(comment = ""): string {
  return (comment.split("\n\n", 1)[0] ?? "").replaceAll("\n", " ");
}

/** The first sentence of the comment on an option or a field, and those on its special values and what it needs. */
function brief(comment: string): string {
  const sentences = openingOf(comment).split(/(?<=\.) (?=[A-Z`])/);
  return sentences.filter((each, at) => at === 0 || /^(Default|Needs|Undefined|With `)/.test(each)).join(" ");
}

/** A comment that says "as for `put`", and adds no default of its own, repeats what the table of that method says. */
function methodThatExplains(comment: string): string | undefined {
  const method = /, as for `(\w+)`/.exec(brief(comment))?.[1];
  return method === undefined || comment.includes("Default") ? undefined : `bucket.${method}`;
}

function linkTo(heading: string, text = heading): string {
  return `[${text}](#${heading.toLowerCase().replaceAll(".", "").replaceAll(" ", "-")})`;
}

class ClientPage {
  private readonly all = clientDeclarations();
  /** The types to which the page links so far. Only these get a section. */
  private readonly linked = new Set<string>();
  /** The heading under which each option or field is explained. Later tables link there. */
  private readonly homes = new Map<string, string>();
  /** The rows of all options or fields of each heading so far. A later heading that has them all need not name each. */
  private readonly rowsByHeading = new Map<string, readonly string[]>();

  text(): string {
    const paragraphs = [
      `## ${COMMON}`,
      this.table("option", membersOf(this.all, "CallOptions"), COMMON),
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
    return [`## ${name}`, brief(comment), ...methods];
  }

  /** Overloads only narrow the types, so the section shows one signature, with the options of all. */
  private method(heading: string, overloads: readonly Member[]): string[] {
    const general = overloads
      .map(({ code }) => code.replaceAll(SPELLING, ""))
      .filter((code) => !/\b(Single|Typed\w+)</.test(code));
    const code = general.find((each) => /options\?|^constructor\(options/.test(each)) ?? general[0] ?? "";
    const signature = heading + plain(code.replace(/^\w+(<.*?>(?=\())?/, "").replace(OPTIONS, ""));
    // The items of a batch may stand in one object with its options.
    const types = general.map((each) => (/\bitems: (\w+Options)/.exec(each) ?? OPTIONS.exec(each))?.[1]);
    const options = types.flatMap((type) => (type === undefined ? [] : this.optionsOf(type)));
    const shown = signature.replace(/: \w+Options\b/, "");
    const table = this.table("option", [...new Map(options.map((option) => [option.name, option])).values()], heading);
    const comment = openingOf(overloads[0]?.comment).replace(/ Leave out `world`.*/, "");
    return [`### ${heading}`, ...this.rowOf(shown, comment, heading, shown.slice(heading.length)), table];
  }

  private optionsOf(type: string): Member[] {
    const options = membersOf(this.all, type);
    if (options.length === 0) throw new Error(`the options ${type} were not understood`);
    return options;
  }

  private error(name: string): string[] {
    const { comment, members } = this.declared(name);
    const fields = members.filter((member) => !["constructor", "name"].includes(member.name));
    return [`### ${name}`, openingOf(comment), this.table("field", fields, name)];
  }

  private linkedTypes(): string[] {
    const sections = new Map<string, string[]>();
    // A section may link to further types, which this loop then meets too.
    for (const name of this.linked) {
      if (name in RECEIVERS || name.endsWith("Error")) continue;
      const comment = brief(this.declared(name).comment).replace(NAMES_ITS_METHOD, "");
      sections.set(name, [`### ${name}`, comment, ...this.shape(name, name)]);
    }
    return [...sections.keys()].sort().flatMap((name) => sections.get(name) ?? []);
  }

  /** Describes a type by its fields, or by those of each of its alternatives, or else as code. */
  private shape(type: string, heading: string): string[] {
    const linksTo = (calls: readonly string[]) => calls.map((call) => linkTo(`bucket.${call}`, call)).join(", ");
    if (type === "SessionBucket") return [`Its methods are ${linksTo(SESSION_CALLS)}.`];
    if (type === "WritesSessionBucket") return [`It adds ${linksTo(LIST_CALLS)} to a ${linkTo("SessionBucket")}.`];
    const aliased = aliasedBy(this.declared(type)) ?? type;
    const alternatives = splitAt("|", aliased);
    const fields = alternatives.map((each) => membersOf(this.all, each));
    const hasInnerUnion = splitAt("&", aliased).some((part) => /^\([^()]*\|[^()]*\)$/.test(part));
    if (!hasInnerUnion && fields.every((each) => each.length > 0) && (fields.length === 1 || aliased.includes("{"))) {
      return [
        fields
          .map((each) => (EXPLAINED.test(type) ? this.table("field", each, heading) : this.fields(each, heading)))
          .map((each) => each.trim())
          .join("\n\nOr else:\n\n"),
      ];
    }
    const code = plain(aliased);
    if (/\b(extends|keyof|infer)\b/.test(code))
      throw new Error(`${type} only guides the compiler: add it to PLAIN_FORMS`);
    return [fenced(code), this.links(code, heading)];
  }

  private fields(members: readonly Member[], heading: string): string {
    const ofGet = membersOf(this.all, "GetResult").map(({ code }) => plain(code));
    const shared = members.filter(({ code }) => ofGet.includes(plain(code)));
    const named = shared.length >= INHERITED_MIN ? shared : [];
    const rows = members
      .filter((each) => !named.includes(each))
      .map(({ code }) => this.rowOf(plain(code), "", heading));
    const also = named.length === 0 ? [] : `Also ${codeList(named.map(({ name }) => name))} (${linkTo("GetResult")}).`;
    const sentences = [`${rows.map(([code]) => code).join(", ")}.`, ...rows.flatMap(([, links]) => links || [])];
    return sentences.concat(also).join(" ");
  }

  /** Explains the members that are new on the page, and names the others. */
  private table(kind: string, members: readonly Member[], heading: string): string {
    const rows: string[][] = [];
    const known = new Map<string, string[]>();
    const rowOf = ({ code, comment }: Member) => this.rowOf(plain(code), brief(comment), heading);
    const own = members.map((member) => rowOf(member).join());
    const [base, inherited] = this.baseOf(own) ?? [];
    // The alternatives of a union share a heading, so a link could not say which of them it means.
    this.rowsByHeading.set(heading, this.rowsByHeading.has(heading) ? [] : own);
    for (const member of members) {
      const { name, comment } = member;
      const row = rowOf(member);
      if (inherited?.includes(row.join())) continue;
      const home = this.homes.get(row.join()) ?? methodThatExplains(comment) ?? heading;
      this.homes.set(row.join(), home);
      if (home === heading || comment === "") rows.push(row);
      else known.getOrInsert(home, []).push(name);
    }
    const others = [...known].map(
      ([home, names]) => `${codeList(names)} (${linkTo(home, home === COMMON ? "common" : home)})`,
    );
    if (base !== undefined)
      others.push(base === COMMON ? `all ${linkTo(base, "common options")}` : `everything from ${linkTo(base)}`);
    // A field that only tells alternatives apart has no meaning to explain.
    if (rows.every(([, meaning]) => meaning === "")) others.unshift(...rows.splice(0).map(([code]) => code as string));
    if (rows.length === 0)
      return others.length === 0 ? "" : `${kind === "option" ? "Options" : "Fields"}: ${others.join("; ")}.`;
    return listOf(rows) + (others.length === 0 ? "" : `\nAlso ${others.join("; ")}.\n`);
  }

  /** The earlier heading with the most members, if these rows include them all. */
  private baseOf(rows: readonly string[]): readonly [heading: string, rows: readonly string[]] | undefined {
    return [...this.rowsByHeading]
      .filter(([, theirs]) => theirs.length >= INHERITED_MIN && theirs.every((row) => rows.includes(row)))
      .sort(([, a], [, b]) => b.length - a.length)[0];
  }

  /** A member with one type of this page links to that type itself. */
  private rowOf(code: string, meaning: string, heading: string, typedPart = code): string[] {
    const [type, ...more] = this.typesIn(typedPart, heading);
    if (type !== undefined && more.length === 0) return [linkTo(type, `\`${code}\``), meaning];
    return [`\`${code}\``, `${meaning} ${this.links(typedPart, heading)}`.trim()];
  }

  private typesIn(code: string, heading: string): string[] {
    const names = namesIn(code).filter((name) => name !== heading && this.all.has(name));
    for (const name of names) this.linked.add(name);
    return names;
  }

  private links(code: string, heading: string): string {
    const names = this.typesIn(code, heading);
    return names.length === 0 ? "" : `See ${names.map((name) => linkTo(name)).join(", ")}.`;
  }
}

export function clientReference(): string {
  return new ClientPage().text();
}

export function clientLimits(): string {
  const comments = commentsIn("src/client/limits.ts");
  const all = Object.entries(CLIENT_LIMITS).map(([name, value]) => ({
    name,
    shown: `\`${name}\` (${withUnit(name, value)})`,
  }));
  const explained = all.filter(({ name }) => LIMITS_EXPLAINED.includes(name));
  const others = all.filter((each) => !explained.includes(each)).map(({ shown }) => shown);
  const list = listOf(explained.map(({ name, shown }) => [shown, comments.get(name) ?? ""]));
  return `${list}\nThe others are explained in \`src/client/limits.ts\`: ${others.join(", ")}.\n`;
}
