/**
 * The fields of a map: registers, counters, sets and maps again, each under its kind and name (the observed-remove
 * map of Almeida, Shoker and Baquero 2018, section 6).
 *
 * Registers, sets and maps are dot stores (dot-store.ts) beside the one context
 * of the map, so a removed field leaves nothing behind. Only a counter does: its
 * shards stay, reset, because a replica that does not know of the removal yet may
 * count on top of them (see counter.ts).
 *
 * When fields of two kinds are created concurrently under one name, both stay,
 * and the one changed last is shown. Likewise a register shows the last of the
 * values that were set concurrently.
 *
 * A removed counter keeps about 25 bytes for each replica, for ever. Counters that lie in an inner map, or were changed
 * with idempotency keys, must be decoded when the map is deleted or forgets old ids, which costs time in a large map.
 */
import { MalformedBytes, type Reader, utf8, type Writer } from "../../util/bytes.js";
import { type Context, EMPTY_CONTEXT, joinContexts } from "./causal-context.js";
import {
  areReset,
  BASE,
  contextOfShards,
  foldPending,
  isMixed,
  isMixedPending,
  isResetShard,
  joinPending,
  lengthOfShards,
  mergeShards,
  type Pending,
  pendingUpTo,
  readShards,
  resetShards,
  SHARD_BYTES,
  type Shards,
  sumPending,
  valueOfShards,
  withSums,
  writeShards,
} from "./counter.js";
import {
  type Entry,
  entryAt,
  type JoinContexts,
  joinEntries,
  joinItems,
  removedFrom,
  renameEntries,
  renameItem,
} from "./dot-store.js";
import {
  type EnclosingContexts,
  entryNameOf,
  noteEntries,
  readEntries,
  readItems,
  skimEntries,
  textOfName,
  writeEachEntry,
  writeItems,
} from "./encoding.js";
import type { Forgotten } from "./lattice.js";
import type { EditMap, Op } from "./operation.js";
import { HAS_COUNTER, HAS_PENDING, HAS_VALUE } from "./packed/packed-causal.js";
import { compareRuns, type Skimmer } from "./packed/skimmer.js";
import {
  areNone,
  bytesOfElements,
  type Elements,
  joinElements,
  jsonOfElements,
  noteElements,
  readElements,
  renameElements,
  skimElement,
  writeElements,
} from "./set.js";
import { compareStamps, type Renaming, type Stamp } from "./stamp.js";
import type { StampPacker, StampUnpacker } from "./stamp-encoding.js";

/** A value of a register: a JSON text under the dot of the change. */
export interface Assigned extends Stamp {
  readonly json: string;
}

/** About the bytes that a field takes besides its name and its data. */
const FIELD_OVERHEAD_BYTES = 10;

/** The operations on one kind of field. */
interface Kind<Store> {
  join(a: Store, b: Store, contexts: JoinContexts): Store;
  /** Implements `Lattice.rename` for this kind. Returns `store` ITSELF when nothing changes. */
  rename(store: Store, seen: Context, renaming: Renaming): Store;
  /** Whether the store has no value. */
  isNone(store: Store): boolean;
  /**
   * The store that a removal merges into the present one. It resets counters; everything else is removed by the context
   * alone.
   */
  emptied(store: Store, seen: Context): Store;
  /** The stamp of the last change of the value. */
  lastStamp(store: Store): Stamp | undefined;
  json(store: Store): string;
  bytes(store: Store): number;
  note(stamps: StampPacker, store: Store): void;
  write(writer: Writer, stamps: StampPacker, store: Store): void;
  /** Reads a store of this kind. For a map, `count` is the number of fields, if the bytes do not begin with it. */
  read(reader: Reader, stamps: StampUnpacker, place: EnclosingContexts, depth: number, count?: number): Store;
}

const registers: Kind<readonly Assigned[]> = {
  join: (a, b, contexts) => joinItems(a, b, contexts, (ours, theirs) => (ours.json >= theirs.json ? ours : theirs)),
  rename: renameItem,
  isNone: (store) => store.length === 0,
  emptied: () => [],
  lastStamp: (store) => store.at(-1),
  json: (store) => (store.at(-1) as Assigned).json,
  bytes: (store) => store.reduce((bytes, { json }) => bytes + Buffer.byteLength(json) + FIELD_OVERHEAD_BYTES, 0),
  note(stamps, store) {
    for (const assigned of store) stamps.note(assigned);
  },
  write(writer, stamps, store) {
    writeItems(writer, stamps, store, ({ json }) => {
      const bytes = utf8(json);
      writer.varint(bytes.length).raw(bytes);
    });
  },
  read: (reader, stamps, place) =>
    readItems(reader, stamps, place, (dot) => {
      const json = reader.utf8(reader.varint());
      if (json === undefined) throw new MalformedBytes("a JSON text that is not UTF-8");
      return { timeUs: dot.timeUs, actor: dot.actor, json };
    }),
};

const counters: Kind<Shards> = {
  join: mergeShards,
  // Only increments without an id are in the shards.
  rename: (store) => store,
  isNone: areReset,
  emptied: resetShards,
  lastStamp: (store) => lastOf(contextOfShards(store.filter((shard) => !isResetShard(shard))).vector),
  json: (store) => String(valueOfShards(store)),
  bytes: (store) => SHARD_BYTES * store.length,
  note: () => {},
  write: (writer, _stamps, store) => writeShards(writer.varint(lengthOfShards(store)), store),
  read: (reader) => readShards(reader, reader.varint()),
};

const pendingIncrements: Kind<Pending> = {
  join: joinPending,
  rename: renameItem,
  isNone: (store) => store.length === 0,
  emptied: () => [],
  lastStamp: (store) => store.at(-1),
  json: (store) => String(sumPending(store)),
  bytes: (store) => FIELD_OVERHEAD_BYTES * store.length,
  note(stamps, store) {
    for (const addition of store) stamps.note(addition);
  },
  write(writer, stamps, store) {
    writeItems(writer, stamps, store, ({ by }) => writer.u64(by));
  },
  read: (reader, stamps, place) =>
    readItems(reader, stamps, place, (dot) => ({
      timeUs: dot.timeUs,
      actor: dot.actor,
      by: reader.i64(),
    })),
};

function lastOf(stamps: readonly Stamp[]): Stamp | undefined {
  return stamps.reduce<Stamp | undefined>(
    (last, stamp) => (last && compareStamps(last, stamp) > 0 ? last : stamp),
    undefined,
  );
}

export type FieldStore = readonly Assigned[] | Shards | Pending | Elements | Fields;
export interface Field extends Entry<FieldStore> {}

/**
 * The fields of one map. The first letter of a field's name is its kind, and the rest is the name that clients use:
 * `cvisits` is the counter `visits`.
 */
export type Fields = readonly Field[];

export const REGISTER = "r";
export const COUNTER = "c";
export const SET = "s";
export const MAP = "m";
/** The pending increments (counter.ts) of the counter with the same name. */
export const PENDING = "d";
/** The kinds that have dots. A field of these kinds can also be removed at a replica that does not have it yet. */
export const KINDS_OF_DOTS = [PENDING, MAP, REGISTER, SET];
/** A name may have a stored field of each of these kinds. They ascend. */
export const ALL_KINDS = [COUNTER, ...KINDS_OF_DOTS];

/** The most maps within maps, which bounds the depth of parsers. */
export const MAP_DEPTH_MAX = 32;

const sets: Kind<Elements> = {
  join: joinElements,
  rename: renameElements,
  isNone: areNone,
  emptied: () => [],
  lastStamp: (store) => lastOf(store.flatMap((element) => element.store)),
  json: jsonOfElements,
  bytes: bytesOfElements,
  note: noteElements,
  write: writeElements,
  read: (reader, stamps, place) => readElements(reader, stamps, place),
};

export const maps: Kind<Fields> = {
  join: (a, b, contexts) =>
    joinEntries<FieldStore>(a, b, contexts, (name, ours, theirs, within) => kindOf(name).join(ours, theirs, within)),
  rename: (store, seen, renaming) =>
    renameEntries<FieldStore>(
      store,
      seen,
      (name, inner, within) => kindOf(name).rename(inner, within, renaming),
      renaming,
    ),
  isNone: (store) => store.every((field) => kindOf(field.name).isNone(field.store)),
  emptied: (store, seen) =>
    store
      .map(({ name, store }) => ({ name, store: kindOf(name).emptied(store, seen), removed: EMPTY_CONTEXT }))
      .filter((field) => field.store.length > 0),
  lastStamp: (store) => lastOf(shownFields(store).map(({ last }) => last)),
  json(store) {
    const shown = shownFields(store).map((field) => `${JSON.stringify(textOfName(field.name))}:${jsonOfShown(field)}`);
    return `{${shown.join(",")}}`;
  },
  bytes: (store) =>
    store.reduce((sum, { name, store }) => sum + name.length + FIELD_OVERHEAD_BYTES + kindOf(name).bytes(store), 0),
  note(stamps, store) {
    noteEntries<FieldStore>(stamps, store, (field) => kindOf(field.name).note(stamps, field.store));
  },
  write(writer, stamps, store) {
    writer.varint(store.length);
    writeEachField(writer, stamps, store);
  },
  read(reader, stamps, place, depth, count) {
    if (depth > MAP_DEPTH_MAX) throw new MalformedBytes("maps within maps, too deep");
    const readOne = (name: string, within: EnclosingContexts) => {
      const kind = KINDS[name.charAt(0)];
      if (kind === undefined) throw new MalformedBytes("a field of no kind");
      return kind.read(reader, stamps, within, depth + 1);
    };
    return readEntries<FieldStore>(reader, stamps, place, readOne, count);
  },
};

/** Writes the fields without their number. */
export function writeEachField(writer: Writer, stamps: StampPacker, fields: Fields): void {
  writeEachEntry<FieldStore>(writer, stamps, fields, ({ name, store }) => kindOf(name).write(writer, stamps, store));
}

const KINDS: Readonly<Record<string, Kind<FieldStore>>> = {
  [REGISTER]: registers,
  [COUNTER]: counters,
  [PENDING]: pendingIncrements,
  [SET]: sets,
  [MAP]: maps,
};

/** The field that clients see under a name. */
interface ShownField {
  readonly name: string;
  readonly kind: string;
  /** The stamp of the field's last change. */
  readonly last: Stamp;
  /** The stored fields behind the shown one: one, or two for a counter with pending increments. */
  readonly parts: readonly Field[];
}

/**
 * The fields that clients see, in the order of their names' bytes. Of several kinds with one name, the one changed last
 * is shown.
 */
export function shownFields(fields: Fields): readonly ShownField[] {
  const shown = new Map<string, ShownField>();
  for (const field of fields) {
    if (kindOf(field.name).isNone(field.store)) continue;
    const letter = field.name.charAt(0);
    const name = field.name.slice(1);
    const other = shown.get(name);
    const last = lastStampOf(field);
    const isLater = other === undefined || compareStamps(last, other.last) > 0;
    // Fields are in the order of their kinds: between a counter and its pending increments no other kind can come.
    if (letter === PENDING && other !== undefined) {
      shown.set(name, { ...other, last: isLater ? last : other.last, parts: [...other.parts, field] });
    } else if (isLater) {
      shown.set(name, { name, kind: letter === PENDING ? COUNTER : letter, last, parts: [field] });
    }
  }
  return [...shown.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}

export function jsonOfShown({ kind, parts }: ShownField): string {
  const [only] = parts as [Field];
  if (kind !== COUNTER) return kindOf(only.name).json(only.store);
  return String(parts.reduce((sum, { name, store }) => sum + BigInt(kindOf(name).json(store)), 0n));
}

/** The part of an edit that makes a field of each kind. */
const PARTS: Readonly<Record<string, string>> = {
  [REGISTER]: "set",
  [COUNTER]: "counters",
  [SET]: "sets",
  [MAP]: "maps",
};

/** The edit, as JSON, that makes equal fields in an empty map: `{"set":{"name":"Ada"},"counters":{"logins":1}}`. */
export function editJson(fields: Fields): string {
  const parts = new Map<string, string[]>();
  for (const field of shownFields(fields)) {
    const { store } = field.parts[0] as Field;
    const json = field.kind === MAP ? editJson(store as Fields) : jsonOfShown(field);
    const entry = `${JSON.stringify(textOfName(field.name))}:${field.kind === SET ? `{"add":${json}}` : json}`;
    parts.getOrInsert(PARTS[field.kind] as string, []).push(entry);
  }
  return `{${Array.from(parts, ([part, entries]) => `"${part}":{${entries.join(",")}}`).join(",")}}`;
}

/** The fields that have pending increments up to `upToUs`, with these alone. */
export function pendingFields(fields: Fields, upToUs: number): Fields {
  return mapped(fields, (kind, store) =>
    kind === PENDING
      ? pendingUpTo(store as Pending, upToUs)
      : kind === MAP
        ? pendingFields(store as Fields, upToUs)
        : [],
  ).filter(({ store }) => store.length > 0);
}

/** The fields with their pending increments up to `upToUs` added up (`foldPending`). */
export function foldFields(fields: Fields, upToUs: number): Fields {
  return mapped(fields, (kind, store) =>
    kind === PENDING
      ? foldPending(store as Pending, upToUs)
      : kind === MAP
        ? foldFields(store as Fields, upToUs)
        : store,
  );
}

/** The fields with the sums that the same fields of `folded` have (`withSums`). */
export function fieldsWithSums(fields: Fields, folded: Fields, forgotten: Forgotten): Fields {
  return mapped(fields, (kind, store, name) => {
    if (kind !== PENDING && kind !== MAP) return store;
    const theirs = entryAt(folded, kind + name)?.store ?? [];
    if (kind === MAP) return fieldsWithSums(store as Fields, theirs as Fields, forgotten);
    return withSums(store as Pending, theirs as Pending, forgotten);
  });
}

/** Replaces each field's store. Returns `fields` ITSELF when no store changes. */
function mapped(fields: Fields, storeOf: (kind: string, store: FieldStore, name: string) => FieldStore): Fields {
  const after = fields.map((field) => {
    const store = storeOf(field.name.charAt(0), field.store, field.name.slice(1));
    return store === field.store ? field : { ...field, store };
  });
  return after.every((field, index) => field === fields[index]) ? fields : after;
}

/** Everything that the fields remember of removals, at any depth. */
export function removedFromFields(fields: Fields): Context {
  return fields.reduce((seen, { name, store }) => {
    if (name.charAt(0) === SET) return joinContexts(seen, removedFrom(store as Elements));
    return name.charAt(0) === MAP ? joinContexts(seen, removedFromFields(store as Fields)) : seen;
  }, removedFrom(fields));
}

function kindOf(name: string): Kind<FieldStore> {
  return KINDS[name.charAt(0)] as Kind<FieldStore>;
}

function lastStampOf({ name, store }: Field): Stamp {
  return kindOf(name).lastStamp(store) as Stamp;
}

/** Skims the store of a field in a map that is `depth` maps deep. */
export function skimField(skimmer: Skimmer, letter: number | undefined, depth: number): void {
  const kind = letter === undefined ? "" : String.fromCharCode(letter);
  skimmer.size += FIELD_OVERHEAD_BYTES;
  if (kind === REGISTER) skimRegister(skimmer);
  else if (kind === COUNTER) skimCounter(skimmer);
  else if (kind === PENDING) skimPending(skimmer);
  else if (kind === SET) skimEntries(skimmer, skimElement, depth);
  else if (kind === MAP && depth < MAP_DEPTH_MAX) skimEntries(skimmer, skimField, depth + 1);
  else skimmer.expect(false);
}

/** The bytes of an actor, of a time, and of a sum. */
const WORD_BYTES = 8;

function skimRegister(skimmer: Skimmer): void {
  const count = skimmer.count();
  for (let index = 0; index < count && skimmer.isPlain; index++) {
    skimmer.dot(index === 0);
    const jsonBytes = skimmer.varint();
    skimmer.expectText(skimmer.skip(jsonBytes));
    skimmer.size += jsonBytes + FIELD_OVERHEAD_BYTES;
  }
  skimmer.traits |= HAS_VALUE;
}

function skimCounter(skimmer: Skimmer): void {
  const { bytes } = skimmer;
  const isBelow = (at: number, other: number) =>
    compareRuns(bytes, at, at + WORD_BYTES, bytes, other, other + WORD_BYTES) < 0;
  const end = skimmer.count() + skimmer.at;
  for (let lastActorAt = -1; skimmer.at < end && skimmer.isPlain; skimmer.size += SHARD_BYTES) {
    const actorAt = skimmer.skip(WORD_BYTES);
    const timeAt = skimmer.skip(2 * WORD_BYTES);
    const base = bytes[skimmer.skip(1)];
    const isSafeTime = bytes[timeAt] === 0 && (bytes[timeAt + 1] as number) < 0x20;
    skimmer.expect(isSafeTime && (lastActorAt < 0 || isBelow(lastActorAt, actorAt)));
    if (base === BASE.part) skimmer.expect(isBelow(skimmer.skip(2 * WORD_BYTES), timeAt));
    else skimmer.expect(base === BASE.none || base === BASE.all);
    skimmer.traits |= base === BASE.all ? HAS_COUNTER : HAS_COUNTER | HAS_VALUE;
    lastActorAt = actorAt;
  }
  skimmer.expect(skimmer.at === end);
}

/** Whether one plain counter is another with all its shards reset. Both skimmers must be behind the counter's name. */
export function isResetOf(reset: Skimmer, other: Skimmer): boolean {
  const end = reset.count() + reset.at;
  const otherEnd = other.count() + other.at;
  while (reset.at < end && other.at < otherEnd) {
    const actorAt = reset.skip(3 * WORD_BYTES);
    const otherActorAt = other.skip(3 * WORD_BYTES);
    const isSameTotal = compareRuns(reset.bytes, actorAt, reset.at, other.bytes, otherActorAt, other.at) === 0;
    if (!isSameTotal || reset.bytes[reset.skip(1)] !== BASE.all) return false;
    if (other.bytes[other.skip(1)] === BASE.part) other.skip(2 * WORD_BYTES);
  }
  return reset.at === end && other.at === otherEnd;
}

function skimPending(skimmer: Skimmer): void {
  const count = skimmer.count();
  for (let index = 0; index < count && skimmer.isPlain; index++) {
    skimmer.dot(index === 0);
    skimmer.skip(WORD_BYTES);
  }
  skimmer.size += FIELD_OVERHEAD_BYTES * count;
  skimmer.traits |= HAS_PENDING | HAS_VALUE;
}

/**
 * `removeObserved` of the map: resets the counters that a change removes, as far as its client has seen them. All other
 * fields have dots, of which the updating replica removes those that the client has seen.
 *
 * Returns `fields` ITSELF when there is nothing to reset, and undefined when the part that the client has seen cannot
 * be separated from later increments.
 */
export function resetObservedCounters(fields: Fields, op: Op, seen: Context): Fields | undefined {
  let isSeparable = true;
  const taken = (kind: string, store: FieldStore): FieldStore => {
    if (kind === MAP) return mapped(store as Fields, taken);
    if (kind === PENDING) isSeparable &&= !isMixedPending(store as Pending, seen);
    if (kind !== COUNTER) return store;
    isSeparable &&= !isMixed(store as Shards, seen);
    return resetShards(store as Shards, seen);
  };
  const edited = (inner: Fields, { remove, maps }: EditMap): Fields => {
    const removed = new Set(remove.map(entryNameOf));
    const within = new Map(maps.map(([text, edit]) => [entryNameOf(text), edit]));
    return mapped(inner, (kind, store, name) => {
      const edit = kind === MAP ? within.get(name) : undefined;
      if (edit !== undefined) return edited(store as Fields, edit);
      return removed.has(name) ? taken(kind, store) : store;
    });
  };
  const after = op.kind === "delete" ? mapped(fields, taken) : op.kind === "edit-map" ? edited(fields, op) : fields;
  return isSeparable ? after : undefined;
}
