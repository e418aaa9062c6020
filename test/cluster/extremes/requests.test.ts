/** Extremes that sweep.ts does not draw reach no assertion either. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { REQUEST_BYTES_MAX } from "../../../src/api/wire/request-frames.js";
import { NO_BYTES, utf8 } from "../../../src/util/bytes.js";
import { withNodes } from "./sweep.js";

test("nodes answer extreme durations and frames, and serve on", (context) =>
  withNodes(context, async (sender) => {
    const get = { method: "GET", target: "/v1/buckets/register/keys/none", headers: {}, body: NO_BYTES };
    assert.equal(await sender.overHttp({ ...get, target: `${get.target}?hedge=600h` }), 404);
    const body = utf8(
      JSON.stringify({ reads: [{ bucket: "b", key: "k" }], hedge: `min(${Array(140_000).fill("1s")})` }),
    );
    const headers = { "content-type": "application/json" };
    assert.equal(await sender.overHttp({ method: "POST", target: "/v1/batch", headers, body }), 400);
    assert.equal(
      await sender.overHttp({ ...get, method: "POST", target: "/v1/tokens?id=a&role=read&ttl=2501999792h" }),
      400,
    );

    const most = Object.fromEntries(Array.from({ length: 255 }, (_, index) => [`${index}`.padEnd(250, "x"), ""]));
    const long = "a".repeat(REQUEST_BYTES_MAX - 100);
    assert.equal(await sender.inFrame({ ...get, headers: most }), 404);
    assert.equal(await sender.inFrame({ ...get, headers: { "": "", "if-none-match": long } }), 404);
    assert.equal(await sender.inFrame({ ...get, target: "" }), 400);
    assert.equal(await sender.inFrame({ ...get, target: `/${long}` }), 414);
    assert.equal(await sender.inFrame({ ...get, method: "PUT", body: utf8(long) }), 204);
  }));
