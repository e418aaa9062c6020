/**
 * A table of awkward values leaves a real PostgreSQL and a real MariaDB, passes through a bucket, and returns equal.
 * CI need not have these servers, so each test is skipped where its server is missing.
 */
import assert from "node:assert/strict";
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chownSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { after, before, type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { AWKWARD_TEXTS } from "./awkward-texts.js";
import { murmur } from "./harness.js";

let node: OneNode;
before(async () => {
  node = await startOneNode("");
});
after(() => node.stop());

/** Debian keeps the programs of servers off the users' path. */
const VERSIONS = "/usr/lib/postgresql";
const PATH = [
  ...(existsSync(VERSIONS) ? readdirSync(VERSIONS).map((version) => join(VERSIONS, version, "bin")) : []),
  ...(process.env.PATH ?? "").split(delimiter),
  "/usr/sbin",
];

function needs(...programs: string[]): { readonly skip: string | false } {
  const missing = programs.find((program) => !PATH.some((folder) => existsSync(join(folder, program))));
  return { skip: missing !== undefined && `${missing} is not installed` };
}

/** A server's own folder with its data and its socket, and a user other than root, whom servers refuse. */
class Server {
  readonly folder = mkdtempSync(join(tmpdir(), "murmur-database-"));
  private readonly options: { cwd: string; env: NodeJS.ProcessEnv; uid?: number };
  private stop: (() => Promise<unknown>) | undefined;

  constructor(context: TestContext) {
    this.options = { cwd: this.folder, env: { PATH: PATH.join(delimiter) } };
    mkdirSync(join(this.folder, "data"));
    if (process.getuid?.() === 0) {
      this.options.uid = Number(execFileSync("id", ["-u", "nobody"]));
      for (const name of ["", "data"]) chownSync(join(this.folder, name), this.options.uid, -1);
    }
    context.after(async () => {
      await this.stop?.();
      rmSync(this.folder, { recursive: true });
    });
  }

  async run(program: string, ...words: string[]): Promise<string> {
    return (await promisify(execFile)(program, words, this.options)).stdout.trim();
  }

  async start(program: string, words: string[], sql: (text: string) => Promise<string>): Promise<void> {
    const child = spawn(program, words, { ...this.options, stdio: "ignore" });
    const ended = once(child, "exit");
    this.stop = () => {
      child.kill();
      return ended;
    };
    await eventually(
      () => sql("SELECT 1").catch(String),
      (response) => response === "1",
    );
  }
}

interface Row {
  readonly id: string;
  readonly price: number | null;
  readonly note: string | null;
}

function rowsOf(texts: readonly string[]): Row[] {
  return [null, ...texts].map((note, at) => ({ id: `${note}#${at}`, price: at % 2 ? -1.234 : null, note }));
}

/** Texts go into SQL as hexadecimal digits, so that the test relies on no escapes. */
function insertOf(rows: readonly Row[], literalOf: (hex: string) => string): string {
  const cell = (text: string | null): string => (text === null ? "NULL" : literalOf(Buffer.from(text).toString("hex")));
  return `INSERT INTO first VALUES ${rows.map(({ id, price, note }) => `(${cell(id)}, ${price}, ${cell(note)})`).join()}`;
}

/** Imports a dump, expects the rows in its bucket, and exports them to `FILE.back`. */
async function passThrough(file: string, from: string, to: string, rows: readonly Row[]): Promise<void> {
  const run = async (...words: string[]): Promise<void> => {
    const { code, stderr } = await murmur([...words, "--columns", "id,price,note", "--node", node.url]);
    assert.equal(code, 0, stderr);
  };
  await run("import", file, "--bucket", from, "--key", "id", "--from", from, "--types", "price:number");

  const stored = new Map<string, unknown>();
  for await (const { key, value } of node.db.bucket(from).entries()) stored.set(key, value);
  assert.deepEqual(stored, new Map(rows.map((row) => [row.id, row])));

  await run("export", from, "--to", to, "--output", `${file}.back`);
}

test("a table of PostgreSQL returns equal", needs("postgres", "initdb", "psql"), async (context) => {
  const server = new Server(context);
  const sql = (text: string) => server.run("psql", "-XAtq", "-h", server.folder, "-d", "postgres", "-c", text);
  await server.run("initdb", "--no-sync", "--encoding=UTF8", "data");
  await server.start("postgres", ["-F", "-D", "data", "-k", server.folder, "-h", ""], sql);

  const rows = rowsOf(AWKWARD_TEXTS);
  await sql("CREATE TABLE first (id text, price numeric, note text); CREATE TABLE second (LIKE first)");
  await sql(insertOf(rows, (hex) => `convert_from(decode('${hex}', 'hex'), 'UTF8')`));
  const content = (table: string) => sql(`SELECT row_to_json(t) FROM ${table} t ORDER BY id`);

  for (const [from, format] of Object.entries({ postgres: "", "postgres-csv": "CSV" })) {
    const file = join(server.folder, from);
    await sql(`COPY first TO '${file}' ${format}`);
    await passThrough(file, from, "database", rows);
    await sql(`TRUNCATE second; COPY second FROM '${file}.back' CSV HEADER`);
    assert.equal(await content("second"), await content("first"));
  }
});

test("a table of MariaDB returns equal", needs("mariadbd", "mariadb"), async (context) => {
  const server = new Server(context);
  const own = ["--no-defaults", `--socket=${server.folder}/socket`];
  const anywhere = (text: string) => server.run("mariadb", ...own, "-Ne", text);
  const sql = (text: string) => anywhere(`USE shop; ${text}`);
  const small = ["--skip-networking", "--skip-grant-tables", "--skip-innodb", "--default-storage-engine=MyISAM"];
  await server.start("mariadbd", [...own, `--datadir=${server.folder}/data`, ...small], anywhere);

  const rows = rowsOf([...AWKWARD_TEXTS, "\u00001"]);
  await anywhere("CREATE DATABASE shop CHARACTER SET utf8mb4");
  await sql("CREATE TABLE first (id text, price decimal(9, 3), note text); CREATE TABLE second LIKE first");
  await sql(insertOf(rows, (hex) => `x'${hex}'`));
  const content = (table: string) => sql(`SELECT hex(id), price, hex(note) FROM ${table} ORDER BY 1`);

  const formats = { mariadb: "", "mariadb-csv": `FIELDS TERMINATED BY ',' OPTIONALLY ENCLOSED BY '"'` };
  for (const [from, format] of Object.entries(formats)) {
    const file = join(server.folder, from);
    await sql(`SELECT * FROM first INTO OUTFILE '${file}' ${format}`);
    await passThrough(file, from, "mariadb", rows);
    await sql(`TRUNCATE second; LOAD DATA INFILE '${file}.back' INTO TABLE second CHARACTER SET utf8mb4`);
    assert.equal(await content("second"), await content("first"));
  }
});
