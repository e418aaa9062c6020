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
 * The part of an edit whose plain fields are hidden in `merged` by values with a time of at most `upToUs`. `own` has the
 * fields as the edit has left them. Returns undefined if no field is hidden.
 */
export function hiddenPartOf(edit: EditMap, own: Fields, merged: Fields, upToUs: number): EditMap | undefined {
  const set = edit.set.filter(([text]) => {
    const ours = shownStore<readonly Assigned[]>(own, REGISTER, text).at(-1);
    const shown = shownStore<readonly Assigned[]>(merged, REGISTER, text).at(-1);
    return ours !== undefined && shown !== undefined && compareStamps(ours, shown) < 0 && shown.timeUs <= upToUs;
  });
  const maps = edit.maps.flatMap(([text, inner]) => {
    const hidden = hiddenPartOf(inner, shownStore(own, MAP, text), shownStore(merged, MAP, text), upToUs);
    return hidden === undefined ? [] : [[text, hidden] as const];
  });
  if (set.length + maps.length === 0) return undefined;
  return { kind: "edit-map", set, counters: [], sets: [], maps, remove: [] };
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
