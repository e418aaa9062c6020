/**
 * Declares `murmur import`.
 */
import { type Command, Option } from "commander";
import { declare, type OnExit, PRIORITY, WRITE_LEVEL, withClusterOptions } from "../options.js";
import { DIALECTS } from "./dialects.js";

const repeated = (word: string, before: readonly string[] | undefined): string[] => [...(before ?? []), word];

const KEY_FIELDS = () =>
  new Option(
    "--key <field>",
    "the field that is the key; a.b is the field b of the object a; several --key make one key (needed unless the file is an export)",
  ).argParser(repeated);

const TABLE = () =>
  new Option(
    "--table <table>",
    "instead of --bucket: a DynamoDB table; the file may be the directory of a DynamoDB export",
  ).conflicts([
    ...["bucket", "key", "keySeparator", "value", "sort", "encoding", "columns", "headerLine", "types", "decimal"],
    ...["padSort", "from", "null", "skip", "nest", "ttl", "consistency", "resume", "state"],
  ]);

export function addImportCommand(program: Command, onExit: OnExit): void {
  const command = declare(
    program,
    "import",
    "store each record of a CSV or JSON file, with one of its fields as the key",
    [
      "murmur import cities.ndjson --bucket cities --key cityId",
      "murmur import towns.csv --bucket towns --key country --key code --rejected bad.ndjson",
      "murmur import products.csv --bucket products --key sku --types price:number,stock:number",
      "murmur import users.tsv --bucket users --key id --from postgres --columns id,name,city",
      "murmur import visits.csv --bucket visits --key page --value count --resume",
      "murmur export users | murmur import - --bucket users --config other.yaml",
      "murmur import AWSDynamoDB/01700000000000-1a2b3c4d --table Orders",
    ],
  )
    .argument("<file>", "CSV with a header row, NDJSON, a JSON array, or an export; .gz too; -: stdin")
    .option("--bucket <bucket>", "the bucket to store the records in")
    .addOption(TABLE())
    .addOption(KEY_FIELDS())
    .option("--key-separator <text>", "the separator between the fields of a key", ":")
    .option("--value <field>", "the field that is the value (default: the whole record)")
    .option("--sort <field>", "in a row bucket: the field that is the sort key")
    .option(
      "--pad-sort <digits>",
      "with --sort: pad its numbers with zeros to this many digits, so that 9 comes before 10",
    )
    .addOption(
      new Option(
        "--from <writer>",
        "the program that wrote the file, so that its escapes and nulls are understood",
      ).choices(Object.keys(DIALECTS)),
    )
    .option("--encoding <name>", "the file's encoding, if it is not UTF-8, such as windows-1252")
    .option("--columns <names>", "names of the columns of a CSV file, instead of its header: id,name,city")
    .option("--header-line <number>", "the line of a CSV file that names the columns; 0: there is none")
    .option(
      "--types <types>",
      "types of the columns of a CSV file: auto, or price:number,stock:int,sold:boolean,tags:json,zip:text, or both (default: all are strings)",
      (types: string, before: string | undefined) => (before === undefined ? types : `${before},${types}`),
    )
    .option("--decimal <mark>", "with --types: the decimal mark of the file, . or , (needed where 1,234 is ambiguous)")
    .option("--null <text>", "a cell of a CSV file with this text, such as NULL, is null; may be repeated", repeated)
    .option("--skip <columns>", "do not store these columns of a CSV file: notes,fax; may be repeated", repeated)
    .option("--nest", "store the column a.b of a CSV file as the field b of the object a")
    .option("--ttl <duration>", "all values expire after this time, such as 30d, or never with none")
    .option("--rejected <file>", "write the records that were not stored to this file, with the reasons")
    .option("--consistency <level>", `${WRITE_LEVEL().description} (default: the bucket's, but at least QUORUM)`)
    .option("--concurrency <count>", "how many records to send at the same time", "1024")
    .addOption(PRIORITY())
    .option("--resume", "continue where an earlier run of the same import ended")
    .option("--add", "add the counts to those of the bucket, even if it may have them already")
    .option("--state <file>", "where to keep the checkpoint (default: FILE.murmur-import)");
  withClusterOptions(command).action(async (file, options) => {
    if (options.table !== undefined)
      return onExit(await (await import("./dynamodb/import-table.js")).importTable(file, options));
    if (options.bucket === undefined)
      command.error("error: required option '--bucket <bucket>' or '--table <table>' not specified");
    onExit(await (await import("./import.js")).importFile(file, options));
  });
}
