/** examples/cart-merge.js as the merge function of real nodes. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { murmur } from "../../cli/harness.js";
import { ProcessCluster } from "../../process-cluster.js";
import { CART_TYPE, type Cart, EMPTY, EXAMPLE, withLine, withoutLine } from "./carts.js";

test("with real nodes, concurrent carts are merged, a put with the context replaces them, and a value that is no cart stays a sibling", async () => {
  const bucket = `  carts: { type: siblings, merge: ${JSON.stringify(fileURLToPath(EXAMPLE))} }`;
  const lines = ["buckets:", bucket];
  const cluster = await ProcessCluster.create({ nodes: 3, lines });
  try {
    await cluster.startAll();
    const put = async (id: string, value: string, context?: string): Promise<void> => {
      const headers = { "content-type": CART_TYPE, ...(context === undefined ? {} : { "murmur-context": context }) };
      const answer = await cluster.call("PUT", id, "/v1/buckets/carts/keys/ada", Buffer.from(value), headers);
      assert.equal(answer.status, 204, answer.body.toString());
    };
    for (const id of cluster.ids) await put(id, JSON.stringify(withLine(EMPTY, `line of ${id}`)));
    const got = await cluster.get("n2", "carts", "ada");
    const found = JSON.parse(String(got.body)) as Cart;
    assert.deepEqual([got.status, Object.keys(found.lines)], [200, ["line of n1", "line of n2", "line of n3"]]);
    const command = await murmur(["get", "carts", "ada", "--config", cluster.file]);
    assert.deepEqual([command.code, JSON.parse(command.stdout)], [0, found]);
    assert.match(command.stderr, /^carts\/ada: merged from siblings; a put with --context \S+ settles them\n$/);
    assert.equal((await murmur(["resolve", "carts", "ada", "--config", cluster.file])).code, 6);
    await put("n3", JSON.stringify(withoutLine(found, "line of n1")), String(got.headers["murmur-context"]));
    const settled = await cluster.get("n1", "carts", "ada", "?merge=never");
    assert.deepEqual(JSON.parse(String(settled.body)), withoutLine(found, "line of n1"));
    await put("n1", "5");
    assert.equal((await cluster.get("n2", "carts", "ada")).status, 300);
    await refusesToStart(cluster);
  } finally {
    await cluster.close();
  }
});

async function refusesToStart(cluster: ProcessCluster): Promise<void> {
  const file = join(cluster.folder, "wrong.yaml");
  const wrong = join(cluster.folder, "wrong.js");
  writeFileSync(wrong, "export default () => {\n  const = 3;\n};\n");
  cluster.writeFile(file, { lines: ["buckets:", "  carts: { type: siblings, merge: ./wrong.js }"] });
  const place = `${wrong}:2: SyntaxError: Unexpected token '='`;
  const refusal = await cluster.refusalOf("n1", file);
  assert.ok(refusal.includes(place), refusal);
}
