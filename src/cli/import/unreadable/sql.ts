/**
 * How a script in SQL is recognized, and the commands that bring the tables of a relational database into an import.
 */
import { fedTo, type Input, indented, withPlainFile } from "./commands.js";

const COMMENTS = /^(\s+|(--|#).*|\/\*[\s\S]*?\*\/;?)*/;
const BANNER = /^-- (PostgreSQL database|MySQL dump|MariaDB dump)|^\/\*M?!\d{5}/m;
/** The first lines of the statements with which dumps begin. */
const STATEMENTS = [
  /^(SET (\S+ ?=|NAMES )[^;]+|PRAGMA \w+=\w+|USE [`a-z][^\s;]*|(BEGIN|START) TRANSACTION|BEGIN);$/,
  /^(CREATE|DROP|LOCK) (TABLES?|DATABASE|SCHEMA|EXTENSION|TYPE|SEQUENCE) [^;]+;$/,
  /^(create table (if not exists )?[^\s,;(]+ ?\(|drop table if exists [^\s,;]+;$)/i,
  /^(insert( ignore)?|replace) into [^\s,;(]+ ?(\([^)]*\) ?)?\bvalues ?(\(|$)/i,
  /^COPY .* FROM stdin;$|^\\(restrict|connect) \S+$/,
  /^IF (NOT )?EXISTS ?\(SELECT |^IF (OBJECT|DB)_ID ?\(|^USE \[[^\]]+\];?$|^SET (NOCOUNT|DEFINE|ECHO|[A-Z]+_[A-Z_]+) (ON|OFF);?$/i,
  /^(DROP USER [^\s,;]+ CASCADE|ALTER SESSION SET [^;]+|GRANT [^;]+ TO [^;]+|CONNECT TO [^\s,;]+);$|^CREATE USER \S+ IDENTIFIED /,
];
/** Beginnings that only their second line tells from a title. */
const TWO_LINES =
  /^(create table (if not exists )?[^\s,;(]+\s+\(|create user \S+\s+identified |(use|create database) \S+\s+go\s*\n)/i;

/** A title or a first key may look like a comment of SQL, so only a known banner or a statement decides. */
export function isSql(start: string, { name }: Input): boolean {
  if (/\.sql(\.gz)?$/i.test(name) && /^(create table|insert into) [^\t\n]+$/im.test(start)) return true;

  const comments = COMMENTS.exec(start)?.[0] ?? "";
  const code = start.slice(comments.length);
  const line = /^.*/.exec(code)?.[0].trimEnd() ?? "";
  if (BANNER.test(comments)) return true;
  return !line.includes("\t") && (TWO_LINES.test(code) || STATEMENTS.some((statement) => statement.test(line)));
}

const ANY_DATABASE = "let the database that it was written for write each table as CSV or JSON, and import that";

/** Databases read neither each other's SQL nor UTF-16, so only the unchanged dump of a known one gets commands. */
export function sqlRemedy(start: string, input: Input): string {
  if (input.isRecoded) return ANY_DATABASE;
  if (/^PRAGMA /.test(start)) {
    const tables = sqliteTables({ ...input, path: "DATABASE", isGzipped: false });
    return `load it into a new database:${indented(fedTo("sqlite3 -bail DATABASE", input, "< "))}\nThen ${tables}`;
  }
  if (/^-- PostgreSQL|^COPY .* FROM stdin;/m.test(start))
    return loading(fedTo("psql -d DATABASE", input, "-f "), POSTGRES_TABLES);
  if (/^-- (MySQL|MariaDB)|^\/\*M?!/m.test(start)) return loading(fedTo(MYSQL, input, "< "), MYSQL_TABLES);
  return ANY_DATABASE;
}

/** Without the SELECT, COPY refuses a partitioned table, and leaves out generated columns. */
export const POSTGRES_TABLES: string = `write each table as text, and import that:${indented(
  "psql -d DATABASE -c '\\copy (SELECT * FROM TABLE) TO TABLE.csv CSV HEADER'",
  "murmur import TABLE.csv --from postgres-csv …",
)}`;

const MYSQL = "mysql DATABASE --default-character-set=utf8mb4";

/** By default MySQL refuses INTO OUTFILE, and the plain rows of its client show null and the text NULL alike. */
const MYSQL_TABLES = `write each table as JSON, and import that:${indented(
  `${MYSQL} -N -e "SELECT JSON_OBJECT(FIELDS) FROM TABLE" > TABLE.json`,
  "murmur import TABLE.json --from mysql …",
)}\nFIELDS stands for the name and the value of each column, binary ones in HEX: 'id', id, 'photo', HEX(photo)`;

/** The program sqlite3 cuts texts at a zero byte and garbles BLOBs, and its version 3.40 pads or rounds fractions. */
const SQLITE_ROWS = [
  "import json, sqlite3, sys",
  "db = sqlite3.connect(sys.argv[1])",
  "db.row_factory = sqlite3.Row",
  "[print(json.dumps(dict(row), ensure_ascii=False, default=bytes.hex)) for row in db.execute(sys.argv[2])]",
].join("; ");

export function sqliteTables(input: Input): string {
  return `write each table as JSON, with BLOBs as hexadecimal text, and import that:${indented(
    withPlainFile(input, (file) => `python3 -X utf8 -c "${SQLITE_ROWS}" ${file} "SELECT * FROM TABLE" > TABLE.json`),
    "murmur import TABLE.json …",
  )}`;
}

/** A dump may drop tables and name its own database, so it must not meet a server that is in use. */
function loading(command: string, tables: string): string {
  return `if its database no longer runs, load it into an empty database on a spare server:${indented(command)}\nThen ${tables}`;
}

export function restoring(input: Input): string {
  return loading(fedTo("pg_restore --no-owner --no-acl -d DATABASE", input), POSTGRES_TABLES);
}
