/**
 * The edits that turn one map into another. Each map is given as the edit that would make it in an empty key.
 */
import { membersOf } from "../../util/exact-json.js";

/** A member of a JSON object, with its value as JSON. */
type Member = readonly [name: string, json: string];

/** A field in a part of a map's edit, and `other`, which is its JSON in another edit. */
interface FieldPair {
  readonly part: string;
  readonly name: string;
  readonly json: string;
  readonly other: string | undefined;
}

/**
 * The removal is a write of its own, because an edit names a field only once. The differences of counters come last. They
 * take space, and a map that refuses them must have got its removed fields back.
 */
export function mapEdits(to: string, from = "{}"): string[] {
  const edits = [removalOf(to, from), additionOf("contents", to, from), additionOf("differences", to, from)];
  return edits.filter((edit) => edit !== "{}");
}

/** The edit that removes each field which cannot get its wanted content in place, also in inner maps. */
function removalOf(to: string, from: string): string {
  const surplus: string[] = [];
  const inner: Member[] = [];
  for (const { part, name, json, other: wanted } of fieldsBeside(from, to)) {
    if (wanted === json) continue;
    if (wanted === undefined || !isCorrectedInPlace(part, wanted, json)) surplus.push(name);
    else if (part === "maps") inner.push([name, removalOf(wanted, json)]);
  }
  const removed: Member[] = surplus.length === 0 ? [] : [["remove", JSON.stringify(surplus)]];
  return editsOf([...removed, ["maps", editsOf(inner)]]);
}

/** One of the two edits that make a map equal to `to` after its removal. */
function additionOf(what: "contents" | "differences", to: string, from: string): string {
  const differing = fieldsBeside(to, from).filter(({ json, other }) => json !== other);
  const membersFor = ({ part, name, json, other: present }: FieldPair): Member[] => {
    if (present === undefined || part === "set" || !isCorrectedInPlace(part, json, present))
      return what === "contents" ? [[name, json]] : [];
    if (part === "maps") return [[name, additionOf(what, json, present)]];
    return what === "differences" ? [[name, String(BigInt(json) - BigInt(present))]] : [];
  };
  const parts = Map.groupBy(differing, ({ part }) => part);
  // A register's value may be an empty object.
  return editsOf(
    [...parts].map(([part, fields]) => [part, (part === "set" ? objectOf : editsOf)(fields.flatMap(membersFor))]),
  );
}

/**
 * A register is overwritten. A counter gets the difference, because a removed one keeps its space: the map might then
 * refuse to take it again, and it would be lost. So the inner map around such a counter stays too.
 */
function isCorrectedInPlace(part: string, wanted: string, present: string): boolean {
  if (part === "counters") return Number.isSafeInteger(Number(BigInt(wanted) - BigInt(present)));
  if (part !== "maps") return part === "set";
  return fieldsBeside(wanted, present).some(
    (field) =>
      field.part !== "set" && field.other !== undefined && isCorrectedInPlace(field.part, field.json, field.other),
  );
}

/** The fields of one map's edit, each with the field of the same name and kind in another. */
function fieldsBeside(edit: string, otherEdit: string): FieldPair[] {
  const otherParts = membersOf(otherEdit);
  return [...membersOf(edit)].flatMap(([part, fields]) => {
    const others = membersOf(otherParts.get(part) ?? "{}");
    return [...membersOf(fields)].map(([name, json]) => ({ part, name, json, other: others.get(name) }));
  });
}

function objectOf(members: readonly Member[]): string {
  return `{${members.map(([name, json]) => `${JSON.stringify(name)}:${json}`).join(",")}}`;
}

/** An object of edits, without those that change nothing. */
function editsOf(members: readonly Member[]): string {
  return objectOf(members.filter(([, json]) => json !== "{}"));
}
