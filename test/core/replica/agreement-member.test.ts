/** Which stores take part in agreements. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { StorageDamage, type Write } from "../../../src/core/ports.js";
import { AgreementMember } from "../../../src/core/replica/agreement-member.js";

const ACTOR = 7n;

/** A store whose reads do what `durable` does, and the writes that it gets. */
function memberOn(durable: () => Uint8Array | undefined) {
  const written: Write[] = [];
  const commit = (writes: readonly Write[], onDone: (error?: undefined) => void) => {
    written.push(...writes);
    onDone();
  };
  const storage = { durable, commit } as never;
  return { member: new AgreementMember({ storage }, () => ACTOR, true), written };
}

test("a store of an earlier release becomes a member", () => {
  const { member, written } = memberOn(() => undefined);
  assert.equal(member.isMember, true);
  assert.equal(written.length, 1);
});

test("a node starts although its record cannot be read, and is no member", () => {
  const { member, written } = memberOn(() => {
    throw new StorageDamage("a read that failed");
  });
  assert.equal(member.isMember, false);
  assert.deepEqual(written, []);
});
