/** Files that an import cannot read are named, and files that only look like them are read. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { gzipSync } from "node:zlib";
import { type OneNode, startOneNode } from "../one-node.js";
import { murmur, type Ran, temporaryFolder } from "./harness.js";

let node: OneNode;
before(async () => {
  node = await startOneNode("");
});
after(() => node.stop());

let buckets = 0;

async function load(input: string | Buffer, options: string, file = "-"): Promise<Ran & { keys: string[] }> {
  const bucket = `b${buckets++}`;
  const words = options.split(" ").filter(Boolean);
  const ran = await murmur(["import", file, "--bucket", bucket, "--node", node.url, ...words], input);
  const keys: string[] = [];
  for await (const { key } of node.db.bucket(bucket).entries()) keys.push(key);
  return { ...ran, keys };
}

const bytes = (text: string): Buffer => Buffer.from(text, "latin1");
const TABLE = "id,note\n1,a\n";
const PG_DUMP = "--\n-- PostgreSQL database dump\n--\n\nCOPY public.users (id, note) FROM stdin;\n1\ta, b\n\\.\n";

const UNREADABLE: readonly [content: Buffer, message: RegExp][] = [
  [bytes(PG_DUMP), /a dump in SQL.*\n {2}.*psql -d DATABASE/],
  [Buffer.from(`\ufeff${PG_DUMP}`, "utf16le"), /a dump in SQL/],
  [
    bytes("/*M!999999\\- enable the sandbox mode */ \nINSERT INTO `a` VALUES\n(1,'\xff');\n"),
    /SQL.*\n.*mysql DATABASE/,
  ],
  [bytes("-- by hand\r\ncreate table users (id int, note text);\r\n"), /a dump in SQL/],
  [bytes("INSERT INTO users (id, note) VALUES (1, 'a');\n"), /a dump in SQL/],
  [bytes("PRAGMA foreign_keys=OFF;\n"), /a dump in SQL.*\n.*sqlite3/],
  [bytes("PGDMP\x01\x0e\0\x04\x08\x01"), /an archive of pg_dump.*\n.*pg_restore/],
  [bytes("toc.dat".padEnd(512, "\0")), /a tar archive of pg_dump/],
  [bytes("PGCOPY\n\xff\r\n\0"), /binary format of PostgreSQL's COPY/],
  [bytes("REDIS0010\xfa"), /a snapshot of Redis.*--pipe/s],
  [bytes("*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n"), /Redis' commands.*--pipe/s],
  [bytes("SQLite format 3\0"), /a database of SQLite/],
  [bytes(`${"users.csv".padEnd(257, "\0")}${"ustar".padEnd(255, "\0")}${TABLE}`), /a tar archive.*\n {2}tar -xf FILE/],
  [bytes("\xfd7zXZ\0"), /with xz.*\n.*xz -dc.* \| murmur import - /],
  [bytes("BZh91AY&SY"), /with bzip2/],
  [bytes("(\xb5/\xfd"), /with zstd/],
  [bytes("PK\x03\x04"), /a ZIP file.*unzip/s],
];

test("a file that cannot be read is named whatever the options, also in gzip, and nothing is stored", async () => {
  const options = [
    "--key id",
    "--key id --columns id,note",
    "--key note --from postgres-csv",
    "--key id --encoding latin1",
  ];
  for (const [content, message] of UNREADABLE) {
    for (const [at, each] of options.entries()) {
      const { code, keys, stderr } = await load(at % 2 ? gzipSync(content) : content, each);
      assert.deepEqual([code, keys], [2, []], stderr);
      assert.match(stderr, message);
    }
  }
});

test("a table is read although it begins like such a file", async () => {
  const titles = ["-- Users --", "/* Users */", "# Users", "Create table of users", "Insert into the list", "PGDMP"];
  for (const title of titles) assert.deepEqual((await load(`${title}\n${TABLE}`, "--key id")).keys, ["1"], title);
  for (const name of ["START TIME", "USE CASE", "SET NAMES", "CREATE DATE", "BEGIN"])
    assert.deepEqual((await load(`${name};id;\na;1;\n`, "--key id")).keys, ["1"], name);
  for (const key of ["--", "REDIS0010", "BZh9", "PK", "DROP TABLE users;", "INSERT INTO a VALUES (1);"])
    assert.deepEqual((await load(`${key}\ta\n`, "--key id --from postgres --columns id,note")).keys, [key]);
});

test("the folders of pg_dump and of DynamoDB's export are named", async () => {
  const [dump, exported] = [temporaryFolder(), temporaryFolder()];
  writeFileSync(join(dump, "toc.dat"), "");
  mkdirSync(join(exported, "AWSDynamoDB"));
  assert.match((await load("", "--key id", dump)).stderr, /a folder of pg_dump.*\n.*pg_restore/);
  assert.match((await load("", "--key id", exported)).stderr, /--table TABLE in place of --bucket/);
});

test("lines of mongoexport and of DynamoDB's export get the option that reads them", async () => {
  const mongo = '{"_id":{"$oid":"65a1"},"at":{"$date":{"$numberLong":"17"}}}\n';
  for (const options of ["", "--key _id"])
    assert.match((await load(mongo, options)).stderr, /--key ['"]_id\.\$oid['"]/);
  assert.match((await load(mongo, "--key at")).stderr, /--key ['"]at\.\$date\.\$numberLong['"]/);
  assert.deepEqual((await load(mongo, "--key _id.$oid")).keys, ["65a1"]);

  const dynamo = '{"Item":{"id":{"S":"a"}}}\n';
  for (const options of ["", "--key id", "--key Item.id"])
    assert.match((await load(dynamo, options)).stderr, /--table TABLE in place of --bucket/);
  assert.deepEqual((await load(dynamo, "--key Item.id.S")).keys, ["a"]);
});

test("SQL that no known database would load is named without commands", async () => {
  const scripts = [
    "/* Shop */\r\nIF EXISTS (SELECT 1 FROM sys.databases)\r\nBEGIN\r\n",
    "USE [shop]\nGO\n",
    "SET ANSI_NULLS ON\nGO\n",
    "DROP USER shop CASCADE;\n",
    "GRANT CREATE VIEW TO shop;\n",
    'CREATE TABLE "Users"\n(\n  id INT\n);\n',
    "DROP TABLE IF EXISTS [users];\n",
    Buffer.from(`\ufeff${PG_DUMP}`, "utf16le"),
  ];
  const withoutCommands = /is a dump in SQL; let the database .*\n$/;
  for (const script of scripts) assert.match((await load(script, "--key id")).stderr, withoutCommands);

  const file = join(temporaryFolder(), "shop.sql");
  writeFileSync(file, "PROMPT loading\ninsert into users values (1);\n");
  assert.match((await load("", "--key id", file)).stderr, withoutCommands);
});

test("a part of Redis' AOF without its manifest gets no commands", async () => {
  // Redis 8.8 has written this beginning of a base.
  const base = Buffer.from(
    "UkVESVMwMDE0+glyZWRpcy12ZXIFOC44LjD6CnJlZGlzLWJpdHPAQPoFY3RpbWXCodI4a/oIdXNlZC1tZW3CuJUMAPoIYW9mLWJhc2XAAf4A",
    "base64",
  );
  const increment = join(temporaryFolder(), "appendonly.aof.2.incr.aof");
  writeFileSync(increment, "");
  for (const { stderr } of [await load(base, "--key id"), await load("", "--key id", increment)])
    assert.match(stderr, /only a part of Redis' AOF; name the folder.*\n$/);
});

test("the manual has the commands that are printed for a snapshot of Redis", async () => {
  const manual = readFileSync(new URL("../../../docs/import-export.md", import.meta.url), "utf8");
  const { stderr } = await load(bytes("REDIS0010\xfa"), "--key id");
  const commands = stderr.split("\n").filter((line) => line.startsWith("  ") && !line.includes("FILE"));
  assert.ok(commands.length > 0);
  for (const command of commands) assert.ok(manual.includes(command.trim().replace("NODE_PORT", "8101")), command);
});

test("MySQL's client writes the file, because by default its server may not", async () => {
  const { stderr } = await load("-- MySQL dump 10.13\n", "--key id");
  assert.match(stderr, /JSON_OBJECT.* > TABLE\.json/);
  assert.doesNotMatch(stderr, /OUTFILE/);
});

test("the header of MySQL's client may have several lines and tabs, and may be cut", async () => {
  const rows = '{"id": 1, "note": "one\\\\ntwo"}\n{"id": 2, "note": null}\n';
  const headers = [
    "JSON_OBJECT(\n  'id', id,\n  'note', note\n)",
    "json_object('id',\tid,\n\n\t':)', hex(b)\n)",
    "JSON_OBJECT(\n  'id', id,\n  'no",
  ];
  for (const header of headers) {
    const { code, keys, stderr } = await load(`${header}\n${rows}`, "--key id --from mysql");
    assert.deepEqual([code, keys.sort()], [0, ["1", "2"]], stderr);
  }
  const { stderr } = await load(`${headers[0]}\nNULL\n${rows}`, "--key id --from mysql");
  assert.match(stderr, /stdin:5: not JSON/);
});

test("a BLOB in the JSON of sqlite3 gets advice about binary columns", async () => {
  const { stderr } = await load(bytes('[{"id":1,"b":"\xff\\u0000"}]\n'), "--key id");
  assert.match(stderr, /dump that column as hexadecimal text/);
});
