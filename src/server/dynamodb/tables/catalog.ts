/**
 * The catalog: the definitions of all tables, as the cells of one key in an agreed bucket. Compare-and-set decides
 * between concurrent changes. The first CreateTable makes the bucket.
 */

import type { Level } from "../../../core/config/limits.js";
import type { Failed, ReadOutcome, WriteOutcome } from "../../../core/coordinator/requests.js";
import type { RangeOutcome } from "../../../core/coordinator/rows/range.js";
import { NO_VERSION } from "../../../core/crdt/agreement/agreed.js";
import { EMPTY_CONTEXT, lastStampOf } from "../../../core/crdt/causal-context.js";
import type { View } from "../../../core/crdt/lattice.js";
import type { Op } from "../../../core/crdt/operation.js";
import type { Stamp } from "../../../core/crdt/stamp.js";
import { WITHOUT_WAITING } from "../../../core/queue/background-queue.js";
import { asBuffer, utf8 } from "../../../util/bytes.js";
import type { Edge } from "../../edge/edge.js";
import { CATALOG_KEY, catalogOf } from "../../edge/table-buckets.js";
import { errorOfFailure } from "../failures.js";
import type { Definition } from "./definition.js";
import { freshState } from "./logged.js";

const KEY = utf8(CATALOG_KEY);
const PAGE_CELLS = 128;
/** Each new table changes the topology, and requests begin again at each change. So these get more time than others. */
const TIMEOUT_MS_MIN = 10_000;

export interface Entry {
  readonly table: Definition | undefined;
  readonly version: Stamp;
}

export class Catalog {
  constructor(
    readonly edge: Edge,
    readonly bucket: string,
  ) {}

  /** The catalog, if this node has heard of one. */
  static known(edge: Edge): Catalog | undefined {
    const bucket = catalogOf(edge.config.buckets);
    return bucket === undefined ? undefined : new Catalog(edge, bucket);
  }

  /** The catalog, or undefined if the cluster has none. */
  static async find(edge: Edge): Promise<Catalog | undefined> {
    if (Catalog.known(edge) === undefined) await freshState(edge);
    return Catalog.known(edge);
  }

  async read(name: string, level: Level = "QUORUM"): Promise<Entry> {
    const request = { ...this.request(), sort: utf8(name), level };
    return entryOf(
      succeeded(await new Promise<ReadOutcome>((done) => this.edge.reads.read(request, done, WITHOUT_WAITING))).view,
    );
  }

  /** Stores or deletes a definition. Returns false if it has changed since `version`. */
  async replace(name: string, version: Stamp, table: Definition | undefined): Promise<boolean> {
    const op: Op =
      table === undefined
        ? { kind: "delete" }
        : { kind: "put", contentType: "application/json", value: utf8(JSON.stringify(table)), expiresAtMs: undefined };
    const condition = { kind: "unchanged", version } as const;
    const request = { ...this.request(), sort: utf8(name), op, context: EMPTY_CONTEXT, condition };
    const outcome = await new Promise<WriteOutcome>((done) => this.edge.node.write(request, done, WITHOUT_WAITING));
    if (!outcome.ok && outcome.failure.kind === "unmet" && !outcome.failure.mayHaveApplied) return false;
    return succeeded(outcome).ok;
  }

  /** The definitions in the order of their names, from behind the name `after`. */
  async *all(after?: string): AsyncGenerator<Definition> {
    let from = after === undefined ? undefined : utf8(`${after}\0`);
    do {
      const request = { ...this.request(), from, to: undefined, cellsMax: PAGE_CELLS };
      const page = succeeded(
        await new Promise<RangeOutcome>((done) => this.edge.reads.range(request, done, WITHOUT_WAITING)),
      );
      yield* page.cells.flatMap(({ view }) => entryOf(view).table ?? []);
      from = page.next;
    } while (from !== undefined);
  }

  private request() {
    const { edge, bucket } = this;
    const timeoutMs = Math.max(TIMEOUT_MS_MIN, edge.limits.requestDeadlineMs);
    return {
      bucket,
      key: KEY,
      level: "QUORUM",
      timeoutMs,
      hedge: edge.bucket(bucket).hedge,
      readRepair: true,
    } as const;
  }
}

export function succeeded<Success extends { readonly ok: true }>(outcome: Success | Failed): Success {
  if (!outcome.ok) throw errorOfFailure(outcome.failure);
  return outcome;
}

function entryOf({ contents: [content], context }: View): Entry {
  const table = content && (JSON.parse(asBuffer(content.value).toString()) as Definition);
  return { table, version: lastStampOf(context) ?? NO_VERSION };
}
