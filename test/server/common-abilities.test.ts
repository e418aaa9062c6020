/** What a node knows of the abilities of a member that is down, also after its own restart. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberAbilities } from "../../src/core/membership/member-abilities.js";
import { PeerSettings } from "../../src/core/membership/peer-settings.js";
import type { SharedSettings } from "../../src/core/membership/shared-settings.js";
import { ABILITIES, type Ability } from "../../src/core/ports.js";
import { openCommonAbilities } from "../../src/server/common-abilities.js";
import { SimClock } from "../../src/sim/clock.js";
import { SimDisk } from "../../src/sim/disk.js";
import { SimStorage } from "../../src/sim/storage.js";

const EARLIER = ABILITIES.filter((ability) => ability !== "id-pages");

test("a member that has gone back to an earlier release lacks its abilities also while it is down", () => {
  const clock = new SimClock();
  const storage = new SimStorage({ clock, disk: new SimDisk(false), commitMs: 1 });
  /** What the other member names in its handshake; nothing while it is down. */
  let named: readonly Ability[] = [];
  const start = (): MemberAbilities => {
    const log = { info: () => {}, warn: () => {} };
    const common = openCommonAbilities(storage, new PeerSettings("n1", {} as SharedSettings, log, () => {}));
    const seen = new Set<Ability>();
    const can = (_peer: string, ability: Ability): boolean => named.includes(ability);
    const hasHad = (peer: string, ability: Ability): boolean => {
      if (can(peer, ability)) seen.add(ability);
      return seen.has(ability);
    };
    return new MemberAbilities({ others: ["n2"], common, can, hasHad });
  };
  const running = start();
  const lackingAfter = (abilities: readonly Ability[]): string[][] => {
    named = abilities;
    running.onUp();
    named = [];
    storage.release();
    clock.runUntil(clock.nowMs() + 10);
    return [running.lacking("id-pages"), start().lacking("id-pages"), running.lacking("transactions")];
  };
  assert.deepEqual(lackingAfter(ABILITIES), [[], [], []]);
  assert.deepEqual(lackingAfter(EARLIER), [["n2"], ["n2"], []]);
  assert.deepEqual(lackingAfter(ABILITIES), [[], [], []]);
});
