import assert from "node:assert/strict";
import { test } from "node:test";
import { isLoopback } from "../../src/util/network.js";

test("loopback hosts are those that only this machine can reach, in the forms that a socket accepts", () => {
  for (const host of ["localhost", "::1", "127.0.0.1", "127.9.99.255"]) assert.equal(isLoopback(host), true, host);
  for (const host of ["0.0.0.0", "::", "128.0.0.1", "127.0.0.01", "127.0.0.256", "127.0.0.1.example.org", "127.1"]) {
    assert.equal(isLoopback(host), false, host);
  }
});
