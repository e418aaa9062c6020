/** Kills and power cuts of one store at random moments. `MURMUR_CRASHES=300` sets their number for each test. */
import { test } from "node:test";
import { crashStore } from "../../../cluster/torture/store-crashes.js";
import { SEED } from "../../../seed.js";

const crashes = Number(process.env.MURMUR_CRASHES ?? 12);
const NOTES_SYNCS = { skip: process.platform !== "linux" && "the notes of syncs need /proc" };

for (const durability of ["group", "os"] as const) {
  for (const losesPower of [false, true]) {
    test(`${losesPower ? "power cuts" : "kills"} keep what durability ${durability} promises`, NOTES_SYNCS, () =>
      crashStore({ durability, losesPower, crashes, seed: SEED }),
    );
  }
}
