/** Servers on `localhost`, which has two addresses where the machine has IPv4 and IPv6. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type Server } from "node:net";
import { networkInterfaces } from "node:os";
import { test } from "node:test";
import { Listener } from "../../../src/machine/system/listener.js";

const own = Object.values(networkInterfaces()).flatMap((each) => each?.map(({ address }) => address) ?? []);
const addresses = ["127.0.0.1", "::1"].filter((address) => own.includes(address));

function greeting(): Server {
  return createServer((socket) => socket.end("hello"));
}

function listen(listener: Listener, host: string, port: number): Promise<NodeJS.ErrnoException | undefined> {
  return new Promise((resolve) => listener.listen(host, port, 511, resolve));
}

function close(listener: Listener): Promise<void> {
  return new Promise((resolve) => listener.close(resolve));
}

async function greetingOf(host: string, port: number): Promise<string> {
  const socket = connect(port, host);
  const [data] = await once(socket, "data");
  return String(data);
}

test("a server on localhost has all its addresses, and closes them together", async () => {
  const listener = new Listener(greeting(), false);
  assert.equal(await listen(listener, "localhost", 0), undefined);
  const port = listener.port as number;
  for (const address of addresses) assert.equal(await greetingOf(address, port), "hello", address);
  await close(listener);
  for (const address of addresses) await assert.rejects(greetingOf(address, port), { code: "ECONNREFUSED" }, address);
});

test("a server on :: has the addresses of IPv4 too", async () => {
  const listener = new Listener(greeting(), false);
  assert.equal(await listen(listener, "::", 0), undefined);
  for (const address of addresses) assert.equal(await greetingOf(address, listener.port as number), "hello", address);
  await close(listener);
});

test("a port that another program has on one of the addresses is an error, and none is kept", async () => {
  for (const address of addresses) {
    const other = new Listener(greeting(), false);
    await listen(other, address, 0);
    const port = other.port as number;
    const listener = new Listener(greeting(), false);
    const error = await listen(listener, "localhost", port);
    assert.deepEqual([error?.code, (error as { address?: string }).address], ["EADDRINUSE", address]);
    for (const free of addresses.filter((each) => each !== address)) {
      await assert.rejects(greetingOf(free, port), { code: "ECONNREFUSED" });
    }
    await close(other);
  }
});

test("a server that never listened is closed at once", () => close(new Listener(greeting(), false)));
