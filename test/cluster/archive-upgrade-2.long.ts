/** Half of the releases have archived their changes, which this one restores: see archive-upgrade.ts. */
import { ARCHIVING, testArchivesOf } from "./archive-upgrade.js";

testArchivesOf(ARCHIVING.filter((_, index) => index % 2 === 1));
