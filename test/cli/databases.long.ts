/**
 * A table of awkward values leaves a real PostgreSQL and a real MariaDB, passes through a bucket, and returns equal.
 * Files that an import cannot read are made by their real programs, and the commands that it prints for them are run.
 * CI need not have these programs, so each test is skipped where one is missing.
 */
import assert from "node:assert/strict";
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import {
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, delimiter, join } from "node:path";
import { after, before, type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { gzipSync } from "node:zlib";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { AWKWARD_TEXTS } from "./awkward-texts.js";
import { MAIN, murmur, temporaryFolder } from "./harness.js";

let node: OneNode;
before(async () => {
  node = await startOneNode("redis: { keys: exact }");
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
    this.options = { cwd: this.folder, env: { PATH: PATH.join(delimiter), PGUSER: "owner" } };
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
  readonly paid: boolean | null;
  readonly day: string | null;
  /** Beyond the integers that a double holds, so the import keeps it as text. */
  readonly large: string;
}

const COLUMNS = "id,price,note,paid,day,large";

function rowsOf(texts: readonly string[]): Row[] {
  return [null, ...texts].map((note, at) => ({
    id: `${note}#${at}`,
    price: at % 2 ? -1.234 : null,
    note,
    paid: [true, false, null][at % 3] ?? null,
    day: at % 2 ? null : "2024-02-29 23:59:59.123456",
    large: String(2n ** 63n - 1n - BigInt(at)),
  }));
}

/** Texts go into SQL as hexadecimal digits, so that the test relies on no escapes. */
function insertOf(rows: readonly Row[], literalOf: (hex: string) => string): string {
  const cell = (text: string | null): string => (text === null ? "NULL" : literalOf(Buffer.from(text).toString("hex")));
  const tuples = rows.map(
    ({ id, price, note, paid, day, large }) =>
      `(${cell(id)}, ${price}, ${cell(note)}, ${paid}, ${day && `'${day}'`}, ${large})`,
  );
  return `INSERT INTO first VALUES ${tuples.join()}`;
}

/** Runs a command that must succeed, and must find no escape that the writer never makes. */
async function run(...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await murmur([...words, "--node", node.url]);
  assert.equal(code, 0, stderr);
  assert.doesNotMatch(stderr, /never writes/);
  return stdout;
}

async function expectRows(bucket: string, rows: readonly { readonly id: string }[]): Promise<void> {
  const stored = new Map<string, unknown>();
  for await (const { key, value } of node.db.bucket(bucket).entries()) stored.set(key, value);
  assert.deepEqual(stored, new Map(rows.map((row) => [row.id, row])));
}

/** Imports a dump, expects the rows in its bucket, and exports them to `FILE.back`. */
async function passThrough(file: string, from: string, to: string, types: string, rows: readonly Row[]): Promise<void> {
  await run("import", file, "--bucket", from, "--key", "id", "--from", from, "--types", types, "--columns", COLUMNS);
  await expectRows(from, rows);
  await run("export", from, "--to", to, "--output", `${file}.back`, "--columns", COLUMNS);
}

/** Imports rows of JSON, in which `large` is a number, and expects all its digits. */
async function expectJsonRows(file: string, from: string, rows: readonly Row[], more: object): Promise<void> {
  const bucket = `json-${basename(file)}`;
  await run("import", file, "--bucket", bucket, "--key", "id", "--from", from);
  await expectRows(
    bucket,
    rows.map((row) => ({ ...row, ...more, large: Number(row.large) })),
  );
  const digits = await run("export", bucket, "--to", "mysql", "--columns", "large");
  assert.deepEqual(digits.trim().split("\n").sort(), rows.map(({ large }) => large).sort());
}

let refusals = 0;

/**
 * Expects that a file is named, also from stdin and in gzip, and that nothing is stored. Returns the commands that are
 * printed for the file, and those for the file in gzip.
 */
async function remediesFor(file: string, what: RegExp): Promise<string[][]> {
  const bucket = `refused${refusals++}`;
  const refuse = async (path: string, input?: Buffer): Promise<string[]> => {
    const { code, stderr } = await murmur(
      ["import", path, "--bucket", bucket, "--key", "id", "--node", node.url],
      input,
    );
    assert.equal(code, 2, stderr);
    assert.match(stderr, what);
    await expectRows(bucket, []);
    return stderr.split("\n").flatMap((line) => (line.startsWith("  ") ? line.trim() : []));
  };
  if (statSync(file).isDirectory()) return [await refuse(file)];
  await refuse("-", readFileSync(file));
  writeFileSync(`${file}.gz`, gzipSync(readFileSync(file)));
  return [await refuse(file), await refuse(`${file}.gz`)];
}

const SMALL = [{ id: "1", note: "C:\\new" }];

/** Runs printed commands in a new folder, with `words` for their placeholders, and expects that they import SMALL. */
async function follow(commands: readonly string[], words: Readonly<Record<string, string>> = {}): Promise<void> {
  const bucket = `followed${refusals++}`;
  const all = { ...words, "…": `--bucket ${bucket} --key id --node ${node.url}` };
  await shell(Object.entries(all).reduce((text, [from, to]) => text.replaceAll(from, to), commands.join("\n")));
  await expectRows(bucket, SMALL);
}

async function shell(script: string, cwd = temporaryFolder()): Promise<void> {
  const prelude = `murmur() { '${process.execPath}' '${MAIN}' "$@"; }`;
  const options = { cwd, env: { PATH: PATH.join(delimiter) }, timeout: 120_000 };
  await promisify(execFile)("sh", ["-ec", `${prelude}\n${script}`], options);
}

test("PostgreSQL", needs("postgres", "initdb", "psql", "pg_dump", "pg_restore"), async (context) => {
  const server = new Server(context);
  const sql = (text: string) => server.run("psql", "-XAtq", "-h", server.folder, "-d", "postgres", "-c", text);
  await server.run("initdb", "--no-sync", "--encoding=UTF8", "--username=owner", "data");
  await server.start("postgres", ["-F", "-D", "data", "-k", server.folder, "-h", ""], sql);

  const rows = rowsOf(AWKWARD_TEXTS);
  await sql("CREATE TABLE first (id text, price numeric, note text, paid boolean, day timestamp, large bigint)");
  await sql("CREATE TABLE second (LIKE first)");
  await sql(insertOf(rows, (hex) => `convert_from(decode('${hex}', 'hex'), 'UTF8')`));
  const content = (table: string) => sql(`SELECT row_to_json(t) FROM ${table} t ORDER BY id`);
  const formats = Object.entries({ postgres: "", "postgres-csv": "CSV" });

  await context.test("a table returns equal", async () => {
    for (const [from, format] of formats) {
      const file = join(server.folder, from);
      await sql(`COPY first TO '${file}' ${format}`);
      await passThrough(file, from, "database", "auto", rows);
      await sql(`TRUNCATE second; COPY second FROM '${file}.back' CSV HEADER`);
      assert.equal(await content("second"), await content("first"));
    }
  });

  await context.test("rows of JSON come in with their arrays and jsonb", async () => {
    const more = `ARRAY['a,b', '"'] AS tags, '{"path": "C:\\\\new"}'::jsonb AS doc`;
    const expected = rows.map((row) => ({ ...row, day: row.day?.replace(" ", "T") ?? null }));
    for (const [from, format] of formats) {
      const file = join(server.folder, `${from}.json`);
      await sql(`COPY (SELECT row_to_json(t) FROM (SELECT *, ${more} FROM first) t) TO '${file}' ${format} HEADER`);
      await expectJsonRows(file, from, expected, { tags: ["a,b", '"'], doc: { path: "C:\\new" } });
    }
  });

  await context.test("each format of pg_dump is named, and its remedy works", async () => {
    await sql("CREATE TABLE small AS SELECT 1 AS id, 'C:\\new' AS note");
    const words = { DATABASE: `'host=${server.folder} user=owner dbname=postgres'`, TABLE: "small" };
    const names = {
      plain: /a dump in SQL/,
      custom: /an archive of pg_dump/,
      tar: /a tar archive of pg_dump/,
      directory: /a folder of pg_dump/,
    };
    for (const [format, what] of Object.entries(names)) {
      await server.run("pg_dump", "-h", server.folder, "-t", "small", `--format=${format}`, "-f", format, "postgres");
      for (const commands of await remediesFor(join(server.folder, format), what)) {
        await sql("DROP TABLE small");
        await follow(commands, words);
      }
    }
    await sql(`COPY small TO '${server.folder}/binary' BINARY`);
    const [commands = []] = await remediesFor(join(server.folder, "binary"), /binary format of PostgreSQL's COPY/);
    await follow(commands, words);
  });
});

test("MariaDB", needs("mariadbd", "mariadb", "mariadb-dump", "mysql"), async (context) => {
  const server = new Server(context);
  const own = ["--no-defaults", `--socket=${server.folder}/socket`];
  const anywhere = (text: string) => server.run("mariadb", ...own, "--default-character-set=utf8mb4", "-Ne", text);
  const sql = (text: string) => anywhere(`USE shop; ${text}`);
  const small = ["--skip-networking", "--skip-grant-tables", "--skip-innodb", "--default-storage-engine=MyISAM"];
  await server.start("mariadbd", [...own, `--datadir=${server.folder}/data`, ...small], anywhere);

  const rows = rowsOf([...AWKWARD_TEXTS, "\u00001"]);
  await anywhere("CREATE DATABASE shop CHARACTER SET utf8mb4");
  await sql(
    "CREATE TABLE first (id text, price decimal(9, 3), note text, paid boolean, day datetime(6), large bigint)",
  );
  await sql("CREATE TABLE second LIKE first");
  await sql(insertOf(rows, (hex) => `x'${hex}'`));
  const content = (table: string) => sql(`SELECT hex(id), price, hex(note), paid, day, large FROM ${table} ORDER BY 1`);
  const formats = Object.entries({ mariadb: "", "mariadb-csv": `FIELDS TERMINATED BY ',' OPTIONALLY ENCLOSED BY '"'` });

  await context.test("a table returns equal", async () => {
    for (const [from, format] of formats) {
      const file = join(server.folder, from);
      await sql(`SELECT * FROM first INTO OUTFILE '${file}' ${format}`);
      await passThrough(file, from, "mariadb", "auto,paid:boolean", rows);
      for (const place of ["", "LOCAL"]) {
        await sql(`TRUNCATE second; LOAD DATA ${place} INFILE '${file}.back' INTO TABLE second CHARACTER SET utf8mb4`);
        assert.equal(await content("second"), await content("first"));
      }
    }
  });

  await context.test("rows of JSON come in, from INTO OUTFILE and from the client", async () => {
    const fields = "'id', id, 'price', price, 'note', note, 'paid', paid = 1, 'day', day, 'large', large";
    const select = `SELECT JSON_OBJECT(${fields}) FROM first`;
    for (const [from, format] of formats) {
      const file = join(server.folder, `${from}.json`);
      await sql(`${select} INTO OUTFILE '${file}' ${format}`);
      await expectJsonRows(file, from, rows, {});
    }
    writeFileSync(join(server.folder, "batch"), await sql(select));
    await expectJsonRows(join(server.folder, "batch"), "mariadb", rows, {});
  });

  await context.test("a file of mariadb-dump is named, and its remedy works", async () => {
    await sql("CREATE TABLE small AS SELECT 1 AS id, 'C:\\\\new' AS note");
    await server.run("mariadb-dump", ...own, "--result-file=shop.sql", "shop", "small");
    const words = {
      "mysql DATABASE": `mysql ${own.join(" ")} shop`,
      "/tmp/TABLE": `${server.folder}/small`,
      TABLE: "small",
      NAMES: "id,note",
    };
    for (const commands of await remediesFor(join(server.folder, "shop.sql"), /a dump in SQL/)) {
      await sql("DROP TABLE small");
      rmSync(join(server.folder, "small.tsv"), { force: true });
      await follow(commands, words);
    }
  });
});

test(
  "a snapshot of Redis is named, and its remedy brings the keys",
  needs("redis-server", "redis-cli"),
  async (context) => {
    const server = new Server(context);
    const redis = (text: string) => server.run("redis-cli", "-s", "socket", ...text.split(" "));
    const ready = async () => ((await redis("PING")) === "PONG" ? "1" : "");
    await server.start("redis-server", ["--port", "0", "--unixsocket", "socket"], ready);
    for (const command of [
      "SET text a EX 9999",
      "HSET hash a 1",
      "SADD set a",
      "ZADD ranks 1.5 a",
      "-n 3 SET other b",
      "SAVE",
    ])
      await redis(command);

    const ours = (text: string) => server.run("redis-cli", "-p", String(node.port), ...text.split(" "));
    for (const commands of await remediesFor(join(server.folder, "dump.rdb"), /a snapshot of Redis/)) {
      await shell(commands.join("\n").replace("NODE_PORT", String(node.port)));
      for (const read of [
        "GET text",
        "PEXPIRETIME text",
        "HGETALL hash",
        "SMEMBERS set",
        "ZSCORE ranks a",
        "-n 3 GET other",
      ])
        assert.equal(await ours(read), await redis(read), read);
      await ours("FLUSHALL");
    }
  },
);

const PACKERS: readonly [program: string, command: string, what: RegExp][] = [
  ["xz", "xz < small.csv > packed", /compressed with xz/],
  ["bzip2", "bzip2 < small.csv > packed", /compressed with bzip2/],
  ["zstd", "zstd < small.csv > packed", /compressed with zstd/],
  ["lz4", "lz4 < small.csv > packed", /compressed with lz4/],
  ["tar", "tar -cf packed small.csv", /a tar archive/],
  ["zip", "zip packed.zip small.csv && mv packed.zip packed", /a ZIP file/],
];

for (const [program, command, what] of PACKERS) {
  test(
    `a file of ${program} is named, and its remedy works`,
    needs(program, ...(program === "zip" ? ["unzip"] : [])),
    async () => {
      const folder = temporaryFolder();
      writeFileSync(join(folder, "small.csv"), "id,note\n1,C:\\new\n");
      await shell(command, folder);
      for (const commands of await remediesFor(join(folder, "packed"), what))
        await follow(commands.join().includes("…") ? commands : [...commands, "murmur import small.csv …"]);
    },
  );
}
