/**
 * Commands on hashes.
 */
import { int64, pairs, wrongCount } from "../arguments.js";
import { type Args, type Commands, DECIDES, EDITS, INCREMENTS, onKey, reading, type StepWork } from "../command.js";
import type { Draft } from "../draft.js";
import { NOT_A_FLOAT, parseLongDouble, sumText } from "../long-double.js";
import { mapOf, OK, pairsOf, Refusal, type Reply } from "../reply.js";
import { cardinalityOf, randomOf, removeFrom, scanOf } from "./collections.js";

const type = "hash";

const put = (toReply?: () => Reply) =>
  onKey(-4, EDITS, (args, name) => {
    const entries = pairs(args, wrongCount(name));
    return (draft) => draft.edit({ kind: "put", type, entries }, toReply);
  });

function addFloat([field, byText]: Args): StepWork {
  const by = parseLongDouble(byText);
  if (by === undefined) throw NOT_A_FLOAT;
  if (by === "infinite") throw new Refusal("ERR value is NaN or Infinity");
  return (draft) => {
    const present = parseLongDouble(draft.entries(type).get(field) ?? "0");
    if (present === undefined) throw new Refusal("ERR hash value is not a float");
    const sum = sumText(present, by);
    return draft.edit({ kind: "put", type, entries: [[field, sum]] }, () => sum);
  };
}

/** A longer text is kept for the rest of its HMGET. */
const COPIED_BYTES_MAX = 128;

/** Each look at a stored field copies its text, and a short command can name a large field thousands of times. */
function textsOf(draft: Draft, fields: Args): Reply {
  const entries = draft.entries(type);
  let long: Map<string, string> | undefined;
  return fields.map((field) => {
    const text = long?.get(field) ?? entries.get(field);
    if (text !== undefined && text.length > COPIED_BYTES_MAX) long = (long ?? new Map()).set(field, text);
    return text ?? null;
  });
}

export const HASH_COMMANDS: Commands = {
  HGET: reading(3, (draft, [field]) => draft.entries(type).get(field) ?? null),
  HMGET: reading(-3, textsOf),
  HGETALL: reading(2, (draft) => mapOf(draft.entries(type))),
  HKEYS: reading(2, (draft) => [...draft.entries(type).keys()]),
  HVALS: reading(2, (draft) => [...draft.entries(type).values()]),
  HEXISTS: reading(3, (draft, [field]) => Number(draft.entries(type).has(field))),
  HSTRLEN: reading(3, (draft, [field]) => draft.entries(type).get(field)?.length ?? 0),
  HLEN: cardinalityOf(type),
  HSCAN: scanOf(type, (entry) => entry),
  HRANDFIELD: randomOf(type, { name: "WITHVALUES", reply: pairsOf }),
  HSET: put(),
  HMSET: put(() => OK),
  HDEL: removeFrom(type),
  HINCRBY: onKey(4, INCREMENTS, ([name, by]) => {
    const edit = { kind: "add", type, name, by: int64(by) } as const;
    return (draft) => draft.edit(edit, (sum) => BigInt(sum as string));
  }),
  HINCRBYFLOAT: onKey(4, DECIDES, addFloat),
  HSETNX: onKey(4, DECIDES, ([field, text]) => (draft) => {
    return draft.entries(type).has(field) ? 0 : draft.edit({ kind: "put", type, entries: [[field, text]] });
  }),
};
