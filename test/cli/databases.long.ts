/**
 * A table of awkward values leaves a real PostgreSQL and a real MariaDB, passes through a bucket, and returns equal.
 * Files that an import cannot read are made by their real programs, and the commands that it prints for them are run.
 * CI need not have these programs, so each test is skipped where one is missing.
 */
import assert from "node:assert/strict";
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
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
  // An export is private to its owner, and the server runs as another user.
  chmodSync(`${file}.back`, 0o644);
}

/** Imports rows of JSON, in which `large` is a number, and expects all its digits. */
async function expectJsonRows(file: string, from: string, rows: readonly Row[], more: object): Promise<void> {
  const bucket = `json-${basename(file)}`;
  await run("import", file, "--bucket", bucket, "--key", "id", "--from", from);
  await expectRows(
    bucket,
    rows.map((row) => ({ ...row, ...more, large: BigInt(row.large) })),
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

/** Runs printed commands in a new folder, with `words` for their placeholders, and expects that they import the rows. */
async function follow(
  commands: readonly string[],
  words: Readonly<Record<string, string>> = {},
  rows: readonly { readonly id: string }[] = SMALL,
): Promise<void> {
  const bucket = `followed${refusals++}`;
  const all = { ...words, "…": `--bucket ${bucket} --key id --node ${node.url}` };
  await shell(Object.entries(all).reduce((text, [from, to]) => text.replaceAll(from, to), commands.join("\n")));
  await expectRows(bucket, rows);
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
    await sql("CREATE TABLE small (id int, note text GENERATED ALWAYS AS ('C:\\new') STORED)");
    await sql("INSERT INTO small VALUES (1)");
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

  await context.test("a file of mariadb-dump is named, and its remedy works", () =>
    followMysqlDump(server, own, "mariadb-dump"),
  );
});

const NOTES = [null, ...AWKWARD_TEXTS, "a\0b"].map((note, at) => ({ id: String(at), note }));

function hexLiteral(text: string | null): string {
  return text === null ? "NULL" : `x'${Buffer.from(text).toString("hex")}'`;
}

/** `own` are the options that lead to the server, which has the database `shop`. */
async function followMysqlDump(
  server: Server,
  own: readonly string[],
  program: string,
  ...options: string[]
): Promise<void> {
  const sql = (text: string) => server.run("mysql", ...own, "shop", "-e", text);
  await sql("CREATE TABLE notes (id text, note text, photo blob)");
  await sql(`INSERT INTO notes VALUES ${NOTES.map(({ id, note }) => `(${id}, ${hexLiteral(note)}, x'ff00')`).join()}`);
  await server.run(program, ...own, ...options, "--result-file=shop.sql", "shop", "notes");

  const fields = "'id', id, 'note', note, 'photo', HEX(photo)";
  const words = { "mysql DATABASE": `mysql ${own.join(" ")} shop`, TABLE: "notes", FIELDS: fields };
  const rows = NOTES.map((row) => ({ ...row, photo: "FF00" }));
  for (const commands of await remediesFor(join(server.folder, "shop.sql"), /a dump in SQL/)) {
    await sql("DROP TABLE notes");
    await follow(commands, words, rows);
  }

  // The second header is so long that it is cut.
  for (const indent of ["\t", " ".repeat(60)]) {
    const select = `SELECT JSON_OBJECT(\n${fields.replaceAll(", ", `,\n${indent}`)}\n) FROM notes`;
    const client = `mysql DATABASE --default-character-set=utf8mb4 -e "${select}" > rows.json`;
    await follow([client, "murmur import rows.json --from mysql …"], words, rows);
  }
}

// MariaDB has programs with the first three names too.
test("MySQL", needs("mysqld", "mysql", "mysqldump", "mysql_config_editor"), async (context) => {
  const server = new Server(context);
  const data = ["--no-defaults", `--datadir=${server.folder}/data`];
  const socket = `--socket=${server.folder}/socket`;
  const own = ["--no-defaults", socket, "--user=root"];
  const sql = (text: string) => server.run("mysql", ...own, "-Ne", text);
  await server.run("mysqld", ...data, "--initialize-insecure");
  await server.start("mysqld", [...data, socket, "--skip-networking", "--mysqlx=0"], sql);
  await sql("CREATE DATABASE shop");
  // The server also plays the spare one, and would refuse the ids of its own transactions.
  await followMysqlDump(server, own, "mysqldump", "--set-gtid-purged=OFF");
});

test("the remedies for SQLite keep texts, digits and BLOBs", needs("sqlite3", "python3"), async () => {
  const folder = temporaryFolder();
  const tuples = NOTES.map(({ id, note }) => `(${id}, CAST(${hexLiteral(note)} AS text), 0.99, 0.1 + 0.2, x'ff00')`);
  const table = `CREATE TABLE notes (id text, note, price, sum, photo); INSERT INTO notes VALUES ${tuples.join()}`;
  await shell(`sqlite3 shop.db "${table}"`, folder);
  const rows = NOTES.map((row) => ({ ...row, price: 0.99, sum: 0.1 + 0.2, photo: "ff00" }));
  for (const commands of await remediesFor(join(folder, "shop.db"), /a database of SQLite/))
    await follow([...commands, `grep -F '"price": 0.99,' notes.json`], { TABLE: "notes" }, rows);

  await shell(`sqlite3 small.db "CREATE TABLE small AS SELECT '1' AS id, 'C:\\new' AS note" .dump > dump`, folder);
  const [commands = []] = await remediesFor(join(folder, "dump"), /a dump in SQL/);
  await follow(commands, { TABLE: "small" });
});

/** Redis 6.2.6 has rewritten this AOF while `n` and `gone` were 1. Later came INCRBY n 100, DEL gone and SET late 1. */
const AOF_OF_REDIS_6 = [
  "UkVESVMwMDA5+glyZWRpcy12ZXIFNi4yLjb6CnJlZGlzLWJpdHPAQPoFY3RpbWXCmtI4a/oIdXNlZC1tZW3C0FENAPoMYW9mLXByZWFtYmxlwAH+",
  "APsGAvzRuvbVogEAAAAFc2hvcnTAAQADYmluAv8A/Mk9j9aiAQAAAAFlwAEABGdvbmXAAQ0BaBAQAAAADQAAAAIAAAFhA/L/AAFuwAH/b2fXkCnm",
  "ULoqMg0KJDYNClNFTEVDVA0KJDENCjANCioyDQokNw0KcGVyc2lzdA0KJDUNCnNob3J0DQoqMw0KJDYNCmluY3JieQ0KJDENCm4NCiQzDQoxMDAN",
  "CioyDQokMw0KZGVsDQokNA0KZ29uZQ0KKjENCiQ1DQpNVUxUSQ0KKjMNCiQzDQpzZXQNCiQ0DQpsYXRlDQokMQ0KMQ0KKjQNCiQ0DQpoc2V0DQok",
  "MQ0KaA0KJDENCmINCiQxDQoyDQoqMQ0KJDQNCmV4ZWMNCiozDQokNA0Kc2FkZA0KJDENCnMNCiQxDQp4DQoqNA0KJDQNCnphZGQNCiQxDQp6DQok",
  "Mw0KMS41DQokMQ0KbQ0KKjENCiQ1DQpNVUxUSQ0KKjQNCiQzDQpTRVQNCiQxDQpmDQokMTkNCjAuMTAwMDAwMDAwMDAwMDAwMDENCiQ3DQpLRUVQ",
  "VFRMDQoqMQ0KJDQNCkVYRUMNCioyDQokNg0KU0VMRUNUDQokMQ0KMw0KKjMNCiQzDQpzZXQNCiQxDQpvDQokMQ0KMQ0K",
].join("");

test("Redis", needs("redis-server", "redis-cli"), async (context) => {
  const server = new Server(context);
  const redis = (text: string) => server.run("redis-cli", "-s", "socket", ...text.split(" "));
  const ours = (text: string) => server.run("redis-cli", "-p", String(node.port), ...text.split(" "));
  const ready = async () => ((await redis("PING")) === "PONG" ? "1" : "");
  await server.start("redis-server", ["--port", "0", "--unixsocket", "socket", "--appendonly", "yes"], ready);
  for (const command of ["SET text a EX 9999", "HSET hash a 1", "MSET n 1 gone 1", "BGREWRITEAOF"])
    await redis(command);
  await eventually(
    () => redis("INFO"),
    (info) => info.includes("aof_rewrite_in_progress:0"),
  );
  for (const command of ["INCRBY n 100", "DEL gone", "SADD set a", "ZADD ranks 1.5 a", "-n 3 SET other b", "SAVE"])
    await redis(command);

  async function replay(commands: readonly string[] = []): Promise<void> {
    await ours("FLUSHALL");
    // A user's shell goes on after a failure.
    await shell(["set +e", ...commands].join("\n").replace("NODE_PORT", String(node.port)));
  }
  async function expectSameKeys(): Promise<void> {
    const reads = ["MGET text n gone", "PEXPIRETIME text", "HGETALL hash", "SMEMBERS set", "ZSCORE ranks a"];
    for (const read of [...reads, "-n 3 GET other"]) assert.equal(await ours(read), await redis(read), read);
  }

  await context.test("the remedy for a snapshot in gzip brings its keys", async () => {
    const [, commands] = await remediesFor(join(server.folder, "dump.rdb"), /a snapshot of Redis/);
    await replay(commands);
    await expectSameKeys();
  });

  await context.test("the folder of an AOF and each file in it get the remedy for the whole", async () => {
    const folder = join(server.folder, "appendonlydir");
    const [commands = []] = await remediesFor(folder, /a folder with Redis' AOF/);
    await replay(commands);
    await expectSameKeys();
    for (const path of [server.folder, ...readdirSync(folder).map((name) => join(folder, name))]) {
      const { stderr } = await murmur(["import", path, "--bucket", "parts", "--node", node.url]);
      for (const command of commands) assert.ok(stderr.includes(command), stderr);
    }
  });

  await context.test("an AOF of Redis 6 keeps the writes behind its snapshot", async () => {
    const file = join(temporaryFolder(), "appendonly.aof");
    writeFileSync(file, AOF_OF_REDIS_6, "base64");
    await replay((await remediesFor(file, /with later commands \(AOF\)/))[0]);
    assert.equal(await ours("MGET n gone late"), "101\n\n1");
  });

  await context.test("a spare server that is too old ends the commands with its reason", async () => {
    const file = join(temporaryFolder(), "dump.rdb");
    writeFileSync(file, "REDIS0999\xff", "latin1");
    const [commands] = await remediesFor(file, /a snapshot of Redis/);
    await assert.rejects(replay(commands), { code: 1, stdout: /RDB format version 999/ });
  });
});

test("a table in one row, as json_agg writes it, is rejected within a small heap", needs("sh"), async () => {
  const folder = temporaryFolder();
  writeFileSync(join(folder, "users.json"), `[${'{"id":1}, \\n '.repeat(3_000_000)}{"id":2}]\n`);
  const command = `murmur import users.json --from postgres --bucket long --key id --node ${node.url}`;
  await assert.rejects(shell(`export NODE_OPTIONS=--max-old-space-size=128\n${command}`, folder), {
    code: 1,
    stderr: /users\.json:1: longer than 8,388,608 bytes/,
  });
});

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

test(
  "the remedy for a tar archive works with a compression that tar does not detect",
  needs("tar", "lz4"),
  async () => {
    const folder = temporaryFolder();
    writeFileSync(join(folder, "small.csv"), "id,note\n1,C:\\new\n");
    await shell("tar -cf - small.csv | lz4 > small.tar.lz4", folder);
    const [commands = []] = await remediesFor(join(folder, "small.tar.lz4"), /compressed with lz4/);
    await follow([...commands, "murmur import small.csv …"]);
  },
);
