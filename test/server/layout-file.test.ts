/** The stored layout: written at the first start, and never changed or guessed afterwards. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseClusterFile } from "../../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../../src/core/config/cluster.js";
import type { LayoutSpec } from "../../src/core/ring/layout.js";
import { asStored, noteSpelling, type OpenedLayout, openLayout } from "../../src/server/data-directory.js";
import { SimClock } from "../../src/sim/clock.js";
import { SimDisk } from "../../src/sim/disk.js";
import { SimStorage } from "../../src/sim/storage.js";
import { Deadline } from "../eventually.js";

const members = ["n1", "n2", "n3"].map((id) => ({ id, rack: id, datacenter: "dc1", capacity: 1 }));
const SPEC: LayoutSpec = { partitions: 16, members, placements: [{ replication: 3 }] };

class Folder {
  readonly clock = new SimClock();
  readonly disk = new SimDisk();
  private storage: SimStorage | undefined;

  open(spec = SPEC): OpenedLayout {
    this.storage?.crash();
    this.storage = new SimStorage({ clock: this.clock, disk: this.disk, commitMs: 1 });
    let opened: OpenedLayout | undefined;
    openLayout(this.storage, spec, (result) => {
      opened = result;
    });
    for (const deadline = new Deadline(); opened === undefined; deadline.check()) assert.ok(this.clock.step());
    return opened;
  }

  /** The buckets of a cluster file as a node takes them that starts with this store. */
  bucketsOf(text: string): string[] {
    this.open();
    const storage = this.storage as SimStorage;
    const node = "{ id: n1, host: 127.0.0.1, http: 1, peer: 2 }";
    const config = parseClusterFile(
      `cluster: a\nnodes: [${node}]\nbuckets: ${text}\n`,
      "cluster.yaml",
    ) as ClusterConfig;
    const stored = asStored(storage, config);
    if (stored === config) noteSpelling(storage);
    this.clock.runUntil(this.clock.nowMs() + 10);
    return [...stored.buckets].map(([name, { type }]) => `${name} ${type}`);
  }

  /** Changes all values of the node's own records. */
  change(by: (value: Uint8Array) => Uint8Array): void {
    const rows = this.storage?.scan(Uint8Array.of(0), Uint8Array.of(1), 9) ?? [];
    assert.equal(rows.length, 1);
    for (const { key, value } of rows) this.storage?.commit([{ key, value: by(value) }], () => {});
    this.storage?.release();
    this.clock.runUntil(this.clock.nowMs() + 10);
  }
}

test("the layout of the first start is the layout of every later one", () => {
  const folder = new Folder();
  const first = folder.open();
  const second = folder.open();
  assert.ok(first.ok && second.ok);
  assert.deepEqual(second.layout, first.layout);
});

test("a file that would give another layout is refused, and the error names the difference", () => {
  const folder = new Folder();
  folder.open();
  const opened = folder.open({ ...SPEC, placements: [{ replication: 2 }] });
  assert.ok(!opened.ok);
  assert.match(opened.message, /disagrees with the stored layout: replication.*; set it back, or begin a new cluster/);
});

test("an impossible layout is refused with a sentence", () => {
  const opened = new Folder().open({ ...SPEC, placements: [{ replication: 4 }] });
  assert.ok(!opened.ok);
  assert.match(opened.message, /4/);
});

test("a damaged layout is refused, and the error names a remedy", () => {
  const folder = new Folder();
  folder.open();
  folder.change((value) => value.map((byte, index) => (index === 40 ? byte ^ 1 : byte)));
  const opened = folder.open();
  assert.ok(!opened.ok);
  assert.match(opened.message, /damaged; move the data directory away/);
});

test("a layout that cannot be stored is not used", () => {
  const folder = new Folder();
  folder.disk.fail(1, "full");
  const opened = folder.open();
  assert.ok(!opened.ok);
  assert.match(opened.message, /cannot be stored/);
  assert.ok(folder.open().ok);
});

test("a store of an earlier release keeps the bucket names that it read, until the file has them in quotes", () => {
  const folder = new Folder();
  // A layout and no note of the spelling: that is what earlier releases have stored.
  folder.open();
  assert.deepEqual(folder.bucketsOf("{ 007: { type: counter }, a: }"), ["7 counter", "a register"]);
  assert.deepEqual(folder.bucketsOf('{ "7": { type: counter } }'), ["7 counter"]);
  assert.deepEqual(folder.bucketsOf("{ 007: { type: set } }"), ["007 set"]);
});
