/** Fills a store without a client. */
import { DEFAULT_LIMITS } from "../../src/core/config/limits.js";
import type { Row } from "../../src/core/ports.js";
import { openStorage } from "../../src/server/storage/storage.js";

const BATCH_ROWS = 512;

/** Writes rows into the store of a node that is not running. */
export async function fillFolder(dir: string, rows: Iterable<Row>): Promise<void> {
  const storage = openStorage({ dir, durability: "os", limits: DEFAULT_LIMITS });
  let batch: Row[] = [];
  const commit = () => {
    const full = batch;
    batch = [];
    return new Promise<void>((resolve, reject) => {
      storage.commit(full, (error) => (error === undefined ? resolve() : reject(new Error(error.detail))));
      storage.release();
    });
  };
  for (const row of rows) if (batch.push(row) === BATCH_ROWS) await commit();
  await commit();
  await new Promise<void>((resolve) => storage.close(resolve));
}
