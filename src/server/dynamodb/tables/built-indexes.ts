/**
 * Which indexes of a table count as built. A node with a new disk builds its part of each index again, but DynamoDB's
 * statuses never go back, and waiters would wait for an index that serves queries all the time.
 */

import type { FindOutcome } from "../../../core/indexes/find.js";
import { WITHOUT_WAITING } from "../../../core/queue/background-queue.js";
import type { Edge } from "../../edge/edge.js";
import type { Survey } from "../../survey/survey.js";
import type { Table } from "./table.js";

/** No key attribute is null, so this query reads no item. */
const NOTHING = { query: { equal: [null] }, isReverse: false, after: undefined, itemsMax: 1 };

export class BuiltIndexes {
  /** The indexes that this node has found built, with their buckets. No stored name is used twice. */
  private readonly known = new Map<string, string>();

  constructor(private readonly survey: Pick<Survey, "indexes">) {}

  /** The stored names of the indexes that some node is still building, and that cannot be queried for that reason. */
  async unbuiltOf(edge: Edge, { bucket, indexes }: Table): Promise<string[]> {
    const unknown = indexes.map(({ storedName }) => storedName).filter((name) => !this.known.has(name));
    if (unknown.length === 0) return [];
    for (const [name, each] of this.known) if (!edge.config.buckets.has(each)) this.known.delete(name);
    const report = await this.survey.indexes(bucket);
    const built = report.indexes.flatMap(({ name, state }) => (state === "built" ? name : []));
    const note = async (name: string) => {
      // The nodes that are silent may be those that build, so the report alone is not remembered.
      const isSure = built.includes(name) && report.missing.length === 0;
      if (isSure || (await servesQueries(edge, bucket, name))) this.known.set(name, bucket);
    };
    await Promise.all(unknown.map(note));
    return unknown.filter((name) => !this.known.has(name) && !built.includes(name));
  }
}

async function servesQueries(edge: Edge, bucket: string, index: string): Promise<boolean> {
  const options = {
    level: "QUORUM",
    hedge: edge.bucket(bucket).hedge,
    timeoutMs: edge.limits.requestDeadlineMs,
  } as const;
  const outcome = await new Promise<FindOutcome>((done) =>
    edge.reads.find({ bucket, index, ...NOTHING, ...options }, done, WITHOUT_WAITING),
  );
  return outcome.ok;
}
