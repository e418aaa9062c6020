/**
 * Commands on sets.
 */
import { type Commands, DECIDES, EDITS, onKey, reading } from "../command.js";
import { setOf } from "../reply.js";
import { cardinalityOf, popCount, randomOf, removeFrom, sample, scanOf } from "./collections.js";

const type = "set";

export const SET_COMMANDS: Commands = {
  SMEMBERS: reading(2, (draft) => setOf([...draft.entries(type).keys()])),
  SISMEMBER: reading(3, (draft, [member]) => Number(draft.entries(type).has(member))),
  SMISMEMBER: reading(-3, (draft, members) => members.map((member) => Number(draft.entries(type).has(member)))),
  SCARD: cardinalityOf(type),
  SSCAN: scanOf(type, ([member]) => [member]),
  SRANDMEMBER: randomOf(type),
  SADD: onKey(-3, EDITS, (members) => (draft) => {
    return draft.edit({ kind: "put", type, entries: members.map((member) => [member, ""]) });
  }),
  SREM: removeFrom(type),
  SPOP: onKey(-2, DECIDES, (args) => {
    const count = popCount(args);
    return (draft) => {
      const entries = sample(draft.entries(type), count ?? 1);
      const members = entries.map(([member]) => member);
      const reply = count === undefined ? (members[0] ?? null) : setOf(members);
      return draft.edit({ kind: "remove", type, entries }, () => reply);
    };
  }),
};
