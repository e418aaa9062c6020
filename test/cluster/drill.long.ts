/** The drill (drill.ts) with a few thousand records; `npm run drill` has all. */
import { test } from "node:test";
import { drill } from "./drill.js";

test("6,000 records: kill -9 of one node half-way through an import, of all nodes, and of one that builds an index", async () => {
  await drill({ records: 6000, say: () => {} });
});
