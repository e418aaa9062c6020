/**
 * The shelves of all nodes as the source of an export. The copies of each cell are merged, so that an import of the
 * lines counts nothing twice.
 */
import type { ClusterStatus } from "../../api/reports/reports.js";
import type { ShelfPage } from "../../api/reports/shelf-reports.js";
import type { StoreEntry } from "../../core/ports.js";
import { shelvedRecordIn } from "../../core/replica/buckets/shelf-records.js";
import { latticeOfStoredType } from "../../core/replica/buckets/stored-buckets.js";
import { asBuffer, compareBytes, equalBytes } from "../../util/bytes.js";
import { DIGEST_BYTES } from "../../util/hash.js";
import { askJson, type Cluster, type ClusterOptions } from "../connection/cluster.js";
import { eachNode, sayFailures, silentOf } from "../connection/each-node.js";
import { failure } from "../exit.js";
import { counted, say } from "../output/terminal.js";
import type { Write } from "./exported.js";
import type { ExportSource, PageEnd } from "./source.js";
import { writesOfCell } from "./stored-cells.js";

const PAGE_CELLS = 100;

export async function shelfSource(bucket: string, options: ClusterOptions): Promise<ExportSource> {
  const responses = await eachNode(options, 0, async (node) => ({
    node,
    ...(await askJson<ClusterStatus>(node, "/v1/cluster")),
  }));
  if (silentOf(responses).length > 0) {
    sayFailures(responses);
    throw failure("each node has its own shelf: start all nodes, or read a single one with --node");
  }
  const reached = responses.flatMap(({ status }) => status ?? []);
  const types = new Set<string>();
  let unreadable = 0;

  function writesOf(copies: readonly StoreEntry[]): Write[] {
    const sound = copies.flatMap((copy) => shelvedRecordIn(copy) ?? []);
    const [first] = sound;
    const lattice = first && latticeOfStoredType(first.type);
    unreadable += copies.length - (lattice ? sound.length : 0);
    if (first === undefined || lattice === undefined) return [];

    types.add(first.type);
    const merged = sound.map(({ state }) => lattice.decode(state)).reduce((a, b) => lattice.merge(a, b));
    return writesOfCell(lattice.name, first.key, first.sort, lattice.view(merged, Date.now()).contents);
  }

  return {
    cluster: reached[0]?.cluster ?? "",
    // This keeps `--resume` from continuing an export of the bucket itself.
    backup: "shelf",
    // A shelf may have several types. With this one, CSV has the column for keys that are not text.
    type: "redis",
    async *read(after): AsyncGenerator<Write | PageEnd> {
      let cells = 0;
      for await (const copies of byCell(reached.map(({ node }) => recordsAt(node, bucket, after)))) {
        yield* writesOf(copies);
        if (++cells % PAGE_CELLS === 0)
          yield { after: asBuffer((copies.at(-1) as StoreEntry).key).toString("base64url"), share: 0 };
      }
    },
    saySettings(): void {
      if (types.size > 0) say(`the records were stored as ${[...types].join(", and as ")}`);
    },
    sayFindings(records): void {
      const unread = reached[0]?.nodes.flatMap(({ node }) => (reached.some(({ self }) => self === node) ? [] : node));
      if (unread?.length) say(`warning: the shelves of ${unread.join(", ")} were not read`);
      if (unreadable > 0) say(`warning: left out ${counted(unreadable, "record")} that this version cannot read`);
      if (records > 0) say("check the keys before you import them: they may have been changed or deleted since");
    },
  };
}

async function* recordsAt(
  node: Cluster,
  bucket: string,
  begin: string | undefined,
): AsyncGenerator<StoreEntry, undefined> {
  let after = begin;
  do {
    const page = await askJson<ShelfPage>(node, { method: "GET", path: `/v1/shelf/${bucket}`, query: { after } });
    for (const { position, record } of page.records) {
      yield { key: Buffer.from(position, "base64url"), value: Buffer.from(record, "base64") };
    }
    after = page.records.at(-1)?.position;
  } while (after !== undefined);
  return undefined;
}

/** Merges ordered sequences, and groups the records whose storage keys differ only in the digest at their end. */
async function* byCell(sequences: readonly AsyncGenerator<StoreEntry, undefined>[]): AsyncGenerator<StoreEntry[]> {
  const cellOf = ({ key }: StoreEntry) => key.subarray(0, -DIGEST_BYTES);
  const heads = await Promise.all(sequences.map(async (sequence) => (await sequence.next()).value));
  let copies: StoreEntry[] = [];
  for (;;) {
    const [lowest] = heads.filter((head) => head !== undefined).sort((a, b) => compareBytes(a.key, b.key));
    const [first] = copies;
    if (first !== undefined && (lowest === undefined || !equalBytes(cellOf(first), cellOf(lowest)))) {
      yield copies;
      copies = [];
    }
    if (lowest === undefined) return;

    copies.push(lowest);
    const index = heads.indexOf(lowest);
    heads[index] = (await sequences[index]?.next())?.value;
  }
}
