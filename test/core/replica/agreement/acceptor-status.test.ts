/** Which stores take part in agreements. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { StorageDamage, type Write } from "../../../../src/core/ports.js";
import { AcceptorStatus } from "../../../../src/core/replica/agreement/acceptor-status.js";

const ACTOR = 7n;

/** A store whose reads do what `durable` does, and the writes that it gets. */
function statusOn(durable: () => Uint8Array | undefined) {
  const written: Write[] = [];
  const commit = (writes: readonly Write[], onDone: (error?: undefined) => void) => {
    written.push(...writes);
    onDone();
  };
  const storage = { durable, commit } as never;
  return { acceptorStatus: new AcceptorStatus({ storage }, () => ACTOR, true), written };
}

test("a store of an earlier release is admitted as an acceptor", () => {
  const { acceptorStatus, written } = statusOn(() => undefined);
  assert.equal(acceptorStatus.isAdmitted, true);
  assert.equal(written.length, 1);
});

test("a node starts although its record cannot be read, and is not admitted", () => {
  const { acceptorStatus, written } = statusOn(() => {
    throw new StorageDamage("a read that failed");
  });
  assert.equal(acceptorStatus.isAdmitted, false);
  assert.deepEqual(written, []);
});
