/**
 * What a change of a set or map has put into its key, after a merge with changes that its replica had not seen
 * (core/coordinator/unseen-changes.ts).
 */
import { EMPTY_CONTEXT } from "./causal-context.js";
import { entryAt } from "./dot-store.js";
import { entryNameOf } from "./encoding.js";
import { ALL_KINDS, type Assigned, type FieldStore, type Fields, MAP, REGISTER, shownFields } from "./map-fields.js";
import type { EditMap, EditSet, Op } from "./operation.js";
import type { AnyLattice } from "./registry.js";
import { CLIENT, compareStamps } from "./stamp.js";

/** Whether a change sets a plain field of a map, at any depth. */
export function setsPlainField(op: Op): boolean {
  return op.kind === "edit-map" && (op.set.length > 0 || op.maps.some(([, inner]) => setsPlainField(inner)));
}

/** The fields of a map that these changes concern. A large map is not decoded whole for that. */
export function fieldsFor(lattice: AnyLattice, state: unknown, ops: readonly Op[], nowMs: number): Fields {
  const part = lattice.partFor?.(state, ops)?.state ?? state;
  return (lattice.view(part, nowMs).contents[0]?.fields ?? []) as Fields;
}

/**
 * The edit that raises the plain fields of these edits, if values with a time of at most `upToUs` hide some in `merged`.
 * `own` has the fields as the edits have left them. An edit is raised with all its fields that are hidden or shown, so that
 * a concurrent removal takes all of them or none.
 */
export function raiseOf(edits: readonly EditMap[], own: Fields, merged: Fields, upToUs: number): EditMap | undefined {
  const isHidden = (ownValues: Values, values: Values) => {
    const [ours, shown, below] = [ownValues.at(-1), values.at(-1), values.at(-2)];
    if (ours === undefined || shown === undefined || below === undefined) return false;
    // Unless the edit's value or a successor of it lies below the shown one, that one has replaced it, and is later.
    return compareStamps(below, ours) >= 0 && shown.timeUs <= upToUs;
  };
  const parts = edits
    .filter((edit) => setsPlainField(partWhere(edit, own, merged, isHidden)))
    .map((edit) => partWhere(edit, own, merged, (ours, all) => isHidden(ours, all) || showSame(ours, all)));
  return parts.length === 0 ? undefined : parts.reduce(joinPlainFields);
}

/** One edit with the plain fields of both. The later one wins. */
function joinPlainFields(earlier: EditMap, later: EditMap): EditMap {
  const maps = new Map(earlier.maps);
  for (const [text, inner] of later.maps) maps.set(text, joinPlainFields(maps.get(text) ?? inner, inner));
  return { ...later, set: [...new Map([...earlier.set, ...later.set])], maps: [...maps] };
}

/** The part of a raise whose fields still show the values that they did in `known`. The others were replaced or removed. */
export function unchangedPartOf(raise: EditMap, known: Fields, present: Fields): EditMap {
  return partWhere(raise, known, present, showSame);
}

type Values = readonly Assigned[];

function showSame(a: Values, b: Values): boolean {
  const [inA, inB] = [a.at(-1), b.at(-1)];
  return inA !== undefined && inB !== undefined && compareStamps(inA, inB) === 0;
}

/** The plain fields of an edit, at any depth, whose values in two maps meet a condition. */
function partWhere(edit: EditMap, a: Fields, b: Fields, isMet: (inA: Values, inB: Values) => boolean): EditMap {
  const set = edit.set.filter(([text]) => isMet(shownStore(a, REGISTER, text), shownStore(b, REGISTER, text)));
  const maps = edit.maps
    .map(
      ([text, inner]) => [text, partWhere(inner, shownStore(a, MAP, text), shownStore(b, MAP, text), isMet)] as const,
    )
    .filter(([, inner]) => setsPlainField(inner));
  return { ...edit, set, counters: [], sets: [], maps, remove: [] };
}

/** The store of a field, or an empty one if the map shows no field of this kind under that name. */
function shownStore<Store extends FieldStore>(fields: Fields, kind: string, text: string): Store {
  const named = ALL_KINDS.flatMap((each) => entryAt(fields, each + entryNameOf(text)) ?? []);
  const [shown] = shownFields(named);
  return (shown?.kind === kind ? shown.parts[0]?.store : []) as Store;
}

/**
 * The state that the result of these changes shows: `merged`, with the elements and plain fields that they have written.
 * A concurrent change may have replaced or removed those since. The state has made-up stamps, and is never stored.
 */
export function withOwnEffects(lattice: AnyLattice, merged: unknown, ops: readonly Op[], nowMs: number): unknown {
  const repeatable = ops.flatMap((op) => (op.kind === "edit-set" || op.kind === "edit-map" ? repeatableOf(op) : []));
  if (repeatable.length === 0) return merged;
  const lastUs = lattice.lastStamp(merged)?.timeUs ?? 0;
  const part = lattice.partFor?.(merged, repeatable);
  const changed = repeatable.reduce((state, op, index) => {
    const stamp = { timeUs: lastUs + 1 + index, actor: CLIENT };
    return lattice.mutate(state, { op, stamp, context: EMPTY_CONTEXT, nowMs });
  }, part?.state ?? merged);
  return part === undefined ? changed : part.rejoin(changed);
}

/** An edit without its increments and its removals. */
function repeatableOf<Edit extends EditSet | EditMap>(edit: Edit): Edit {
  if (edit.kind === "edit-set") return { ...edit, remove: [] };
  const sets = edit.sets.map(([text, inner]) => [text, repeatableOf(inner)]);
  const maps = edit.maps.map(([text, inner]) => [text, repeatableOf(inner)]);
  return { ...edit, counters: [], sets, maps, remove: [] };
}
