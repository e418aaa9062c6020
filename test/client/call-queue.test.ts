/** How the calls of one client wait for each other. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { CallQueue, CallTicket, withTicket } from "../../src/client/conditional/call-queue.js";
import { MurmurError } from "../../src/client/errors.js";
import type { ClientLimits } from "../../src/client/limits.js";
import { SimWorld } from "./sim-world.js";

const keys = (...names: string[]) => names.map((key) => ({ bucket: "shop", key }));
const STOCK = keys("stock");
const newParts = () => ({ world: new SimWorld(), limits: {} as ClientLimits, callQueue: new CallQueue() });
const soon = (ticket: Promise<boolean>) => Promise.race([ticket, new Promise((end) => setImmediate(end, "waits"))]);

test("calls that only read a common key do not wait for each other, but its writer does", async () => {
  const deps = newParts();
  const write = (key: string) => soon(new CallTicket(deps, undefined).beforeWrite(STOCK, keys(key)));
  assert.deepEqual(await Promise.all(["a", "b", "stock", "c"].map(write)), [true, true, "waits", "waits"]);
});

test("a function that does not return holds up the others for a second", async () => {
  const deps = newParts();
  const first = new CallTicket(deps, undefined);
  await first.beforeWrite(STOCK, STOCK);
  await first.beforeNextRun(1);
  const second = new CallTicket(deps, undefined).beforeWrite(STOCK, STOCK);
  assert.equal(await soon(second), "waits");
  assert.equal(await soon(deps.world.passing(1000, second)), true);
});

test("a signal ends one wait, and an outage ends all", async () => {
  const deps = newParts();
  const controller = new AbortController();
  const first = withTicket(deps, {}, async (ticket) => {
    await ticket.beforeWrite(STOCK, STOCK);
    controller.abort(new Error("no longer wanted"));
    await assert.rejects(aborted, /no longer wanted/);
    throw new MurmurError({ code: "timeout", detail: "no answer" });
  });
  const aborted: Promise<boolean> = withTicket(deps, controller, (ticket) => ticket.beforeWrite(STOCK, STOCK));
  const others = [1, 2].map(() => new CallTicket(deps, undefined).beforeWrite(STOCK, STOCK));
  await assert.rejects(first, { code: "timeout" });
  assert.deepEqual(await Promise.all(others.map(soon)), [true, true]);
});
