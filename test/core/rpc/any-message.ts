/** Random messages, made from their declarations: a new kind of message is tested without a line here. */
import * as fc from "fast-check";
import { type Context, joinContexts } from "../../../src/core/crdt/causal-context.js";
import { binary, context, signed, stamp } from "../../../src/core/rpc/codec-fields.js";
import * as field from "../../../src/core/rpc/fields.js";
import { MESSAGES, type Message } from "../../../src/core/rpc/messages.js";

type Any = fc.Arbitrary<unknown>;
/** Values of a simple field. `name` is that of the nearest field of a struct. */
export type SimpleValues = (simple: field.AnyField, name: string) => Any;

/** Lists within so many others are empty. */
const LIST_DEPTH_MAX = 4;

const bytesOf = (minLength: number, maxLength: number) =>
  fc.uint8Array({ minLength, maxLength }).map((each) => Buffer.from(each));
const u32 = fc.nat({ max: 2 ** 32 - 1 });
const u53 = fc.maxSafeNat();
const u64 = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n });
const text = fc.string({ unit: "grapheme", maxLength: 8 });
const anyStamp = fc.record({ timeUs: u53, actor: u64 }, { noNullPrototype: true });

export function contextsOf(stamps: fc.Arbitrary<Context["dots"][number]>): fc.Arbitrary<Context> {
  const alone = (each: Context["dots"][number], index: number) =>
    index % 2 === 0 ? { vector: [each], dots: [] } : { vector: [], dots: [each] };
  return fc
    .array(stamps, { maxLength: 5 })
    .map((list) => list.map(alone).reduce<Context>(joinContexts, { vector: [], dots: [] }));
}

const RANDOM = new Map<field.AnyField, Any>([
  [field.u8, fc.nat({ max: 255 })],
  [field.u32, u32],
  [field.milliseconds, u32],
  [field.u53, u53],
  [field.u64, u64],
  [field.finite, fc.double({ noNaN: true, noDefaultInfinity: true })],
  [field.text, text],
  [field.longText, text],
  [field.bytes, bytesOf(0, 20)],
  [field.bytesOrNone, fc.option(bytesOf(1, 20), { nil: undefined, freq: 3 })],
  [binary, bytesOf(0, 20).map((bytes) => bytes.toString("latin1"))],
  [signed, fc.maxSafeInteger().map((by) => by + 0)],
  [stamp, anyStamp],
  [context, contextsOf(anyStamp)],
]);

export const randomValues: SimpleValues = (simple, name) => {
  const values = RANDOM.get(simple);
  if (values === undefined) throw new Error(`the field ${name} is written by hand: give it values in any-message.ts`);
  return values;
};

/** The values of a field, which has the name `outerName` in its struct. */
export function anyValueOf(outer: field.AnyField, outerName: string, simpleValues: SimpleValues): Any {
  const structOf = (fields: field.Fields, depth: number, tag = {}): Any => {
    const members = Object.entries(fields).map(([name, each]) => [name, valuesOf(each, name, depth)]);
    return fc.record(Object.fromEntries(members)).map((values) => {
      // Of several fields that were added to a message, a later one needs those before it.
      let isOmitted = false;
      const present = Object.entries(values).filter(([name, value]) => {
        isOmitted = fields[name]?.isOmissible === true && (isOmitted || value === undefined);
        return !isOmitted;
      });
      return { ...tag, ...Object.fromEntries(present) };
    });
  };
  const valuesOf = (declared: field.AnyField, name: string, depth: number): Any => {
    const { shape } = declared;
    switch (shape?.is) {
      case undefined:
        return simpleValues(declared, name);
      case "struct":
        return structOf(shape.fields, depth);
      case "variant":
        return fc.oneof(...Object.entries(shape.cases).map(([tag, of]) => structOf(of, depth, { [shape.tag]: tag })));
      case "list":
        if (depth === LIST_DEPTH_MAX) return fc.constant([]);
        return fc.array(valuesOf(shape.of, name, depth + 1), { maxLength: LIST_DEPTH_MAX - depth });
      case "optional":
        return fc.option(valuesOf(shape.of, name, depth), { nil: undefined, freq: 2 });
      case "pair":
        return fc.tuple(...shape.of.map((each) => valuesOf(each, name, depth)));
      case "one-of":
        return fc.constantFrom(...shape.values);
      case "fixed":
        return bytesOf(shape.length, shape.length);
      case "checked":
        return valuesOf(shape.of, name, depth).filter((value) => shape.isValid(value as never));
    }
  };
  return valuesOf(outer, outerName, 0);
}

export const KINDS = Object.keys(MESSAGES) as readonly Message["kind"][];

export const anyMessage: fc.Arbitrary<Message> = fc.oneof(
  ...KINDS.map((kind) =>
    anyValueOf(MESSAGES[kind].fields, kind, randomValues).map((values) => ({ kind, ...(values as object) }) as Message),
  ),
);
