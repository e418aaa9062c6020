/**
 * How tables are created, changed and deleted.
 *
 * A change writes the definition first, and `settle` then makes the cluster log match it. A deletion drops the bucket
 * first, and `settle` then removes the definition. Any node may settle any table at any time, so a change whose node has
 * died is finished by the next request for that table, or by the upkeep.
 */
import { type Command, commandRefusal } from "../../../core/cluster-log/state.js";
import { type CallerWatch, mayBeLate } from "../../edge/caller-watch.js";
import type { Edge } from "../../edge/edge.js";
import { type ClusterView, generationOf } from "../../layout/cluster-view.js";
import { conflict, decideForAll, localViewOf } from "../../layout/deciding.js";
import { DynamoError, invalid } from "../errors.js";
import { Catalog, type Entry } from "./catalog.js";
import type { Definition } from "./definition.js";
import { bucketCreation, freshState, indexChanges, isSettled, localState, phaseOf, unlessRefused } from "./logged.js";
import { newBucketName } from "./names.js";

/** Each change of the cluster log stores its whole state, which names every table. */
const TABLES_MAX = 1000;

export function noSuchTable(name: string): DynamoError {
  return new DynamoError("ResourceNotFoundException", `Requested resource not found: Table: ${name} not found`);
}

/** What a change of a table knows of its request, which may have waited for any time. */
export interface Caller {
  readonly callerWatch: CallerWatch;
  /** The topology version that this node obeyed when it read the head of the request. */
  readonly topologyVersionWhenRead: number;
}

export class Lifecycle {
  constructor(
    readonly edge: Edge,
    /** Who makes the changes, for the cluster log. */
    readonly by: string = edge.node.self,
    /** The request for which the changes are made, unless the node only finishes earlier ones. */
    private readonly caller?: Caller,
  ) {}

  async create(table: Definition): Promise<void> {
    const { edge } = this;
    // Without a majority of the log, the request must fail before it has written anything.
    await freshState(edge);
    if ([...edge.config.buckets.values()].filter((each) => each.dynamodb?.table).length >= TABLES_MAX) {
      throw new DynamoError("LimitExceededException", `A cluster has at most ${TABLES_MAX} tables`);
    }
    const catalog = Catalog.known(edge) ?? (await this.createCatalog());
    for (let isWritten = false; !isWritten;) {
      const { table: present, version } = await this.settle(catalog, table.name);
      if (present !== undefined) throw new DynamoError("ResourceInUseException", `Table already exists: ${table.name}`);
      await this.checkBucket(table);
      isWritten = await catalog.replace(table.name, version, table);
    }
    await this.tryToSettle(catalog, table.name);
  }

  /** `edit` is called again if another request has changed the table meanwhile. */
  async change(name: string, edit: (table: Definition) => Definition): Promise<Definition> {
    for (;;) {
      const { catalog, table, version } = await this.existing(name);
      const edited = edit(table);
      this.refuseIfLate(table);
      if (!(await catalog.replace(name, version, edited))) continue;
      await this.tryToSettle(catalog, name);
      return edited;
    }
  }

  async delete(name: string): Promise<Definition> {
    const { catalog, table } = await this.existing(name);
    if (table.isProtected) {
      throw invalid(
        "Resource cannot be deleted as it is currently protected against deletion. Disable deletion protection first.",
      );
    }
    this.refuseIfLate(table);
    const drop = ({ state }: ClusterView) =>
      phaseOf(state, table) === "live" ? this.edge.node.dropCommand(table.bucket) : undefined;
    unlessRefused(await decideForAll({ edge: this.edge, by: this.by, callerWatch: this.caller?.callerWatch }, drop));
    this.edge.log.info("a table was dropped", { table: name });
    await this.tryToSettle(catalog, name);
    return table;
  }

  /** Finishes the last change of a table, and returns its entry. */
  async settle(catalog: Catalog, name: string): Promise<Entry> {
    for (;;) {
      const before = localState(this.edge);
      const entry = await catalog.read(name);
      const { table } = entry;
      if (table === undefined || isSettled(before, table)) return entry;
      if (phaseOf(before, table) === "dropped") {
        await catalog.replace(name, entry.version, undefined);
        continue;
      }
      unlessRefused(await decideForAll(this, (view) => nextCommand(view, catalog, name)));
    }
  }

  /** A change may delete a table, an index or expired items, so its caller must still wait, and have known the table. */
  private refuseIfLate({ name, bucket }: Definition): void {
    if (this.caller === undefined) return;
    const isNew = generationOf(localState(this.edge), bucket) > this.caller.topologyVersionWhenRead;
    unlessRefused(
      isNew ? mayBeLate(`the table ${name} has been created since this request came`) : this.caller.callerWatch(),
    );
  }

  /** The change holds by now, and others will finish it. After an error the client would repeat it, and be refused. */
  private async tryToSettle(catalog: Catalog, name: string): Promise<void> {
    await this.settle(catalog, name).catch((error: unknown) => {
      if (!(error instanceof DynamoError) || error.type === "ValidationException") throw error;
    });
  }

  private async existing(name: string) {
    await freshState(this.edge);
    const catalog = Catalog.known(this.edge);
    const entry = catalog && (await this.settle(catalog, name));
    if (catalog === undefined || entry?.table === undefined) throw noSuchTable(name);
    return { catalog, table: entry.table, version: entry.version };
  }

  /** A definition whose bucket the cluster log refuses would keep the name of its table taken. */
  private async checkBucket({ bucket, name }: Definition): Promise<void> {
    const view = unlessRefused(await localViewOf(this));
    const refusal = commandRefusal(view.state, bucketCreation(view, bucket, { table: name }));
    if (refusal !== undefined) unlessRefused(conflict(refusal));
  }

  private async createCatalog(): Promise<Catalog> {
    const { edge } = this;
    const name = newBucketName("dynamodb");
    unlessRefused(
      await decideForAll(this, (view) => (Catalog.known(edge) ? undefined : bucketCreation(view, name, {}))),
    );
    return Catalog.known(edge) as Catalog;
  }
}

/**
 * The definition is read after the state, and a command has an effect only on the state for which it was chosen. So an
 * outdated definition cannot undo what a later one has made.
 */
async function nextCommand(view: ClusterView, catalog: Catalog, name: string): Promise<Command | undefined> {
  const { state } = view;
  const { table } = await catalog.read(name);
  if (table === undefined || isSettled(state, table) || phaseOf(state, table) === "dropped") return undefined;
  if (phaseOf(state, table) === "new") return bucketCreation(view, table.bucket, { table: name });
  return { kind: "alter", changes: indexChanges(state, table) };
}
