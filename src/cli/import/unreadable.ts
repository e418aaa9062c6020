/**
 * The files that people arrive with and an import cannot read: archives, and what databases write for their own
 * restores. Each is known by its content, and is refused with its name and the commands that give a readable file.
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { type CommandFailure, usage } from "../exit.js";
import { shellWord } from "../output/terminal.js";

export interface Input {
  /** The name for messages. */
  readonly name: string;
  /** Undefined for stdin. */
  readonly path: string | undefined;
  /** Whether the bytes that are looked at have come out of gzip. */
  readonly isGzipped: boolean;
  /** The command of the CLI that is to read the file. */
  readonly command?: string;
}

interface Format {
  /** Matches the first bytes, read as Latin-1. A few letters are not enough, because a table may begin with them. */
  readonly start: RegExp;
  readonly what: string;
  remedy(input: Input): string;
}

const START_BYTES = 65_536;

/** The first format that matches applies. */
const BINARY_FORMATS: readonly Format[] = [
  { start: /^\xfd7zXZ\0/, what: "compressed with xz", remedy: unpackedBy("xz") },
  { start: /^BZh[1-9](1AY&SY|\cWrE8P)/, what: "compressed with bzip2", remedy: unpackedBy("bzip2") },
  { start: /^(\(\xb5\/\xfd|[P-_]\*M\cX)/, what: "compressed with zstd", remedy: unpackedBy("zstd") },
  { start: /^\cD"M\cX/, what: "compressed with lz4", remedy: unpackedBy("lz4") },
  { start: /^\p{Cc}\x8b\cH/u, what: "compressed with gzip twice", remedy: unpackedBy("gzip") },
  { start: /^PK(\cC\cD|\cE\cF|\cG\cH)/, what: "a ZIP file or an Excel workbook", remedy: unzipping },
  { start: /^PGDMP\cA.{4}\cA/s, what: "an archive of pg_dump", remedy: restoring },
  { start: /^toc\.dat\0/, what: "a tar archive of pg_dump", remedy: restoring },
  {
    start: /^PGDMP\cA/,
    what: "the table of contents of a folder of pg_dump",
    remedy: (input) => restoring({ ...input, isGzipped: false, path: input.path && dirname(input.path) }),
  },
  { start: /^(.{257}ustar( {2})?\0|.{99}\0([0-7 ]{7}\0){3})/s, what: "a tar archive", remedy: untarring },
  { start: /^PGCOPY\n\xff/, what: "in the binary format of PostgreSQL's COPY", remedy: () => POSTGRES_TABLES },
  { start: /^SQLite format 3\0/, what: "a database of SQLite", remedy: sqliteTables },
  { start: /^(REDIS\d{4}|VALKEY\d{3})[\xf0-\xff]/, what: "a snapshot of Redis (RDB)", remedy: replaying },
  {
    start: /^(#TS:\d+\r\n)?\*\d+\r\n\$\d+\r\n[a-z]+\r\n/i,
    what: "a file of Redis' commands (AOF)",
    remedy: (input) => `send them to a node:${indented(fedTo("redis-cli -p NODE_PORT --pipe", input, "< "))}`,
  },
];

/** Throws if these first bytes are those of a known format that is no text, or of SQL. */
export function refuseUnreadable(head: Buffer, input: Input): void {
  const start = head.toString("latin1", 0, START_BYTES);
  const format = BINARY_FORMATS.find((each) => each.start.test(start));
  if (format === undefined && !isSql(start)) return;

  const remedy = format?.remedy(input) ?? sqlRemedy(start, input);
  const hasNoFile = input.path === undefined && /\bFILE\b/.test(remedy);
  const legend = hasNoFile ? "\nFILE stands for a file with these data." : "";
  throw usage(`${input.name} is ${format?.what ?? "a dump in SQL"}; ${remedy}${legend}`);
}

export function folderRefusal(path: string): CommandFailure {
  const has = (name: string): boolean => existsSync(join(path, name));
  if (has("toc.dat"))
    return usage(`${path} is a folder of pg_dump; ${restoring({ name: path, path, isGzipped: false })}`);
  const isOfDynamoDb = has("manifest-summary.json") || has("AWSDynamoDB") || /AWSDynamoDB/.test(path);
  return usage(`${path} is a folder, not a file${isOfDynamoDb ? `; ${DYNAMODB_HINT}` : ""}`);
}

export const DYNAMODB_HINT = "an export of DynamoDB is read with --table TABLE in place of --bucket and --key";

const COMMENTS = /^(\s+|(--|#).*|\/\*[\s\S]*?\*\/;?)*/;
const BANNER = /^-- (PostgreSQL database|MySQL dump|MariaDB dump)|^\/\*M?!\d{5}/m;
/** The first lines of the statements with which dumps begin. */
const STATEMENTS = [
  /^(SET (\S+ ?=|NAMES )[^;]+|PRAGMA \w+=\w+|USE [`a-z][^\s;]*|(BEGIN|START) TRANSACTION|BEGIN);$/,
  /^(CREATE|DROP|LOCK) (TABLES?|DATABASE|SCHEMA|EXTENSION|TYPE|SEQUENCE) [^;]+;$/,
  /^(create table (if not exists )?[^\s,;(]+ ?\(|drop table if exists [^\s,;]+;$)/i,
  /^(insert( ignore)?|replace) into [^\s,;(]+ ?(\([^)]*\) ?)?\bvalues ?(\(|$)/i,
  /^COPY .* FROM stdin;$|^\\(restrict|connect) \S+$/,
];

/** A title or a first key may look like a comment of SQL, so only a known banner or a statement decides. */
function isSql(start: string): boolean {
  const comments = COMMENTS.exec(start)?.[0] ?? "";
  const line = /^.*/.exec(start.slice(comments.length))?.[0].trimEnd() ?? "";
  return BANNER.test(comments) || (!line.includes("\t") && STATEMENTS.some((statement) => statement.test(line)));
}

function sqlRemedy(start: string, input: Input): string {
  if (/^PRAGMA /.test(start))
    return loading(
      fedTo("sqlite3 DATABASE", input, "< "),
      sqliteTables({ ...input, path: "DATABASE", isGzipped: false }),
    );
  const postgres = loading(fedTo("psql -d DATABASE", input, "-f "), POSTGRES_TABLES);
  const mysql = loading(fedTo("mysql DATABASE", input, "< "), MYSQL_TABLES);
  if (/^-- PostgreSQL|^COPY .* FROM stdin;/m.test(start)) return postgres;
  if (/^-- (MySQL|MariaDB)|^\/\*M?!|^(CREATE TABLE|INSERT INTO) `/m.test(start)) return mysql;
  return `with PostgreSQL, ${postgres}\nWith MySQL or MariaDB, ${mysql}`;
}

const POSTGRES_TABLES = `write each table as text, and import that:${indented(
  "psql -d DATABASE -c '\\copy TABLE TO TABLE.csv CSV HEADER'",
  "murmur import TABLE.csv --from postgres-csv …",
)}`;

const MYSQL_TABLES = `write each table as text, and import that:${indented(
  `mysql DATABASE -e "SELECT * FROM TABLE INTO OUTFILE '/tmp/TABLE.tsv'"`,
  "murmur import /tmp/TABLE.tsv --from mysql --columns NAMES …",
)}`;

function sqliteTables(input: Input): string {
  const command = withPlainFile(input, (file) => `sqlite3 -json ${file} 'SELECT * FROM TABLE' | murmur import - …`);
  return `import each table as JSON:${indented(command)}`;
}

/** A dump may drop tables and name its own database, so it must not meet a server that is in use. */
function loading(command: string, tables: string): string {
  return `if its database no longer runs, load it into a spare server:${indented(command)}\nThen ${tables}`;
}

function restoring(input: Input): string {
  return loading(fedTo("pg_restore --no-owner -d DATABASE", input), POSTGRES_TABLES);
}

function unpackedBy(program: string): Format["remedy"] {
  return (input) =>
    /\.(tar\.\w+|txz|tbz2?|tzst)$/i.test(input.name) && !input.isGzipped
      ? untarring(input)
      : `unpack it on the way:${indented(`${fedTo(`${program} -dc`, input)} | murmur ${input.command ?? "import"} - …`)}`;
}

/** A pipe would join all files of the archive, each with its header. tar finds out by itself how one is compressed. */
function untarring(input: Input): string {
  return `unpack it, and import the files in it:${indented(`tar -xf ${wordOf(input)}`)}`;
}

function unzipping(input: Input): string {
  const commands = withPlainFile(input, (file) => `unzip ${file}`);
  return `save the sheet of a workbook as CSV, or unpack it and import the files in it:${indented(commands)}`;
}

/**
 * Redis alone reads all versions of its snapshots, and it can write their keys as ordinary commands. The spare one has
 * no port, so that no command can reach a Redis that is in use.
 */
function replaying(input: Input): string {
  const copy = input.isGzipped ? `gzip -dc ${wordOf(input)} >` : `cp ${wordOf(input)}`;
  return `let a spare Redis 7 or later write its keys as commands, and send those to a node:${indented(
    `mkdir spare && ${copy} spare/dump.rdb`,
    "redis-server --dir spare --port 0 --unixsocket socket --aof-use-rdb-preamble no --daemonize yes",
    "until redis-cli -s spare/socket BGREWRITEAOF | grep started; do sleep 1; done",
    "while redis-cli -s spare/socket INFO | grep aof_rewrite_in_progress:1; do sleep 1; done",
    "redis-cli -s spare/socket SHUTDOWN NOSAVE",
    "cat spare/appendonlydir/*.base.aof | redis-cli -p NODE_PORT --pipe",
  )}`;
}

/** The command line for a program that cannot read a pipe. */
function withPlainFile(input: Input, commandOf: (file: string) => string): string {
  return input.isGzipped
    ? `gzip -dc ${wordOf(input)} > gunzipped && ${commandOf("gunzipped")}`
    : commandOf(wordOf(input));
}

/** The command line with which a program reads the input. `before` is what stands before the name of a plain file. */
function fedTo(program: string, input: Input, before = ""): string {
  return input.isGzipped ? `gzip -dc ${wordOf(input)} | ${program}` : `${program} ${before}${wordOf(input)}`;
}

function wordOf({ path }: Input): string {
  return path === undefined ? "FILE" : shellWord(path.startsWith("-") ? `./${path}` : path);
}

function indented(...commands: string[]): string {
  return commands.map((command) => `\n  ${command}`).join("");
}
