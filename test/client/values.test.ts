/** Values: what is put comes back as it was, or is refused with its place. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { PassThrough, Readable, Writable } from "node:stream";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import * as fc from "fast-check";
import { decodeValue, encodeValue } from "../../src/client/values/values.js";

const circle: { self?: unknown } = {};
circle.self = [circle];
let deep: unknown = 1;
for (let level = 0; level < 100_000; level++) deep = [deep];

class Account {
  readonly #balance = 70;
  readonly note = undefined;
  readonly show = () => this.#balance;
}

test("what JSON would change or lose is refused, and the message names its place", () => {
  const table: [value: unknown, says: RegExp][] = [
    [undefined, /value is undefined, which cannot be stored/],
    [() => 1, /value is a function, which cannot be stored/],
    [Number.NaN, /value is NaN/],
    [{ items: [0, 1, 2, { price: Number.NaN }] }, /value\.items\[3\]\.price is NaN/],
    [{ "unit price": { é: -1 / 0 } }, /value\["unit price"\]\.é is -Infinity/],
    [{ n: Object(Number.NaN) }, /value\.n is NaN/],
    [{ at: new Date("never") }, /value\.at is an invalid Date/],
    [runInNewContext("({ at: new Date('never') })"), /value\.at is an invalid Date/],
    [{ id: 1n, n: Number.NaN }, /value\.n is NaN/],
    [Readable.from(["tea"]), /value is a stream.*buffer\(stream\)/],
    [{ file: new PassThrough() }, /value\.file is a stream/],
    [[new Writable()], /value\[0\] is a stream/],
    [new ReadableStream(), /value is a stream/],
    [{ async *[Symbol.asyncIterator]() {} }, /value is a stream/],
    [{ of: new Account() }, /value\.of is an instance of the class Account without public fields.*toJSON/],
    [Object.create({ inherited: 1 }), /without public fields/],
    [[Symbol("a")], /value\[0\] is a symbol/],
    [[1, undefined], /value\[1\] is undefined/],
    [circle, /value\.self\[0\] lies in itself/],
    [deep, /value is nested too deeply to be written as JSON; flatten it/],
    [{ toJSON: () => new Date(Number.NaN).toISOString() }, /value cannot be written as JSON: Invalid time value/],
    [new Set(["book"]), /value is a Set.*\[\.\.\.set\]/],
    [{ lines: [new Map([["a", 1]])] }, /value\.lines\[0\] is a Map/],
    [{ page: Promise.resolve("book") }, /value\.page is a Promise.*await/],
    [{ error: Object.assign(new TypeError("x"), { code: 1 }) }, /value\.error is an Error/],
    [new URLSearchParams("a=1"), /value is a URLSearchParams/],
    [/a/, /value is a RegExp/],
    [new ArrayBuffer(2), /value is an ArrayBuffer/],
    [new Float32Array(2), /value is a Float32Array/],
    [new DataView(new ArrayBuffer(2)), /value is a DataView/],
    [{ bytes: new Uint8Array(2) }, /value\.bytes is a Uint8Array/],
    [{ bytes: Buffer.from("a") }, /value\.bytes is a Uint8Array/],
    ["well done 😀".slice(0, 11), /value has half of a surrogate pair at character 10/],
  ];
  for (const [value, message] of table) {
    assert.throws(() => encodeValue(value), { name: "BadRequestError", message });
  }
  assert.throws(() => encodeValue("x", "text/plain\r\nX: y"), { name: "BadRequestError", message: /printable ASCII/ });
});

class User {
  name = "Ada";
  greet = () => `I am ${this.name}`;
}

test("values that JSON expresses are stored as JSON.stringify writes them", () => {
  const price = { toJSON: () => "1.10" };
  const fine = [
    { at: new Date(0), price, no: undefined, f: () => 1, list: [Object("a"), Object(false), Object(1)] },
    new User(),
    [runInNewContext("({ a: [new Date(0), { b: null }] })"), Object.create(null), new URL("http://a/")],
    { cut: "😀".slice(0, 1) },
    { [Symbol.toStringTag]: "Mine", a: 1 },
    [circle.constructor.prototype, {}, []],
  ];
  for (const value of fine) {
    assert.equal(Buffer.from(encodeValue(value).bytes).toString(), JSON.stringify(value));
  }
});

test("text is decoded by the charset of its type, and what is no such text comes as bytes", () => {
  const table: [bytes: number[], contentType: string, value: unknown][] = [
    [[0x63, 0xe9], "text/plain; charset=ISO-8859-1", "cé"],
    [[0x80, 0xe9], 'text/csv; header=present; charset="windows-1252"', "€é"],
    [[0xfe, 0xff, 0, 0x61], "text/plain;charset=utf-16", "a"],
    [[0xff, 0xfe, 0x61, 0], "text/plain;charset=UTF-16", "a"],
    [[0x61, 0], "text/plain;charset=utf-16le", "a"],
    [[0x82, 0xa0], "text/plain; charset=Shift_JIS", "あ"],
    [[0xef, 0xbb, 0xbf, 0x61], "text/plain", "\ufeffa"],
    [[0xef, 0xbf, 0xbd], "text/plain; charset=UTF8", "\ufffd"],
    [[0x63, 0xe9], "text/plain", Uint8Array.of(0x63, 0xe9)],
    [[0x82], "text/plain; charset=Shift_JIS", Uint8Array.of(0x82)],
    [[0x61], "text/plain; charset=klingon", Uint8Array.of(0x61)],
    [[0x22, 0xe9, 0x22], "application/json; charset=latin1", "é"],
    [[0x22, 0xe9, 0x22], "application/json", Uint8Array.of(0x22, 0xe9, 0x22)],
  ];
  for (const [bytes, contentType, value] of table) {
    assert.deepEqual(decodeValue(Buffer.from(bytes), contentType, false), value, contentType);
  }
});

test("a text whose type names another charset is refused, unless it is the same in both", () => {
  assert.equal(encodeValue("abc", "text/plain; charset=latin1").bytes.length, 3);
  const message = /value is sent as UTF-8, but contentType says charset=latin1/;
  assert.throws(() => encodeValue("é", "text/plain; charset=latin1"), { name: "BadRequestError", message });
});

test("bytes share no memory with others, neither those sent nor those received", () => {
  const mine = Uint8Array.of(1, 2);
  const { bytes } = encodeValue(mine);
  mine.fill(0);
  assert.deepEqual([...bytes], [1, 2]);
  for (const contentType of ["application/octet-stream", "image/png", "application/json", "text/plain"]) {
    const pooled = Buffer.from("wOk=", "base64");
    const value = decodeValue(pooled, contentType, false) as Uint8Array;
    assert.deepEqual([value.constructor, value.buffer.byteLength], [Uint8Array, pooled.length]);
  }
  assert.deepEqual(encodeValue(runInNewContext("new Uint8Array([1, 2])")).bytes, Uint8Array.of(1, 2));
});

test("every string and every list of bytes is kept or refused", async () => {
  const kept = (value: unknown) => {
    const { bytes, contentType } = encodeValue(value);
    assert.deepEqual(decodeValue(bytes, contentType, false), value);
  };
  await fc.assert(
    fc.property(fc.string({ unit: "binary" }), fc.uint8Array(), (text, bytes) => {
      kept(text);
      kept(bytes);
      kept([text]);
    }),
  );
});

test("the client loads without a global TextDecoder, as under jsdom", () => {
  const client = new URL("../../src/client/client.js", import.meta.url);
  // Node.js itself needs the global when it loads node:http.
  const program = `await import("node:http"); delete globalThis.TextDecoder; console.log(typeof (await import("${client}")).MurmurClient)`;
  assert.equal(
    execFileSync(process.execPath, ["--input-type=module", "-e", program], { encoding: "utf8" }),
    "function\n",
  );
});
