/** A third of all releases is stopped, and started with this one: see stopped.ts. */
import { RELEASES } from "./releases.js";
import { testStoppedCluster } from "./stopped.js";

for (const release of RELEASES.filter((_, index) => index % 3 === 2)) testStoppedCluster(release);
