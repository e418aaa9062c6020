/** No value of a request reaches an assertion: each extreme, in a bucket that the seed chooses. */
import { test } from "node:test";
import type { Operation } from "./requests.js";
import { sweep, withNodes } from "./sweep.js";

/** For each such request all nodes sample their stores, which is slow once these are full of huge values. */
function asksClusterLog({ path }: Operation): boolean {
  return /^\/v1\/(layout|settings|feeds|buckets$)/.test(path);
}

test("nodes answer all extremes in changes of the layout and of buckets, and serve on", (context) =>
  withNodes(context, (sender) => sweep(context, sender, (operation) => (asksClusterLog(operation) ? 1 : 0))));

test("nodes answer all extremes of all other parameters, headers and fields, and serve on", (context) =>
  withNodes(context, (sender) => sweep(context, sender, (operation) => (asksClusterLog(operation) ? 0 : 1))));
