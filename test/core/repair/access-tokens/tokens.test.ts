/** The shared table of access tokens: its merge, its record on disk, and how it spreads over a cluster. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { TokenTable } from "../../../../src/core/replica/access-tokens/token-table.js";
import { SimClock } from "../../../../src/sim/clock.js";
import { SimDisk } from "../../../../src/sim/disk.js";
import { SimCluster } from "../../../../src/sim/sim-cluster.js";
import { SimStorage } from "../../../../src/sim/storage.js";
import { MalformedBytes } from "../../../../src/util/bytes.js";
import { Deadline } from "../../../eventually.js";

const log = { info() {}, warn() {} };
const nothing = () => {};

function tableOn(disk: SimDisk, clock = new SimClock()): TokenTable {
  return new TokenTable({ storage: new SimStorage({ clock, disk, commitMs: 1 }), log, onChanged: nothing });
}

/** Adds `a` with different hashes, or revokes it. */
const steps = fc.array(fc.tuple(fc.constantFrom("a", "b", "c"), fc.constantFrom("revoked", "1", "2")), {
  maxLength: 6,
});

function tableOf(changes: readonly (readonly [string, string])[]): TokenTable {
  const table = tableOn(new SimDisk());
  for (const [id, change] of changes) {
    if (change === "revoked") table.revoke(id, nothing);
    else table.add(`${id} sha256:${change} read`, nothing);
  }
  return table;
}

test("tables are equal in whatever order they are merged, and a revoked token never comes back", async () => {
  await fc.assert(
    fc.property(steps, steps, steps, (one, two, three) => {
      const a = tableOf(one);
      const b = tableOf(two);
      const c = tableOf(three);
      const merged = (...tables: TokenTable[]) => {
        const result = tableOf([]);
        for (const table of tables) result.merge(table.encoded, nothing);
        return result;
      };
      const all = merged(a, b, c);
      assert.deepEqual(merged(c, merged(b, a), a).encoded, all.encoded);
      assert.deepEqual(tableOf([...one, ...two, ...three]).encoded, all.encoded);
      for (const id of all.revokedIds) assert.ok(!all.lines.some((line) => line.startsWith(`${id} `)), id);
    }),
    { seed: 1, numRuns: 50 },
  );
});

test("a table survives a restart, ignores a later format, and takes nothing of one that breaks off", () => {
  const clock = new SimClock();
  const disk = new SimDisk();
  const storage = new SimStorage({ clock, disk, commitMs: 1 });
  const table = new TokenTable({ storage, log, onChanged: nothing });
  const other = tableOf([["b", "1"]]);
  assert.throws(() => table.merge(other.encoded.subarray(0, -1), nothing), MalformedBytes);
  table.merge(Uint8Array.of(9, 1), nothing);
  table.revoke("a", nothing);
  storage.release();
  for (const deadline = new Deadline(); clock.step(); deadline.check());
  storage.crash();
  const opened = tableOn(disk);
  assert.deepEqual([opened.lines, opened.revokedIds], [[], ["a"]]);
});

test("a change that could not be stored says so, and is stored when it is repeated", () => {
  const clock = new SimClock();
  const disk = new SimDisk();
  const storage = new SimStorage({ clock, disk, commitMs: 1 });
  const table = new TokenTable({ storage, log, onChanged: nothing });
  const stored: boolean[] = [];
  disk.fail(1, "full");
  for (let time = 0; time < 2; time++) {
    table.revoke("a", (isStored) => void stored.push(isStored));
    storage.release();
    for (const deadline = new Deadline(); clock.step(); deadline.check());
  }
  assert.deepEqual(stored, [false, true]);
  storage.crash();
  assert.deepEqual(tableOn(disk).revokedIds, ["a"]);
});

test("all nodes learn of new and revoked tokens, those that were away too, and no majority is needed", () => {
  const cluster = new SimCluster({ seed: 1 });
  cluster.startAll();
  const tokens = (id: string) => cluster.member(id).tokens();
  const missing: (readonly string[])[] = [];
  const note = (nodes: readonly string[]) => void missing.push(nodes);
  tokens("n1").add("shop sha256:1 read", note);
  cluster.run(100);
  assert.deepEqual(tokens("n3").lines(), ["shop sha256:1 read"]);
  for (const id of ["n2", "n3"]) cluster.crash(id);
  cluster.run(10_000);
  tokens("n1").revoke("shop", note);
  cluster.run(100);
  assert.deepEqual(missing, [[], ["n2", "n3"]]);
  for (const id of ["n2", "n3"]) cluster.start(id);
  cluster.run(10_000);
  for (const id of cluster.ids) assert.deepEqual([tokens(id).lines(), tokens(id).revokedIds()], [[], ["shop"]], id);
});
