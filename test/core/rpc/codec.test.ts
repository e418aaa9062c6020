import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { EditMap } from "../../../src/core/crdt/operation.js";
import { readMessage, writeMessage } from "../../../src/core/rpc/codec.js";
import { itemsOf, MESSAGES, type Message, traitsOf, withItems } from "../../../src/core/rpc/messages.js";
import { MalformedBytes, Reader, Writer } from "../../../src/util/bytes.js";
import { anyMessage } from "./any-message.js";

function encoded(each: Message): Uint8Array {
  const writer = new Writer();
  writeMessage(writer, each);
  return writer.finish();
}

function decoded(frame: Uint8Array): Message {
  const reader = new Reader(frame);
  const each = readMessage(reader);
  reader.end();
  return each;
}

test("every message is decoded as it was encoded", async () => {
  await fc.assert(
    fc.property(anyMessage, (each) => assert.deepEqual(decoded(encoded(each)), each)),
    { numRuns: 3000 },
  );
});

test("a mangled message is malformed or another message, and never causes another error", async () => {
  const mangling = fc.tuple(anyMessage, fc.nat(), fc.nat({ max: 255 }), fc.nat());
  await fc.assert(
    fc.property(mangling, ([each, position, byte, cut]) => {
      const frame = Uint8Array.from(encoded(each));
      frame[position % frame.length] = byte;
      try {
        decoded(frame.subarray(0, 1 + (cut % frame.length)));
      } catch (error) {
        assert.ok(error instanceof MalformedBytes, String(error));
      }
    }),
    { numRuns: 5000 },
  );
});

test("the messages that are coded by hand have the declared bytes, and are malformed in the same cases", async () => {
  const frequent = anyMessage.filter(({ kind }) => /^(read|merge)(-reply)?$/.test(kind));
  const outcomeOf = (read: () => unknown) => {
    try {
      return read();
    } catch (error) {
      return (error as Error).name;
    }
  };
  await fc.assert(
    fc.property(frequent, fc.nat(), fc.nat({ max: 8 }), (each, position, byte) => {
      const { code, fields } = MESSAGES[each.kind];
      const writer = new Writer().u8(code);
      fields.write(writer, each as never);
      const frame = encoded(each);
      assert.deepEqual(frame, writer.finish());
      frame[1 + (position % (frame.length - 1))] = byte;
      assert.deepEqual(
        outcomeOf(() => readMessage(new Reader(frame))),
        outcomeOf(() => fields.read(new Reader(frame.subarray(1)), { kind: each.kind })),
      );
    }),
    { numRuns: 200 },
  );
});

test("a list that claims more items than bytes follow is malformed", () => {
  const tooLong = new Writer().u8(2).u32(0xffffffff).finish();
  assert.throws(() => decoded(tooLong), MalformedBytes);
});

test("an edit of a map with invalid UTF-8, or with two changes of one field, is malformed", () => {
  const op: EditMap = { kind: "edit-map", set: [["name", '"Ada"']], counters: [], sets: [], maps: [], remove: ["age"] };
  const storageKey = new Uint8Array(0);
  const change = { storageKey, op, context: EMPTY_CONTEXT, id: undefined, known: undefined, hasRead: false };
  const frame = encoded({ kind: "update", changes: [change] });
  const instead = (text: string, other: string) => {
    const mangled = Buffer.from(frame);
    mangled.write(other, mangled.indexOf(text), "latin1");
    return () => decoded(mangled);
  };
  assert.doesNotThrow(instead("Ada", "Eva"));
  assert.throws(instead("Ada", "\xff"), MalformedBytes);
  for (const remove of [["name"], ["age", "age"]]) {
    const twice = { kind: "update", changes: [{ ...change, op: { ...op, remove } }] } as const;
    assert.throws(() => decoded(encoded(twice)), MalformedBytes);
  }
});

test("the items of a message are those that its declaration names, and a copy with others keeps all else", async () => {
  await fc.assert(
    fc.property(anyMessage, (each) => {
      const { items } = traitsOf(each);
      if (items === undefined) return assert.deepEqual(itemsOf(each), []);
      assert.equal(itemsOf(each), each[items as never]);
      assert.deepEqual(withItems(each, ["other"]), { ...each, [items]: ["other"] });
    }),
    { numRuns: 1000 },
  );
});
