/** The address of a node that has a path, as behind a gateway. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { MurmurClient } from "../../src/client/client.js";

test("a path gets one warning, and the errors of a gateway name it", async (context) => {
  const gateway = createServer((_request, response) => response.writeHead(404).end("<h1>Not Found</h1>"));
  await once(gateway.listen(0, "127.0.0.1"), "listening");
  const origin = `http://127.0.0.1:${(gateway.address() as AddressInfo).port}`;
  const warn = context.mock.method(process, "emitWarning", () => {});
  const clients = ["/", "/db", "/db"].map((path) => new MurmurClient({ nodes: [origin + path], timeoutMs: 30_000 }));
  context.after(async () => {
    await Promise.all(clients.map((client) => client.close()));
    gateway.close();
  });
  assert.equal(warn.mock.callCount(), 1);
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /ignores the path \/db of /);
  const [plain, db] = clients as [MurmurClient, MurmurClient];
  const calls = [
    () => db.bucket("users").get("ada"),
    () => db.listBuckets(),
    () => db.transaction((tx) => tx.get("users", "ada")),
  ];
  for (const call of calls)
    await assert.rejects(call, { detail: /answered 404: the client ignores the path \/db of / });
  await assert.rejects(plain.bucket("users").get("ada"), { detail: /answered 404, but is not a MurmurDB node/ });
});
