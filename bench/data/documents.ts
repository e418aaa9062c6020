/**
 * A Yjs document that ten authors type: how many updates are stored a second, how large it is, and how long it takes to open.
 */
import assert from "node:assert/strict";
import * as Y from "yjs";
import { MurmurClient } from "../../src/client/client.js";
import { YjsStore } from "../../src/client/documents/yjs.js";
import { SeededRandom } from "../../src/util/seeded-random.js";
import { BUCKETS, textOf } from "../../test/client/documents/harness.js";
import { closingAfter } from "../shared/closing.js";
import { benchCluster } from "../shared/cluster.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { spreadOf } from "../shared/spread.js";

const AUTHORS = 10;
const LETTERS = "eeeeeetttttaaaaooooiiinnnssshhrrddllcumwfgypbvk          .";
/** Updates under way, and the share of all keystrokes that is stored so. */
const CASES = [
  { inFlight: 1, share: 0.02 },
  { inFlight: 10, share: 0.1 },
  { inFlight: 300, share: 1 },
];
const OPENINGS = 5;

/** Every tenth keystroke is a backspace. After some fifty, another author goes on at another place. */
function typed(keystrokes: number): { readonly updates: readonly Uint8Array[]; readonly text: string } {
  const random = new SeededRandom(1);
  const below = (bound: number) => random.u32() % bound;
  const doc = new Y.Doc();
  const text = doc.getText("text");
  const updates: Uint8Array[] = [];
  doc.on("update", (update: Uint8Array) => updates.push(update));
  for (let at = 0; updates.length < keystrokes; ) {
    if (at === 0 || below(50) === 0) {
      doc.clientID = 2 ** 31 + below(AUTHORS);
      at = below(text.length + 1);
    }
    if (at > 0 && below(10) === 0) text.delete(--at, 1);
    else text.insert(at++, LETTERS.charAt(below(LETTERS.length)));
  }
  return { updates, text: textOf(doc) };
}

async function measure(client: MurmurClient, inFlight: number, keystrokes: number): Promise<Row> {
  const { updates, text } = typed(keystrokes);
  const name = `typed-${inFlight}`;
  const store = new YjsStore({ client });
  const queue = updates.values();
  const startedMs = performance.now();
  const write = async () => {
    for (const update of queue) await store.append(name, update);
  };
  await Promise.all(Array.from({ length: inFlight }, write));
  const perSecond = (1000 * keystrokes) / (performance.now() - startedMs);
  const openingsMs: number[] = [];
  while (openingsMs.length < OPENINGS) {
    const openedMs = performance.now();
    const doc = await new YjsStore({ client }).load(name);
    openingsMs.push(performance.now() - openedMs);
    assert.equal(textOf(doc), text);
  }
  const { cells } = await client.bucket("folded").range<Uint8Array>(name, { consistency: "ALL" });
  const values = [await client.bucket("recent").get<Uint8Array>(name), ...cells].flatMap((found) => found.values);
  const kilobytesOf = (all: readonly Uint8Array[]) => all.reduce((sum, { length }) => sum + length, 0) / 1000;
  return {
    "under way": inFlight,
    keystrokes,
    "updates/s": perSecond,
    characters: text.length,
    "sent kB": kilobytesOf(updates),
    "stored kB": kilobytesOf(values),
    "open ms": spreadOf(openingsMs),
  };
}

export function run({ quick, tiny, onProgress }: BenchOptions): Promise<Result> {
  const keystrokes = tiny ? 500 : quick ? 10_000 : 100_000;
  return closingAfter(async (keep) => {
    const cluster = await benchCluster(keep, { nodes: tiny ? 1 : 3, buckets: BUCKETS });
    const client = keep(new MurmurClient({ nodes: cluster.urls }));
    const rows: Row[] = [];
    for (const { inFlight, share } of CASES) {
      onProgress?.(`${inFlight} under way`);
      rows.push(await measure(client, inFlight, share * keystrokes));
    }
    return {
      name: "documents",
      command: "npm run bench -- documents",
      title: "Keystrokes into one Yjs document, through one server",
      columns: [
        { name: "under way", isLabel: true, digits: 0 },
        ...["updates/s", "keystrokes", "characters", "sent kB", "stored kB", "open ms"].map((name) => ({
          name,
          digits: 0,
        })),
      ],
      rows,
      notes: ["Three nodes, synced to disk. Stored: the values of one replica. Opening includes building the Y.Doc."],
    };
  });
}
