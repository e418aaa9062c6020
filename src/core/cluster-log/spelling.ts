/**
 * The names that Raft's messages, the reports and the voter's record have on the wire and on disk, where they differ
 * from those in the code. Release 0.2.0 reads and writes these names, so they never change.
 *
 * Only the fields of the object itself are translated, and they keep their order. What is nested is left alone: the
 * keys of a state are chosen by users, who may call a node `store`.
 */

/** Each pair has a name in the code, and its released spelling. */
const SPELLINGS = {
  fields: [
    ["isPreVote", "isTrial"],
    ["toVoter", "toStore"],
    ["voterId", "store"],
  ],
  kinds: [
    ["stale-term", "late"],
    ["append-entries-reply", "appended"],
  ],
} as const;

type Column = 0 | 1;
const IN_CODE: Column = 0;
const RELEASED: Column = 1;

/** A copy of a message, report or record as it is sent or stored. */
export function toReleasedSpelling(value: object): object {
  return respelled(value, IN_CODE, RELEASED);
}

/** A copy of a message, report or record that was just decoded, with the names that its type declares. */
export function fromReleasedSpelling<Value extends object>(decoded: Value): Value {
  return respelled(decoded, RELEASED, IN_CODE) as Value;
}

function respelled(value: object, from: Column, to: Column): object {
  const translated = (rows: readonly (readonly [string, string])[], name: string) =>
    rows.find((row) => row[from] === name)?.[to] ?? name;
  return Object.fromEntries(
    Object.entries(value).map(([field, content]) => [
      translated(SPELLINGS.fields, field),
      field === "kind" ? translated(SPELLINGS.kinds, content) : content,
    ]),
  );
}
