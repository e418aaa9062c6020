import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { decodeRequest, decodeResponse, encodeRequest, encodeResponse } from "../../src/api/wire/request-frames.js";

const latin1 = fc.string({ unit: fc.integer({ min: 0x20, max: 0xff }).map((code) => String.fromCharCode(code)) });
const headers = fc.uniqueArray(
  fc.tuple(fc.constantFrom("Accept", "If-Match", "Murmur-Context", "X-Own", "retry-after"), latin1),
  { selector: ([name]) => name },
);
const body = fc.uint8Array({ maxLength: 100 });
const id = fc.nat({ max: 0xffff_ffff });

test("requests and answers are read as they were written", async () => {
  const methods = fc.constantFrom("", "GET", "HEAD", "PUT", "POST", "DELETE");
  await fc.assert(
    fc.property(id, methods, latin1, headers, body, (number, method, path, pairs, bytes) => {
      const read = decodeRequest(encodeRequest(number, method, path, pairs.flat(), bytes));
      assert.deepEqual(
        { ...read, headers: undefined },
        { id: number, method, path, body: Buffer.from(bytes), headers: undefined },
      );
      const given = pairs.map(([name, value]) => [name.toLowerCase(), value]);
      assert.deepEqual(Object.entries(read?.headers ?? {}).sort(), given.sort());
      const response = decodeResponse(encodeResponse(number, 412, pairs.flat(), bytes));
      assert.deepEqual([response?.id, response?.status, response?.body], [number, 412, Buffer.from(bytes)]);
    }),
    { numRuns: 200 },
  );
});

test("as in HTTP, headers named by text have any case, and repeated ones are joined", () => {
  const named = ["X-One", "1", "If-Match", '"a"', "If-Match", '"b"'];
  const bytes = encodeRequest(7, "PUT", "/", named, new Uint8Array(0));
  bytes.write("X-ONE", bytes.indexOf("x-one"));
  assert.deepEqual(decodeRequest(bytes)?.headers, { "x-one": "1", "if-match": '"a", "b"' });
});

test("a cut message, an unknown method or an unknown header is malformed", () => {
  const whole = encodeRequest(7, "PUT", "/v1/x", ["Accept", "a/b"], new Uint8Array(0));
  for (let length = 0; length < whole.length; length++)
    assert.equal(decodeRequest(whole.subarray(0, length)), undefined);
  const method = Buffer.from(whole);
  const header = Buffer.from(whole);
  method[4] = 99;
  assert.equal(decodeRequest(method), undefined);
  header[7 + "/v1/x".length + 1] = 200;
  assert.equal(decodeRequest(header), undefined);
});
