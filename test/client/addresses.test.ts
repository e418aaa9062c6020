/** The address of a node that has a path, as behind a gateway. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { checkedUrls } from "../../src/client/checks/addresses.js";
import { MurmurClient } from "../../src/client/client.js";

test("a path is refused, since its origin may lead to another cluster", () => {
  const origin = "http://127.0.0.1:8101";
  assert.deepEqual(checkedUrls(["", "/", "/v1", "/v1/"].map((path) => origin + path)), [origin]);
  const refusal = { name: "BadRequestError", message: /has a path.*leave the path out/ };
  for (const path of ["/staging", "/staging/v1"]) assert.throws(() => new MurmurClient(origin + path), refusal);
});
