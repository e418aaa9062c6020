import assert from "node:assert/strict";
import { test } from "node:test";
import { parseClusterFile } from "../../src/cluster-file/cluster-file.js";

const START = "cluster: c\nreplication: 1\nnodes: [{ id: n1, host: 127.0.0.1, http: 1, peer: 2 }]\n";

test("a type under another name is refused with ours", () => {
  const cases = [
    ["buckets: { b: { type: lww } }", "register"],
    ["buckets: { b: { type: LWW-Register } }", "register"],
    ["defaults: { type: last_write_wins }", "register"],
    ["buckets: { b: { type: vector-clock } }", "siblings"],
    ["buckets: { b: { type: vectorClocks } }", "siblings"],
    ["buckets: { b: { type: mv-register } }", "siblings"],
    ["buckets: { b: { type: row, cells: vclock } }", "siblings"],
    ["buckets: { b: { type: PN-Counter } }", "counter"],
    ["buckets: { b: { type: or-set } }", "set"],
    ["buckets: { b: { type: or-map } }", "map"],
    ["buckets: { b: { type: wide row } }", "row"],
    ["buckets: { b: { type: row, cells: wide row } }", undefined],
    ["buckets: { b: { type: 7 } }", undefined],
  ];
  for (const [line, type] of cases) {
    const mistakes = parseClusterFile(START + line, "cluster.yaml");
    assert.ok(Array.isArray(mistakes), line);
    assert.equal(/ is called (\w+)$/.exec(mistakes[0]?.sentence ?? "")?.[1], type, line);
  }
});
