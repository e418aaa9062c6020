/**
 * Every everyday call at QUORUM, beside Cassandra and, on request, the last release. Cassandra answers a write before it is
 * on disk, so MurmurDB runs with `durability: os`.
 */
import { join } from "node:path";
import { startCassandra } from "../other-stores/cassandra.js";
import type { LoadReport } from "../other-stores/load.js";
import { NODES, type Store } from "../other-stores/store.js";
import { startMurmur } from "../other-stores/stores.js";
import { type Build, lastRelease, THIS_BUILD } from "../release/builds.js";
import { ChosenStores, chosenRows, commandOf } from "../shared/choice.js";
import { ClientProcess } from "../shared/client-process.js";
import { closingAfter, type Keep } from "../shared/closing.js";
import type { BenchOptions, Result } from "../shared/report.js";
import { detailTable, ratioTable, samplesOf } from "../shared/round-tables.js";
import { type Arm, Rounds } from "../shared/rounds.js";
import { CALLS, type Call, CELLS, ELEMENTS, FIELDS, VALUE } from "./calls.js";
import type { CallOrder } from "./load-child.js";
import { BUCKETS } from "./stores.js";

const GENERATOR = join(import.meta.dirname, "load-child.js");
const IN_FLIGHT = 16;

type Named = Store & { readonly name: string };

export async function run(options: BenchOptions): Promise<Result> {
  const { quick, tiny, choice } = options;
  const keys = tiny ? 20 : quick ? 500 : 5000;
  const calls = chosenRows(CALLS, choice);
  const chosen = new ChosenStores(["release", "cassandra"], tiny ? [] : ["cassandra"], choice);
  const rounds = new Rounds(options);

  return closingAfter(async (keep) => {
    const stores = await startAll(keep, chosen, rounds.say);
    const all: Arm[] = [];
    for (const store of stores) {
      const ofStore = armsOf(keep, store, calls, keys);
      rounds.say(`filling ${store.name}`);
      await ofStore[0]?.load(1);
      await rounds.warm(
        store,
        ofStore.map(({ load }) => load),
      );
      all.push(...ofStore);
    }
    const arms = calls.flatMap(({ name }) => all.filter(({ row }) => row === name));
    await rounds.alternate(arms);

    const notes = [
      `${NODES} nodes that hold every key, QUORUM, ${IN_FLIGHT} calls in flight unless the row says otherwise. Each type has ${keys} keys, and values have ${VALUE.length} bytes.`,
      `Sets have ${ELEMENTS} elements, maps ${FIELDS} fields, and the rows that are read ${CELLS} cells. Changes of sets and maps return no value.`,
      "Cassandra's batch is unlogged, its index is storage-attached, and its `create` is a lightweight transaction with the default Paxos.",
      ...new Set(stores.map(({ about }) => about)),
      ...rounds.notesOn(arms),
      ...chosen.notes,
    ];
    return {
      ...ratioTable("Everyday calls", arms),
      name: "calls",
      command: commandOf("calls", choice),
      more: [detailTable(arms)],
      notes,
      leftOut: rounds.leftOut(arms),
      samples: samplesOf(arms),
    };
  });
}

/** This build takes its turns between those of the release and of Cassandra. */
async function startAll(keep: Keep, chosen: ChosenStores, say: Rounds["say"]): Promise<Named[]> {
  const startBuild = async (build: Build): Promise<Named> => {
    say(`starting ${build.name}`);
    return { ...(await startMurmur(keep, build, { durability: "os", buckets: BUCKETS })), name: build.name };
  };
  const stores = [
    await chosen.start("release", () => startBuild(lastRelease())),
    await startBuild(THIS_BUILD),
    await chosen.start("cassandra", async () => ({ ...(await startCassandra(keep, say)), name: "Cassandra" })),
  ];
  return stores.filter((store) => store !== undefined);
}

function armsOf(keep: Keep, store: Named, calls: readonly Call[], keys: number): Arm[] {
  const generator = keep(new ClientProcess<CallOrder, LoadReport>(GENERATOR));
  return calls.map(({ name, isSerial }) => ({
    row: name,
    store,
    load: (lastingMs) =>
      generator.run({ access: store.access, keys, call: name, inFlight: isSerial ? 1 : IN_FLIGHT, lastingMs }),
    rounds: [],
  }));
}
