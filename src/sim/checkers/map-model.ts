/**
 * The model of maps: each field by itself, and all changes of one edit together.
 *
 * The value of a register and the element of a set stay until a removal that had read them. Setting a register replaces
 * the values at the replica that makes the change. Of the others a read shows the latest (field-order.ts), and a field
 * that was set is never missing. Counters in maps follow counter-model.ts. The fields of `PAIR` are only set and removed
 * together: a read of one without the other has read half an edit.
 */

import { isEmptyContext } from "../../core/crdt/causal-context.js";
import type { View } from "../../core/crdt/lattice.js";
import type { Add, EditMap, EditSet } from "../../core/crdt/operation.js";
import { utf8 } from "../../util/bytes.js";
import type { FieldEdit, UpdateRequest } from "../script/script.js";
import { CounterModel } from "./counter-model.js";
import { FieldOrder } from "./field-order.js";
import {
  type AddedValue,
  type Attempt,
  type ClientOperation,
  expectedOf,
  followedBy,
  jsonValueOf,
  MetByAllTries,
  type Model,
  ModelByKey,
  ObservedRemoveModel,
  type VisibleValues,
} from "./model.js";
import { ONE_REPLICA } from "./ownership.js";

/**
 * The fields of the maps that simulated clients change, as paths: `m/a` is the field `a` of the map in the field `m`.
 * Each path has one kind.
 */
export const REGISTERS = ["a", "m/a"];
export const COUNTERS = ["n", "m/n"];
export const SETS = ["s", "m/s"];
/** Registers that are set and removed together. */
export const PAIR = ["p", "in/p"];
/** Fields that may be removed alone. */
export const REMOVABLE = [...REGISTERS, ...COUNTERS, ...SETS, "m"];

/** Whether a path is the field, or lies within it. */
function isWithin(place: string, field: string): boolean {
  return place === field || place.startsWith(`${field}/`);
}

/** The edit as a client sends it. Registers are set to `value`. */
function editMapOf(edits: readonly FieldEdit[], value: string): EditMap {
  const within = new Map<string, FieldEdit[]>();
  const set = [] as [string, string][];
  const counters = [] as [string, Add][];
  const remove = [] as string[];
  const sets = new Map<string, EditSet>();
  for (const edit of edits) {
    const [head, ...rest] = edit.field.split("/") as [string, ...string[]];
    if (rest.length > 0) within.getOrInsert(head, []).push({ ...edit, field: rest.join("/") });
    else if (edit.kind === "set") set.push([head, JSON.stringify(value)]);
    else if (edit.kind === "add") counters.push([head, { kind: "add", by: edit.by ?? 1 }]);
    else if (edit.kind === "remove") remove.push(head);
    else sets.set(head, editSetOf(edit));
  }
  const maps = [...within].map(([head, inner]) => [head, editMapOf(inner, value)] as const);
  return { kind: "edit-map", set, counters, sets: [...sets], maps, remove };
}

function editSetOf({ kind, element = "" }: FieldEdit): EditSet {
  return { kind: "edit-set", add: kind === "put-in" ? [element] : [], remove: kind === "put-in" ? [] : [element] };
}

/** The content of a map by path: the value of a register or counter, or all elements of a set. */
function partsOfMap(shown: unknown, prefix = ""): Map<string, readonly string[]> {
  const parts = new Map<string, readonly string[]>();
  for (const [name, value] of Object.entries((shown ?? {}) as object)) {
    const place = prefix + name;
    if (Array.isArray(value)) parts.set(place, value);
    else if (typeof value !== "object") parts.set(place, [String(value)]);
    else for (const [inner, texts] of partsOfMap(value, `${place}/`)) parts.set(inner, texts);
  }
  return parts;
}

export const FIELD_HIDDEN = "a field's value was hidden by another";
export const ADD_WON = "a field outlived a removal that had not seen it";

interface KeyModel {
  readonly fields: ObservedRemoveModel;
  readonly order: FieldOrder;
  readonly counters: ReadonlyMap<string, CounterModel>;
}

export class MapModel extends ModelByKey<KeyModel> implements Model {
  private readonly superseded = new MetByAllTries<AddedValue>();

  read(asked: ClientOperation, isRepaired: boolean): (view: View) => void {
    const { fields, order, counters } = this.modelOf(asked.key);
    const tick = fields.ticks.next();
    const met = fields.metBy(asked.key, asked.parts);
    const expected = expectedOf(this.world, "fieldKept", asked, fields.addings);
    const counts = [...counters].map(([place, model]) => [place, model.read(asked, isRepaired)] as const);
    return (view) => {
      const parts = this.partsOf(asked, view);
      const promised = expected();
      for (const adding of promised) this.onMet(asked, fields, adding, parts);
      const seen = [...parts].flatMap(([place, values]) =>
        COUNTERS.includes(place) ? [] : values.flatMap((value) => this.onShown(asked, fields, { place, value }, tick)),
      );
      for (const adding of seen.filter(isOfRegister)) {
        const rivals = promised.filter((other) => other !== adding && other.place === adding.place);
        if (promised.includes(adding)) this.checkOrder(asked, adding, rivals);
        // A rival that was removed tells nothing about the order.
        order.onShown(
          adding,
          rivals.filter((rival) => !this.mayBeAbsent(fields, rival)),
        );
      }
      if (isRepaired)
        fields.onRepaired(
          asked,
          seen,
          promised.filter((adding) => isGone(adding, parts) && this.mayBeAbsent(fields, adding)),
        );
      for (const [place, onView] of counts) onView(counterView(view, place));
      fields.onSeen(asked, view.context, { met, shown: seen, isHeld: isRepaired });
    };
  }

  change(asked: ClientOperation, change: UpdateRequest): Attempt {
    const { fields, order, counters } = this.modelOf(asked.key);
    const edits = change.kind === "delete" ? undefined : (change.fields ?? []);
    const written = (edits ?? []).flatMap((edit) => writtenBy(edit, asked.operationId));
    const takes = (adding: AddedValue) => edits === undefined || edits.some((edit) => takesAt(edit, adding));
    const isTaking = edits === undefined || edits.some(({ kind }) => kind === "remove" || kind === "take-out");
    const followed = edits && followedBy(this.world, asked);
    const checkAsRead = followed && this.read(followed, true);
    const met = followed && fields.metBy(asked.key, followed.parts);
    const sending = fields.send(asked, change, written, isTaking ? takes : undefined);
    const superseded = this.superseded.narrow(asked, change, this.supersededBy(asked, change, fields, sending.seen));
    const known = [...sending.seen.keys(), ...(change.isNamed ? sending.metFirst : (met?.keys() ?? []))];
    for (const adding of sending.addings) order.onSent(adding, known);
    const changeOfCounters = { ...change, isAware: !isEmptyContext(sending.context) };
    const counterChanges = [...counters].flatMap(([place, model]) =>
      counterChangesAt(place, model, asked, changeOfCounters),
    );
    return {
      op: edits === undefined ? { kind: "delete" } : editMapOf(edits, asked.operationId),
      context: sending.context,
      onAcknowledged: (context, view) => {
        const tick = sending.onAcknowledged();
        for (const adding of superseded) adding.taken.push({ tick, parts: asked.parts });
        for (const adding of sending.addings) order.onAcknowledged(adding);
        if (view !== undefined) checkAsRead?.(view);
        if (view !== undefined) for (const model of counters.values()) model.onSeen(asked, context, []);
        for (const { place, attempt } of counterChanges)
          attempt.onAcknowledged(context, view && counterView(view, place));
        if (view === undefined) return;
        const parts = this.partsOf(asked, view);
        for (const adding of sending.addings) this.onResponded(asked, fields, adding, parts);
        fields.onSeen(asked, context, { met, shown: sending.addings, isHeld: true });
      },
      onRefused: () => {
        sending.onRefused();
        for (const { attempt } of counterChanges) attempt.onRefused();
      },
    };
  }

  /**
   * Checks that a register shows none of its values while a later one is there. If that one may be removed, the
   * removal "can uncover an earlier value" (docs/types.md).
   */
  private checkOrder(asked: ClientOperation, shown: AddedValue, rivals: readonly AddedValue[]): void {
    const { fields, order } = this.modelOf(asked.key);
    if (rivals.length > 0) this.world.checks.count("fieldOrder");
    const later = rivals.find((rival) => order.isLater(rival, shown) && !this.mayBeAbsent(fields, rival));
    if (later !== undefined)
      this.violate(asked, `a field went back: ${shown.place} ${shown.value} after ${later.value}`);
  }

  /**
   * Values of registers that a change certainly replaces, because the replica that makes it must have them. It only
   * hides the other earlier ones.
   */
  private supersededBy(
    asked: ClientOperation,
    { fields: edits = [], isNamed }: UpdateRequest,
    fields: ObservedRemoveModel,
    seen: VisibleValues,
  ): AddedValue[] {
    const isReading = isNamed || edits.some(({ kind }) => kind === "remove" || kind === "take-out");
    const set = new Set(edits.flatMap(({ kind, field }) => (kind === "set" ? [field] : [])));
    const met = fields.metBy(asked.key, isReading ? asked.firstParts : ONE_REPLICA);
    // A change with an id replaces only what its client has read.
    const isReplaced = (adding: AddedValue) => !isNamed || this.isKnown(asked, seen, adding);
    return [...met.keys()].filter((adding) => set.has(adding.place) && isReplaced(adding));
  }

  /**
   * Whether the client's context certainly covers the value at the replica that makes the change. That replica reads
   * the others first.
   */
  private isKnown({ key, firstParts }: ClientOperation, seen: VisibleValues, adding: AddedValue): boolean {
    if (!adding.isNamed) return seen.has(adding);
    const knowers = seen.get(adding);
    return knowers !== undefined && this.world.ownership.mustMeet(key, knowers, firstParts);
  }

  private onMet(
    asked: ClientOperation,
    fields: ObservedRemoveModel,
    adding: AddedValue,
    parts: ReadonlyMap<string, readonly string[]>,
  ): void {
    const { place, value } = adding;
    const shown = parts.get(place) ?? [];
    if (shown.includes(value)) return;
    if (isHiddenAmong(shown, place)) this.world.noted.add(FIELD_HIDDEN);
    else if (!this.mayBeAbsent(fields, adding)) this.violate(asked, `lost a field: ${place} ${value}`);
  }

  /**
   * Checks the response to a change, which must show the value that it set. There is one exception: a change with an id
   * may have been made before, at an earlier try or by a replica that never responded, and the value may have been
   * replaced since. A retry "returns the current value" (docs/idempotency.md).
   */
  private onResponded(
    asked: ClientOperation,
    fields: ObservedRemoveModel,
    adding: AddedValue,
    parts: ReadonlyMap<string, readonly string[]>,
  ): void {
    const { place, value, isNamed } = adding;
    const shown = parts.get(place) ?? [];
    if (shown.includes(value)) return;
    if (isNamed && (isHiddenAmong(shown, place) || this.mayBeAbsent(fields, adding))) return;
    this.violate(asked, `answers without what it set: ${place} ${value}`);
  }

  /** Whether the value, or a later one that replaced it, may have been removed. */
  private mayBeAbsent(fields: ObservedRemoveModel, adding: AddedValue): boolean {
    if (fields.mayBeRemoved(adding)) return true;
    if (SETS.includes(adding.place)) return false;
    return [...fields.addings].some(
      (other) => other.place === adding.place && other.endTick > adding.tick && fields.mayBeRemoved(other),
    );
  }

  /**
   * Checks a value that was read. It must have been written, and not have been removed for certain. Returns the write
   * that it must come from, if there is only one.
   */
  private onShown(
    asked: ClientOperation,
    fields: ObservedRemoveModel,
    { place, value }: Pick<AddedValue, "place" | "value">,
    tick: number,
  ): readonly AddedValue[] {
    const shown = fields.shownBy(asked, { place, value }, tick);
    if (shown.some((adding) => fields.hasOutlived(adding))) this.world.noted.add(ADD_WON);
    this.world.checks.count("fieldGone");
    if (shown.length === 0) {
      const what = fields.wasWritten({ place, value }) ? "read what was gone" : "read what nobody set";
      this.violate(asked, `${what}: ${place} ${value}`);
    }
    return shown.length === 1 ? shown : [];
  }

  /** The content of a map by path. Also checks that both fields of the pair agree. */
  private partsOf(asked: ClientOperation, view: View): ReadonlyMap<string, readonly string[]> {
    const parts = partsOfMap(jsonValueOf(view));
    const [left, right] = PAIR.map((place) => parts.get(place)?.join());
    if ((left ?? right) !== undefined) this.world.checks.count("wholeEdit");
    if (left !== right) this.violate(asked, `read half an edit: ${left ?? "nothing"} beside ${right ?? "nothing"}`);
    return parts;
  }

  protected newModel(): KeyModel {
    const counters = new Map(COUNTERS.map((place) => [place, new CounterModel(this.world)]));
    return { fields: new ObservedRemoveModel(this.world.ownership), order: new FieldOrder(this.world), counters };
  }
}

function isOfRegister({ place }: AddedValue): boolean {
  return !SETS.includes(place);
}

/** Whether a value is neither shown nor hidden. */
function isGone({ place, value }: AddedValue, parts: ReadonlyMap<string, readonly string[]>): boolean {
  const shown = parts.get(place) ?? [];
  return !shown.includes(value) && !isHiddenAmong(shown, place);
}

/** Whether another value is shown instead. A register shows one of its concurrent values, a set shows all elements. */
function isHiddenAmong(shown: readonly string[], place: string): boolean {
  return !SETS.includes(place) && shown.length > 0;
}

/**
 * The values that an edit writes. Each change of a register sets another value, so that values can be told apart. All
 * its tries set the same one.
 */
function writtenBy({ kind, field, element }: FieldEdit, operationId: string): Pick<AddedValue, "place" | "value">[] {
  if (kind === "set") return [{ place: field, value: operationId }];
  return kind === "put-in" ? [{ place: field, value: element ?? "" }] : [];
}

function takesAt({ kind, field, element }: FieldEdit, { place, value }: AddedValue): boolean {
  if (kind === "remove") return isWithin(place, field);
  return kind === "take-out" && place === field && value === element;
}

/** The change as the counter at this path sees it; empty if it does not concern the counter. */
function counterChangesAt(place: string, model: CounterModel, asked: ClientOperation, change: UpdateRequest) {
  const edit = change.fields?.find(({ kind, field }) => kind === "add" && field === place);
  const isReset =
    change.kind === "delete" || change.fields?.some(({ kind, field }) => kind === "remove" && isWithin(place, field));
  if (edit !== undefined)
    return [{ place, attempt: model.change(asked, { ...change, kind: "add", by: edit.by ?? 1 }) }];
  return isReset ? [{ place, attempt: model.change(asked, { ...change, kind: "delete" }) }] : [];
}

/** The view of the counter at a path. A counter that is missing counts as 0. */
function counterView(view: View, place: string): View {
  const value = partsOfMap(jsonValueOf(view)).get(place)?.[0] ?? "0";
  const contents = [{ contentType: "application/json", value: utf8(`{"value":${value}}`) }];
  return { contents, context: view.context };
}
