/** The log of slow requests must show nothing that a token may not know. */
import type { DirectedMutant } from "./mutant.js";

function showing(what: string, find: string, replace: string): DirectedMutant {
  return {
    name: `slow-log-shows-${what}`,
    defect: `a token sees ${what} of buckets that it may not read`,
    edits: [{ file: "server/http/routes/slow.js", find, replace }],
    killedBy: ["server/http/slow.test", "a token sees the requests of its buckets"],
  };
}

export const SLOW_MUTANTS: readonly DirectedMutant[] = [
  showing("keys", 'hasRole("read", request.buckets[0])', "true"),
  showing("requests", "buckets.length === 0 && !maySee(hasRole)", "false"),
];
