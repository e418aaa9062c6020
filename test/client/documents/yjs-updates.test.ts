/** Faulty updates of Yjs, the intervals of idle documents, and the warning about other versions of libraries. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as Y from "yjs";
import { Poller, pollTimesOf } from "../../../src/client/documents/channels.js";
import peerVersion from "../../../src/client/documents/peer-version.cjs";
import { warnIfUntested } from "../../../src/client/documents/peers.js";
import { applyAll, checkUpdate, withoutFaults } from "../../../src/client/documents/yjs-updates.js";
import { faultyTyping, textOf, updatesOf } from "./harness.js";

test("the other encoding, bytes that are left over and a change that builds on a later one are refused", () => {
  const [first, second] = updatesOf("ab") as [Uint8Array, Uint8Array];
  for (const update of [first, second, Y.mergeUpdates([first, second])]) checkUpdate("append", update);
  for (const update of [Y.convertUpdateFormatV1ToV2(first), Buffer.concat([first, second])])
    assert.throws(() => checkUpdate("append", update), { code: "bad-request", message: /V2ToV1.*mergeUpdates/ });
  assert.throws(() => checkUpdate("apply", faultyTyping().faulty), /the change 1 of the client 5/);
});

test("whichever byte of a stored update is wrong, the changes that were merged with it are read", () => {
  const good = new Y.Doc();
  good.clientID = 1000;
  const goodUpdates = updatesOf(["good", " work!"], good);
  good.once("update", (update: Uint8Array) => goodUpdates.push(update));
  good.getText("text").delete(9, 1);
  const { first, second } = faultyTyping();
  let reports = 0;
  for (const at of second.keys()) {
    for (let byte = 0; byte < 12; byte++) {
      const damaged = second.with(at, byte);
      try {
        Y.decodeUpdate(damaged);
      } catch {
        // No release has stored such an update.
        continue;
      }
      const stored = withoutFaults(Y.mergeUpdates([...goodUpdates, damaged]), () => reports++);
      const doc = new Y.Doc();
      applyAll(doc, [stored, first], { onError: assert.fail });
      assert.equal(textOf(doc), "good work");
    }
  }
  assert.ok(reports > 0);
});

test("a faulty change that waits in a document does not keep other updates out of it", () => {
  const { first, faulty } = faultyTyping();
  const [good, better] = updatesOf("ab") as [Uint8Array, Uint8Array];
  const doc = new Y.Doc();
  Y.applyUpdate(doc, faulty);
  const errors: Error[] = [];
  applyAll(doc, [better, first, good], { onError: (error) => errors.push(error) });
  assert.equal(textOf(doc), "ab");
  assert.equal(errors.length, 1);
});

test("an idle document is read ever more rarely, unless an interval is given", (context) => {
  context.mock.timers.enable({ apis: ["setTimeout"] });
  const world = {
    afterIdle(delayMs: number, fn: () => void) {
      const timer = setTimeout(fn, delayMs);
      return () => clearTimeout(timer);
    },
  };
  const defaults = { firstMs: 1000, idleMs: 8000 };
  const polls = { growing: [] as number[], fixed: 0 };
  let second = 0;
  const growing = new Poller(pollTimesOf(undefined, defaults), () => polls.growing.push(second), world);
  const fixed = new Poller(pollTimesOf(1000, defaults), () => polls.fixed++, world);
  for (second = 1; second <= 40; second++) {
    context.mock.timers.tick(1000);
    if (second === 25) growing.hurry();
    if (second === 30) for (const poller of [growing, fixed]) poller.stop();
  }
  assert.deepEqual(polls, { growing: [1, 3, 7, 15, 23, 26, 28], fixed: 30 });
});

test("a version of a library that was not run gets one warning, and the installed ones get none", (context) => {
  const warned = context.mock.method(process, "emitWarning", () => {});
  for (const name of ["yjs", "y-protocols", "@hocuspocus/server", "sharedb"] as const) {
    assert.match(peerVersion(name) ?? "", /^\d+\.\d+\./);
    warnIfUntested(name);
  }
  for (const version of ["70.1.0", "70.1.0"]) warnIfUntested("sharedb", version);
  assert.equal(warned.mock.callCount(), 1);
  assert.match(String(warned.mock.calls[0]?.arguments[0]), /not been run with sharedb 70\.1\.0, only with 5, 6, 7/);
});
