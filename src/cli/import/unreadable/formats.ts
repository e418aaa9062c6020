/**
 * The files that people arrive with and an import cannot read: archives, and what databases write for their own
 * restores. Each is known by its content, and is refused with its name and the commands that give a readable file.
 * Commands are printed only where they have been run with the real program, as test/cli/databases.long.ts does.
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { type CommandFailure, usage } from "../../exit.js";
import { fedTo, type Input, indented, withPlainFile, wordOf } from "./commands.js";
import { aofFolderRefusal, aofPartRefusal, PART_OF_AOF, replayingCommands, replayingFile, WHOLE_AOF } from "./redis.js";
import { isSql, POSTGRES_TABLES, restoring, sqliteTables, sqlRemedy } from "./sql.js";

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
  {
    start: /^(.{257}ustar( {2})?\0|.{99}\0([0-7 ]{7}\0){3})/s,
    what: "a tar archive",
    remedy: (input) => untarring(`tar -xf ${wordOf(input)}`),
  },
  { start: /^PGCOPY\n\xff/, what: "in the binary format of PostgreSQL's COPY", remedy: () => POSTGRES_TABLES },
  { start: /^SQLite format 3\0/, what: "a database of SQLite", remedy: sqliteTables },
  { start: /^(REDIS\d{4}|VALKEY\d{3})\xfa.{0,256}\xfa\cHaof-base\xc0\cA/s, what: PART_OF_AOF, remedy: () => WHOLE_AOF },
  { start: /^file \S+ seq \d+ type [bhi]\b/, what: PART_OF_AOF, remedy: () => WHOLE_AOF },
  {
    start: /^REDIS\d{4}\xfa.{0,256}\xfa\faof-preamble\xc0\cA/s,
    what: "a snapshot of Redis with later commands (AOF)",
    remedy: replayingFile,
  },
  { start: /^REDIS\d{4}[\xf0-\xff]/, what: "a snapshot of Redis (RDB)", remedy: replayingFile },
  { start: /^VALKEY\d{3}[\xf0-\xff]/, what: "a snapshot of Valkey (RDB)", remedy: replayingFile },
  {
    start: /^(#TS:\d+\r\n)?\*\d+\r\n\$\d+\r\n[a-z]+\r\n/i,
    what: "a file of Redis' commands (AOF)",
    remedy: replayingCommands,
  },
];

/** Throws if these first bytes are those of a known format that is no text, or of SQL. */
export function refuseUnreadable(head: Buffer, input: Input): void {
  const ofAof = input.path === undefined ? undefined : aofPartRefusal(input.path);
  if (ofAof !== undefined) throw ofAof;

  const start = head.toString("latin1", 0, START_BYTES);
  const format = BINARY_FORMATS.find((each) => each.start.test(start));
  if (format === undefined && !isSql(start, input)) return;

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
  return aofFolderRefusal(path) ?? usage(`${path} is a folder, not a file${isOfDynamoDb ? `; ${DYNAMODB_HINT}` : ""}`);
}

export const DYNAMODB_HINT = "an export of DynamoDB is read with --table TABLE in place of --bucket and --key";

function unpackedBy(program: string): Format["remedy"] {
  return (input) =>
    /\.(tar\.\w+|txz|tbz2?|tzst)$/i.test(input.name) && !input.isGzipped
      ? untarring(`${fedTo(`${program} -dc`, input, "< ")} | tar -xf -`)
      : `unpack it on the way:${indented(`${fedTo(`${program} -dc`, input, "< ")} | murmur ${input.command ?? "import"} - …`)}`;
}

/** A pipe would join all files of the archive, each with its header. */
function untarring(command: string): string {
  return `unpack it, and import the files in it:${indented(command)}`;
}

function unzipping(input: Input): string {
  const commands = withPlainFile(input, (file) => `unzip ${file}`);
  return `save the sheet of a workbook as CSV, or unpack it and import the files in it:${indented(commands)}`;
}
