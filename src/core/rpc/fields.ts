/**
 * The building blocks from which messages are declared. A field is a type, a writer and a reader in one:
 *
 *     const span = struct({ from: bytes, to: optional(bytes) })
 *     type Span = TypeOf<typeof span>
 *
 * Fields are written in the order of their declaration, without names. So a released declaration never changes its
 * order, and gets new values and cases only at the end.
 *
 * Readers trust no input: bytes that no writer can have written fail with MalformedBytes. Byte strings that are read
 * are views of the frame, which is not written to again.
 */

import { MalformedBytes, NO_BYTES, type Reader, textOf, utf8, type Writer } from "../../util/bytes.js";

export interface Field<Value> {
  readonly write: (writer: Writer, value: Value) => void;
  readonly read: (reader: Reader) => Value;
  /** What the field is made of, unless it is a simple one. Tests make their messages from this. */
  readonly shape?: Shape;
  /** Whether a struct leaves out this field's name when its value is undefined. */
  readonly isOmissible?: boolean;
}

export type AnyField = Omit<Field<never>, "read"> & Pick<Field<unknown>, "read">;
export type Fields = Readonly<Record<string, AnyField>>;

export type Shape =
  | { readonly is: "struct"; readonly fields: Fields }
  | { readonly is: "variant"; readonly tag: string; readonly cases: Readonly<Record<string, Fields>> }
  | { readonly is: "list" | "optional"; readonly of: AnyField }
  | { readonly is: "pair"; readonly of: readonly [AnyField, AnyField] }
  | { readonly is: "one-of"; readonly values: readonly unknown[] }
  | { readonly is: "fixed"; readonly length: number }
  | { readonly is: "checked"; readonly of: AnyField; readonly isValid: (value: never) => boolean };

export type TypeOf<Declared extends AnyField> = ReturnType<Declared["read"]>;

/** A field whose value is an object. Its reader can fill one that exists, which is faster than joining two. */
export interface ObjectField<Value> extends Field<Value> {
  readonly read: (reader: Reader, into?: Record<string, unknown>) => Value;
}

type Omissible = { readonly isOmissible: true };
export type Flat<Value> = { [Name in keyof Value]: Value[Name] };
export type ValuesOf<Of extends Fields> = Flat<
  { readonly [Name in keyof Of as Of[Name] extends Omissible ? never : Name]: TypeOf<Of[Name]> } & {
    readonly [Name in keyof Of as Of[Name] extends Omissible ? Name : never]?: TypeOf<Of[Name]>;
  }
>;
type CaseOf<Tag extends string, Cases extends Record<string, Fields>> = {
  [Name in keyof Cases]: Flat<Readonly<Record<Tag, Name>> & ValuesOf<Cases[Name]>>;
}[keyof Cases];

export const u8: Field<number> = { write: (writer, value) => writer.u8(value), read: (reader) => reader.u8() };
export const u32: Field<number> = { write: (writer, value) => writer.u32(value), read: (reader) => reader.u32() };
export const u53: Field<number> = { write: (writer, value) => writer.u53(value), read: (reader) => reader.u53() };
export const u64: Field<bigint> = { write: (writer, value) => writer.u64(value), read: (reader) => reader.u64() };
export const finite: Field<number> = { write: (writer, value) => writer.f64(value), read: (reader) => reader.finite() };
export const bool: Field<boolean> = oneOf([false, true]);
export const bytes: Field<Uint8Array> = {
  write: (writer, value) => writer.long(value),
  read: (reader) => reader.long(),
};

/** A duration, rounded up to whole milliseconds. */
export const milliseconds: Field<number> = { write: (writer, value) => writer.u32(Math.ceil(value)), read: u32.read };

/** A text of at most 65,535 bytes. */
export const text: Field<string> = { write: (writer, value) => writer.text(value), read: (reader) => reader.text() };

/** A text of any length. */
export const longText: Field<string> = {
  write: (writer, value) => writer.long(utf8(value)),
  read(reader) {
    const value = textOf(reader.long());
    if (value === undefined) throw new MalformedBytes("a text that is not UTF-8");
    return value;
  },
};

/** Bytes that are never empty, such as a state or a position. So empty ones can stand for undefined. */
export const bytesOrNone: Field<Uint8Array | undefined> = {
  write: (writer, value) => writer.long(value ?? NO_BYTES),
  read(reader) {
    const value = reader.long();
    return value.length === 0 ? undefined : value;
  },
};

/** A byte string of a fixed length, such as a digest. */
export function fixed(length: number): Field<Uint8Array> {
  return {
    write: (writer, value) => writer.raw(value),
    read: (reader) => reader.raw(length),
    shape: { is: "fixed", length },
  };
}

/** One of these values, written as its index. */
export function oneOf<const Value>(values: readonly Value[]): Field<Value> {
  return {
    write: (writer, value) => writer.u8(values.indexOf(value)),
    read: (reader) => readOneOf(reader, values),
    shape: { is: "one-of", values },
  };
}

export function readOneOf<Value>(reader: Reader, values: readonly Value[]): Value {
  const index = reader.u8();
  if (index >= values.length) throw new MalformedBytes(`no such value: ${index}`);
  return values[index] as Value;
}

/** A value that is always the same, and takes no bytes. */
export function constant<const Value>(value: Value): Field<Value> {
  return { write: () => {}, read: () => value, shape: { is: "one-of", values: [value] } };
}

/** A value that may be undefined. It is written behind a byte that says whether it follows. */
export function optional<Value>(field: Field<Value>): Field<Value | undefined> {
  return {
    write(writer, value) {
      writer.u8(value === undefined ? 0 : 1);
      if (value !== undefined) field.write(writer, value);
    },
    read: (reader) => (bool.read(reader) ? field.read(reader) : undefined),
    shape: { is: "optional", of: field },
  };
}

/**
 * A field that was added at the end of a released message; without it the bytes are as before. The previous release
 * refuses a field that it lacks, so a new one waits for the cluster version. Of several such fields, a later
 * one can be given only together with those before it.
 */
export function added<Value>(field: Field<Value>): Field<Value | undefined> & Omissible {
  return omissible({
    write: (writer, value) => value !== undefined && field.write(writer, value),
    read: (reader) => (reader.remaining === 0 ? undefined : field.read(reader)),
    shape: { is: "optional", of: field },
  });
}

/** A field that objects may lack. Its bytes are those of `field`. */
export function omissible<Value>(field: Field<Value>): Field<Value> & Omissible {
  return { ...field, isOmissible: true };
}

export function list<Item>(item: Field<Item>): Field<readonly Item[]> {
  return {
    write(writer, items) {
      writer.u32(items.length);
      for (const each of items) item.write(writer, each);
    },
    read(reader) {
      const count = reader.u32();
      // Every item takes at least one byte.
      if (count > reader.remaining) throw new MalformedBytes("a list longer than its message");
      const items: Item[] = [];
      for (let index = 0; index < count; index++) items.push(item.read(reader));
      return items;
    },
    shape: { is: "list", of: item },
  };
}

export function pair<First, Second>(first: Field<First>, second: Field<Second>): Field<readonly [First, Second]> {
  return {
    write(writer, value) {
      first.write(writer, value[0]);
      second.write(writer, value[1]);
    },
    read: (reader) => [first.read(reader), second.read(reader)],
    shape: { is: "pair", of: [first, second] },
  };
}

export function struct<Of extends Fields>(fields: Of): ObjectField<ValuesOf<Of>> {
  const members = Object.entries(fields).map(([name, { write, read, isOmissible = false }]) => {
    return { name, write, read, isOmissible };
  });
  return {
    write(writer, object) {
      for (const { name, write } of members) write(writer, (object as Record<string, never>)[name] as never);
    },
    read(reader, into = {}) {
      for (const { name, read, isOmissible } of members) {
        const value = read(reader);
        if (value !== undefined || !isOmissible) into[name] = value;
      }
      return into as ValuesOf<Of>;
    },
    shape: { is: "struct", fields },
  };
}

/** One of several structs. The field `tag` has the name of the case, and is written as its index. */
export function variant<Tag extends string, Cases extends Record<string, Fields>>(
  tag: Tag,
  cases: Cases,
): ObjectField<CaseOf<Tag, Cases>> {
  const name = oneOf(Object.keys(cases));
  const structs = new Map(Object.entries(cases).map(([each, fields]) => [each, struct(fields)]));
  const structOf = (each: string) => structs.get(each) as ObjectField<unknown>;
  return {
    write(writer, object) {
      const chosen = (object as Record<Tag, string>)[tag];
      name.write(writer, chosen);
      structOf(chosen).write(writer, object);
    },
    read(reader, into = {}) {
      const chosen = name.read(reader);
      into[tag] = chosen;
      return structOf(chosen).read(reader, into) as CaseOf<Tag, Cases>;
    },
    shape: { is: "variant", tag, cases },
  };
}

/** A field with a rule that its parts cannot state. `fault` says what a value is that breaks the rule. */
export function checked<Value>(field: Field<Value>, fault: string, isValid: (value: Value) => boolean): Field<Value> {
  return {
    write: field.write,
    read(reader) {
      const value = field.read(reader);
      if (!isValid(value)) throw new MalformedBytes(fault);
      return value;
    },
    shape: { is: "checked", of: field, isValid },
  };
}

/** A field with the values of `like`, and a writer and a reader of its own: for speed, or for an irregular format. */
export function byHand<Value>(like: Field<Value>, code: NoInfer<Pick<Field<Value>, "write" | "read">>): Field<Value> {
  return { ...like, ...code };
}
