/** No value of a request reaches an assertion: each extreme, in a bucket that the seed chooses. */
import { test } from "node:test";
import { sweep, withNodes } from "./sweep.js";

test("nodes answer the second third of the extremes of all parameters, headers and fields, and serve on", (context) =>
  withNodes(context, (sender) => sweep(context, sender, 2)));
