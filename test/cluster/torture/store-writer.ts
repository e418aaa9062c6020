/**
 * Goes on with the history of a store until it is killed, and prints the number of each acknowledged batch.
 *
 *     store-writer.js <dir> <durability> <boot id> <file for the notes of syncs>
 */
import type { Durability } from "../../../src/core/config/cluster.js";
import { openStorage } from "../../../src/machine/storage/storage.js";
import { TIGHT_LIMITS } from "../../machine/storage/storage-real.js";
import { batchAt, lastNumberIn } from "./store-history.js";
import { noteSyncs } from "./synced.js";

const WRITERS = 4;
const [dir, durability, bootId, noteFile] = process.argv.slice(2) as [string, Durability, string, string];

noteSyncs(noteFile);
const say = (line: string | number) => void process.stdout.write(`${line}\n`);
say("opening");
const storage = openStorage({ dir, durability, bootId, limits: TIGHT_LIMITS, log: { info() {}, warn: say } });
let last = lastNumberIn((key) => storage.durable(key));

function writeOn(): void {
  const number = ++last;
  storage.commit(batchAt(number), (error) => {
    say(error?.detail ?? number);
    writeOn();
  });
  storage.release();
}

for (let writer = 0; writer < WRITERS; writer++) writeOn();
