/** What `murmur backup` makes of a node's responses about its hold. cluster/bank.long.ts has real nodes. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { noteOf } from "../../src/core/replica/store-notes.js";
import { connect, lockDirectory } from "../../src/machine/storage/open.js";
import { Machine } from "./backup-machine.js";

type FakeResponse = readonly [status: number, body: object];

const held = (id: string, more: object = {}): FakeResponse => [
  200,
  { id, failures: [], held: false, awaited: [], ...more },
];

/** A machine whose store has seen transactions, and whose node gives these responses one after another. */
async function machineWith(context: TestContext, responses: FakeResponse[]): Promise<Machine> {
  const server = createServer((_request, response) => {
    const [status, body] = responses.shift() ?? [500, {}];
    response.writeHead(status, { connection: "close" }).end(JSON.stringify(body));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  context.after(() => server.close());
  const machine = new Machine();
  const node = `{ id: n1, host: 127.0.0.1, http: ${(server.address() as AddressInfo).port}, peer: 2 }`;
  writeFileSync(join(machine.folder, "cluster.yaml"), `cluster: shop\nreplication: 1\nnodes: [${node}]\n`);
  machine.store("n1", []);
  const store = connect(machine.storeOf("n1"));
  const { key, value } = noteOf("transactions");
  store.prepare("INSERT INTO rows VALUES (?, ?)").run(key, value);
  store.close();
  const running = lockDirectory(dirname(machine.storeOf("n1")));
  context.after(() => running.close());
  return machine;
}

const NO_TOKEN: FakeResponse = [401, { code: "unauthorized" }];
const WITHOUT_HOLD: readonly [what: string, responses: FakeResponse[], reason: RegExp][] = [
  ["without a token", [NO_TOKEN, NO_TOKEN], /needs a token: .*--token-file/],
  ["whose hold was broken", [held("a"), held("b")], /the hold ran out/],
  ["that loses a member", [held("a"), held("b", { failures: ["n2 is late"] })], /n2 is late/],
];

for (const [what, responses, reason] of WITHOUT_HOLD) {
  test(`a backup ${what} is kept, fails, and records why it had no hold`, async (context) => {
    const machine = await machineWith(context, responses);
    const { code, stdout, stderr } = await machine.attempt("backup", "--json");
    const { ok, format, hold } = JSON.parse(stdout);
    assert.deepEqual([code, ok, format, hold.id], [1, false, 9, null]);
    assert.match(hold.reason, reason);
    assert.match(stderr, /the backup is kept, but a restore may have half a transaction/);
  });
}

test("--together takes the hold before its turn in the folder, and names a host that has not come", async (context) => {
  const awaited = ["n2"];
  const machine = await machineWith(context, [held("a"), held("a", { held: true, awaited }), held("b", { awaited })]);
  const lock = lockDirectory(machine.backups);
  const { code, stderr } = await machine.attempt("backup", "--together", "--timeout", "1ms");
  lock.close();
  assert.equal(code, 1);
  assert.match(stderr, /has ended without a backup of n2.*another backup/s);
});
