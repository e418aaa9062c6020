/** The commands for backups and tokens, on files and fake nodes: several hosts, revocations, the last administrator. */
import assert from "node:assert/strict";
import { closeSync, openSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { test } from "node:test";
import { backupsIn, NewBackup } from "../../src/backup/backup-folder.js";
import { within } from "../../src/cli/invocation.js";
import { keepOutputPrivate } from "../../src/cli/setup/private-files.js";
import { POSIX } from "../posix.js";
import { Machine } from "./backup-machine.js";
import { FakeNode, murmur, reply, temporaryFolder } from "./harness.js";

test("a restore keeps the revocations of the data that it replaces, and names the tokens", async () => {
  const machine = new Machine();
  machine.store("n1", ["left", "shop"]);
  await machine.run("backup");
  machine.store("n1", ["new", "shop"], ["left"]);
  machine.store("n1.of-a-test", [], ["shop"], "other");
  const { stdout, stderr } = await machine.run("restore", "n1", "--replace");
  assert.deepEqual(machine.tokensOf("n1"), [["shop"], ["left"]]);
  assert.match(stdout, /\nvalid tokens: admin \(admin\), shop \(read\)\n/);
  assert.match(stderr, /still revoked: left\ncreated since the backup, and not in the restored data: new\n/);
});

test("without the old disk, a restore takes revocations from later backups, also of other nodes", async () => {
  const machine = new Machine();
  machine.store("n1", ["left"]);
  await machine.run("backup", "n1");
  machine.store("n2", [], ["admin", "left"]);
  await machine.run("backup", "n2");
  rmSync(join(machine.folder, "data"), { recursive: true });
  const { stdout, stderr } = await machine.run("restore", "n1");
  assert.deepEqual(machine.tokensOf("n1"), [[], ["admin", "left"]]);
  assert.match(stdout, /valid tokens: none/);
  assert.match(stderr, /no token of an administrator is left; `murmur token create NEW-NAME --role admin --file/);
});

test("a store that cannot be read does not stop its restore, and is named", async () => {
  const machine = new Machine();
  machine.store("n1", ["left"]);
  await machine.run("backup");
  writeFileSync(machine.storeOf("n1"), "no database".repeat(100));
  const { tokens } = JSON.parse((await machine.run("restore", "n1", "--replace", "--json")).stdout);
  assert.deepEqual(
    tokens.valid.map(({ id }: { id: string }) => id),
    ["admin", "left"],
  );
  assert.match(tokens.unread.join(), /n1.store\.db/);
});

test("hosts that back up into one folder at once each take their own node, in turn", async () => {
  const backups = temporaryFolder();
  const machines = [1, 2, 3].map(() => new Machine(backups));
  for (const [index, machine] of machines.entries()) machine.store(`n${index + 1}`, ["shop"]);
  const running = new NewBackup(backups, "shop", Date.now());
  const config = join(machines[0]?.folder as string, "cluster.yaml");
  const refused = await murmur(["backup", backups, "--timeout", "0s", "--config", config]);
  assert.deepEqual([refused.code, /another backup .* is running/.test(refused.stderr)], [1, true]);
  running.finish();
  const [first] = await Promise.all(machines.map((machine) => machine.run("backup")));
  assert.match(first?.stderr ?? "", /on other hosts: n2, n3.*restore \S+ n1 /s);
  assert.deepEqual(
    backupsIn(backups)
      .flatMap(({ nodes }) => Object.keys(nodes))
      .sort(),
    ["n1", "n2", "n3"],
  );
  assert.ok(!readdirSync(backups).includes("unfinished"));
});

test("the last token of an administrator is revoked only with --force", async (context) => {
  const node = await FakeNode.start();
  context.after(() => node.stop());
  const tokens = [
    { id: "root", roles: ["admin"] },
    { id: "carts", roles: ["admin:carts"] },
    { id: "old", roles: ["admin"], expiresAt: "2020-01-01T00:00:00.000Z" },
  ];
  node.instead = (_asked, response) => reply(response, 200, { tokens, missing: [] });
  const revoke = async (...words: string[]) => {
    const { code, stderr } = await murmur(["token", "revoke", ...words, "--node", node.url]);
    return `${code} ${node.last.method} ${stderr}`;
  };
  assert.match(await revoke("root"), /^1 GET .*last token of an administrator.*--force/);
  assert.match(await revoke("root", "--force"), /^0 DELETE no token of an administrator is left/);
  assert.equal(await revoke("old"), "0 DELETE ");
  tokens.push({ id: "second", roles: ["read", "admin"] });
  assert.equal(await revoke("root"), "0 DELETE ");
});

test("the new file that gets a token becomes private, and a log keeps its mode", POSIX, () => {
  const modeAfter = (content: string) => {
    const file = join(temporaryFolder(), "shop.token");
    writeFileSync(file, content, { mode: 0o644 });
    const fd = openSync(file, "a");
    const before = statSync(file).mode;
    const stream = Object.assign(new PassThrough(), { fd });
    within({ stdin: stream, stdout: stream, stderr: stream, env: {} }, keepOutputPrivate);
    closeSync(fd);
    return [before & 0o777, statSync(file).mode & 0o777];
  };
  assert.equal(modeAfter("")[1], 0o600);
  const [before, after] = modeAfter("a line\n");
  assert.equal(after, before);
});
