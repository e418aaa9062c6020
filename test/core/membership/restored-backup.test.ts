/** Which backups two restored nodes accept of each other. cluster/upgrade/own-directories.long.ts has real nodes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { misfitOf, type RestoredBackup, restoredBackupIn } from "../../../src/core/membership/restored-backup.js";

type Fields = Partial<RestoredBackup>;

const backup = (fields: Fields) => restoredBackupIn({ time: "night", hasHadTransactions: true, ...fields });
const stopped = (fromMs: number, toMs: number): Fields => ({ stopped: { fromMs, toMs } });
const PLAIN = { hasHadTransactions: false };

const CASES: readonly [what: string, one: Fields, other: Fields, fits: boolean][] = [
  ["with one hold", { hold: "a" }, { hold: "a", time: "later" }, true],
  ["with different holds", { hold: "a" }, { hold: "b" }, false],
  ["without holds", {}, {}, false],
  ["without transactions", PLAIN, { ...PLAIN, hold: "b" }, true],
  ["from before and after the first transaction", PLAIN, { hold: "b" }, false],
  ["of a stopped cluster", stopped(1, 5), stopped(4, 9), true],
  ["of two stops", stopped(1, 3), stopped(4, 9), false],
  ["of a stopped and a running node", stopped(1, 3), { hold: "a" }, false],
  ["with different layouts", { ...PLAIN, layoutVersion: 1 }, { ...PLAIN, layoutVersion: 2 }, false],
  ["whose layouts a restore has compared", { ...PLAIN, layoutVersion: 1 }, PLAIN, true],
  ["of which one has missed a conversion", { ...PLAIN, lastSwitch: 0 }, { ...PLAIN, lastSwitch: 7 }, false],
  ["from after the same conversion", { ...PLAIN, lastSwitch: 7 }, { ...PLAIN, lastSwitch: 7 }, true],
];

for (const [what, one, other, fits] of CASES) {
  test(`restored backups ${what} ${fits ? "fit" : "do not fit"} together`, () => {
    const misfits = [misfitOf(backup(one), backup(other)), misfitOf(backup(other), backup(one))];
    assert.deepEqual(misfits.map(Boolean), [!fits, !fits]);
  });
}

test("a node that names no backup, or garbage, fits every restored one", () => {
  for (const told of [undefined, null, 7, [], { time: "\u001b[2J" }])
    assert.equal(misfitOf(backup({}), restoredBackupIn(told)), undefined);
});
