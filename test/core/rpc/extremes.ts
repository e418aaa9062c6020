/**
 * Gives fields of real messages extreme values, by their declarations. The rest of a message stays as it is, so that it
 * passes the receiver's first checks and reaches the code behind them.
 */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { binary, context, signed, stamp } from "../../../src/core/rpc/codec-fields.js";
import * as field from "../../../src/core/rpc/fields.js";
import { MESSAGES, type Message } from "../../../src/core/rpc/messages.js";
import { Writer } from "../../../src/util/bytes.js";
import { below, happens, pick, type Random } from "../../../src/util/seeded-random.js";
import { anyValueOf, contextsOf, KINDS, randomValues, type SimpleValues } from "./any-message.js";

export const U32 = [0, 1, 2 ** 31 - 1, 2 ** 31, 2 ** 32 - 2, 2 ** 32 - 1];
const U53 = [0, 1, 2 ** 32, 2 ** 52, 2 ** 53 - 2, 2 ** 53 - 1];
const U64 = [0n, 1n, 2n ** 63n, 2n ** 64n - 1n];
const TEXTS = [
  "",
  "n1",
  "n2",
  "stranger",
  "b",
  "counter",
  "row",
  "__proto__",
  "\0",
  "鳥".repeat(100),
  "x".repeat(65_535),
];
const BYTES = [Buffer.of(0), Buffer.of(1), Buffer.of(1, 0), Buffer.alloc(13, 1), Buffer.alloc(300, 0xff)];
/** For the numbers and lengths within encoded states, tables and storage keys. */
const PATCHES = [
  ...[0, 1, 0x7f, 0xff].map((byte) => Buffer.of(byte)),
  ...U32.map((value) => new Writer().u32(value).finish()),
  ...U53.flatMap((value) => [new Writer().u53(value).finish(), new Writer().varint(value).finish()]),
  Buffer.alloc(8, 0xff),
];

const stamps = fc.record({ timeUs: fc.constantFrom(...U53), actor: fc.constantFrom(...U64) });
const EXTREMES = new Map<field.AnyField, fc.Arbitrary<unknown>>([
  [field.u8, fc.constantFrom(0, 1, 63, 64, 65, 127, 255)],
  [field.u32, fc.constantFrom(...U32)],
  [field.milliseconds, fc.constantFrom(...U32)],
  [field.u53, fc.constantFrom(...U53)],
  [field.u64, fc.constantFrom(...U64)],
  [field.finite, fc.constantFrom(0, -1, 0.5, 2 ** 53, Number.MAX_VALUE, -Number.MAX_VALUE)],
  [field.text, fc.constantFrom(...TEXTS)],
  [field.longText, fc.constantFrom(...TEXTS, "x".repeat(65_536))],
  [field.bytes, fc.constantFrom(Buffer.of(), ...BYTES)],
  [binary, fc.constantFrom("", "\xff", "1", "-1", "1e+308", "Infinity", "NaN", "9".repeat(65_536))],
  [field.bytesOrNone, fc.constantFrom(undefined, ...BYTES)],
  [signed, fc.constantFrom(0, 2 ** 53 - 1, 1 - 2 ** 53)],
  [stamp, stamps],
  [context, contextsOf(stamps)],
]);
const extremeValues: SimpleValues = (simple, name) => EXTREMES.get(simple) ?? randomValues(simple, name);

const SAMPLES = 60;
/** Drawn ahead for each field of each message, because a simulation cannot wait for `fc.sample`. */
const samples = new Map<field.AnyField, readonly unknown[]>();
for (const kind of KINDS) await drawSamples(MESSAGES[kind].fields, kind);

async function drawSamples(declared: field.AnyField, name: string): Promise<void> {
  if (samples.has(declared)) return;
  samples.set(declared, await fc.sample(anyValueOf(declared, name, extremeValues), { numRuns: SAMPLES, seed: 1 }));
  for (const [partName, part] of partsOf(declared, name)) await drawSamples(part, partName);
}

/** The fields within a field that can be changed on their own, with their names. */
function partsOf({ shape }: field.AnyField, name: string): [string, field.AnyField][] {
  switch (shape?.is) {
    case "struct":
      return Object.entries(shape.fields);
    case "variant":
      return Object.values(shape.cases).flatMap((fields) => Object.entries(fields));
    case "optional":
    case "checked":
    case "list":
      return [[name, shape.of]];
    default:
      return [];
  }
}

export class Extremes {
  /** Bytes of earlier messages, by the name of their field: a storage key or a state that is valid, but not here. */
  private readonly seen = new Map<string, Uint8Array[]>();

  constructor(private readonly random: Random) {}

  /** The message with one field changed. */
  changed(message: Message): Message {
    const { kind } = message;
    return { ...(this.change(MESSAGES[kind].fields, kind, message) as object), kind } as Message;
  }

  /** A message with extremes in all fields. */
  invented(kind: Message["kind"]): Message {
    return { ...(this.extremeOf(MESSAGES[kind].fields, kind) as object), kind } as Message;
  }

  private change(declared: field.AnyField, name: string, value: unknown): unknown {
    const { random } = this;
    const { shape } = declared;
    if (value === undefined || happens(random, 0.1)) return this.extremeOf(declared, name);
    switch (shape?.is) {
      case "struct":
        return this.changeMember(shape.fields, value as object);
      case "variant":
        return this.changeMember(shape.cases[(value as never)[shape.tag]] as field.Fields, value as object);
      case "optional":
      case "checked":
        return this.change(shape.of, name, value);
      case "list": {
        const items = value as readonly unknown[];
        if (items.length === 0 || happens(random, 0.2)) return pick(random, [[], items.slice(1), [...items, ...items]]);
        const at = below(random, items.length);
        return items.with(at, this.change(shape.of, name, items[at]));
      }
      case undefined:
        return value instanceof Uint8Array ? this.changeBytes(declared, name, value) : this.extremeOf(declared, name);
      default:
        return this.extremeOf(declared, name);
    }
  }

  private changeMember(fields: field.Fields, object: object): object {
    if (Object.keys(fields).length === 0) return object;
    const [name, member] = pick(this.random, Object.entries(fields));
    return { ...object, [name]: this.change(member, name, object[name as never]) };
  }

  private changeBytes(declared: field.AnyField, name: string, bytes: Uint8Array): unknown {
    const { random } = this;
    const seen = this.seen.getOrInsert(name, []);
    seen.push(bytes);
    const manner = below(random, 6);
    if (manner === 0 || bytes.length === 0) return this.extremeOf(declared, name);
    if (manner === 1) return pick(random, seen);
    if (manner === 2) return happens(random, 0.5) ? bytes.subarray(0, -1) : Buffer.concat([bytes, pick(random, BYTES)]);
    const patched = Buffer.from(bytes);
    Buffer.from(pick(random, PATCHES)).copy(patched, below(random, bytes.length));
    return patched;
  }

  private extremeOf(declared: field.AnyField, name: string): unknown {
    const values = samples.get(declared) ?? assert.fail(`no values were drawn for the field ${name}`);
    return values[below(this.random, values.length)];
  }
}
