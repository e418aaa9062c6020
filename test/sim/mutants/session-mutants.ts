/** Sessions, each time without one of their guards. */
import type { Mutant } from "./mutant.js";

const SESSIONS = "core/coordinator/sessions.js";

function mutant(name: string, defect: string, file: string, find: string, replace: string): Mutant {
  const needs: Mutant["needs"] = ({ shape }) => shape.sessionGapMs !== undefined;
  return { name: `session-${name}`, defect, edits: [{ file, find, replace }], needs };
}

export const SESSION_MUTANTS: readonly Mutant[] = [
  mutant(
    "content-with-live-owners",
    "a session gives up what it has seen although an owner is down",
    SESSIONS,
    "this.replicas = replicas;",
    "this.replicas = replicas.filter(({ alive }) => alive);",
  ),
  mutant(
    "sets-by-last-stamp",
    "a session compares sets, counters and siblings by their highest stamp",
    "core/crdt/seen.js",
    "if (!isRegister)",
    "if (false)",
  ),
  mutant(
    "overflow-without-bit",
    "a session forgets a key that has no room",
    "client/sessions/seen-keys.js",
    "setBit(bits, bitOf(hash, bits));",
    "",
  ),
  {
    name: "session-token-without-majorities",
    defect: "a token does not say in which datacenters its session has written",
    edits: [{ file: "client/sessions/token.js", find: "areUsual(majorities)", replace: "true" }],
    killedBy: ["client/seen-keys.test", "names the majorities"],
  },
  {
    name: "local-read-of-agreed-bucket",
    defect: "one datacenter serves a read of an agreed bucket at LOCAL_QUORUM",
    edits: [{ file: "core/coordinator/requests.js", find: "!isAgreed(deps, bucket)", replace: "true" }],
    killedBy: ["core/agreement/agreed.test", "no read at LOCAL_QUORUM"],
  },
  {
    name: "session-write-without-state",
    defect: "the owner that makes a session's change is not given what the session has seen",
    edits: [{ file: SESSIONS, find: "follows: isKnown ? found : undefined", replace: "follows: undefined" }],
    killedBy: ["core/coordinator/sessions.test", "even if its repair is lost"],
  },
  {
    name: "session-write-stamped-by-clock",
    defect: "a register's write is stamped by the clock alone, and not above what its session has seen",
    edits: [{ file: SESSIONS, find: "stampedAbove(asked, before)", replace: "asked" }],
    killedBy: ["core/coordinator/sessions.test", "of the same millisecond"],
  },
];
