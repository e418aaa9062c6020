/** Reading HTTP/1.1 responses that arrive in pieces of any length. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type HttpResponse, ResponseReader } from "../../../src/testing/load/http.js";

const STREAM: ReadonlyArray<readonly [text: string, response: HttpResponse]> = [
  ["HTTP/1.1 204 No Content\r\nDate: now\r\n\r\n", { status: 204, isLast: false, text: "" }],
  ["HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello", { status: 200, isLast: false, text: "" }],
  [
    'HTTP/1.1 503 Busy\r\nX: Y\r\ncontent-length: 21\r\nRetry-After: 1\r\n\r\n{"code":"overloaded"}',
    { status: 503, isLast: false, text: '{"code":"overloaded"}' },
  ],
  [
    "HTTP/1.1 502 Bad\r\nTransfer-Encoding: chunked\r\n\r\n3\r\n<a>\r\nb;x=1\r\n\r\n0\r\n\r\n0123\r\n0\r\n\r\n",
    { status: 502, isLast: false, text: "<a>\r\n0\r\n\r\n0123" },
  ],
  ["HTTP/1.1 304 Not Modified\r\nContent-Length: 9\r\n\r\n", { status: 304, isLast: false, text: "" }],
  ["HTTP/1.1 404 No\r\nContent-Length: 0\r\nConnection: close\r\n\r\n", { status: 404, isLast: true, text: "" }],
];

test("responses are read one after the other, however their bytes are split", async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 1, max: 60 }), { minLength: 1 }), (lengths) => {
      const reader = new ResponseReader();
      for (const [text, response] of STREAM) {
        let told: HttpResponse | undefined | null;
        for (let at = 0, piece = 0; at < text.length; piece++) {
          assert.equal(told, undefined);
          const length = lengths[piece % lengths.length] as number;
          told = reader.read(Buffer.from(text.slice(at, at + length), "latin1"));
          at += length;
        }
        assert.deepEqual(told, response);
        assert.equal(reader.end(), undefined);
      }
    }),
  );
});

test("a response without a length ends when the connection ends", () => {
  const reader = new ResponseReader();
  assert.equal(reader.read(Buffer.from("HTTP/1.1 500 No\r\n\r\nsor")), undefined);
  assert.equal(reader.read(Buffer.from("ry")), undefined);
  assert.deepEqual(reader.end(), { status: 500, isLast: true, text: "sorry" });
});

test("data that is not HTTP is recognized, even if it never ends", () => {
  assert.equal(new ResponseReader().read(Buffer.from("SSH-2.0-x\r\n\r\n\r\n\r\n")), null);
  const reader = new ResponseReader();
  let told: unknown;
  for (let piece = 0; piece < 20 && told === undefined; piece++) told = reader.read(Buffer.alloc(4096, "x"));
  assert.equal(told, null);
});
