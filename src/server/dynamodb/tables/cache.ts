/**
 * The definitions that requests for items use.
 *
 * Whatever matters to those requests changes the topology version, after the definition was written. So a definition
 * that matches the cluster log is kept until the version changes. The absence of a table is never kept.
 */
import type { Edge } from "../../edge/edge.js";
import { Catalog } from "./catalog.js";
import type { Definition } from "./definition.js";
import { Lifecycle } from "./lifecycle.js";
import { isSettled, localState, phaseOf } from "./logged.js";

export class TableCache {
  /** The catalog from which the last table was loaded. */
  catalogBucket = "";
  private topologyVersion: number | undefined;
  private tables = new Map<string, Definition>();
  private loading = new Map<string, Promise<Definition | undefined>>();

  constructor(private readonly edge: Edge) {}

  cached(name: string): Definition | undefined {
    const topologyVersion = this.edge.topologyVersion?.();
    if (topologyVersion === this.topologyVersion) return this.tables.get(name);
    this.topologyVersion = topologyVersion;
    // Loads of the earlier topology version keep the earlier maps, so their results reach no later request.
    this.tables = new Map();
    this.loading = new Map();
    return undefined;
  }

  /** Reads a table that `cached` has just missed. Concurrent requests share one read. */
  load(name: string): Promise<Definition | undefined> {
    const { loading, tables } = this;
    return loading.getOrInsertComputed(name, () => this.read(name, tables).finally(() => loading.delete(name)));
  }

  private async read(name: string, tables: Map<string, Definition>): Promise<Definition | undefined> {
    const { edge } = this;
    const catalog = await Catalog.find(edge);
    if (catalog === undefined) return undefined;
    this.catalogBucket = catalog.bucket;
    const table = await currentTable(catalog, name).catch(async (error: unknown) => {
      // Without a majority one replica will do, since the cluster log shows whether its definition is outdated.
      const { table } = await catalog.read(name, "ONE");
      if (table === undefined || !isSettled(localState(edge), table)) throw error;
      return table;
    });
    if (table !== undefined && isSettled(localState(edge), table)) tables.set(name, table);
    return table;
  }
}

/** The definition of a table, once this node knows its bucket. An unknown bucket would pass for an ordinary one. */
export async function currentTable(catalog: Catalog, name: string): Promise<Definition | undefined> {
  const { table } = await catalog.read(name);
  if (table === undefined || phaseOf(localState(catalog.edge), table) === "live") return table;
  return (await new Lifecycle(catalog.edge).settle(catalog, name)).table;
}
