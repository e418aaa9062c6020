/**
 * The background work for tables: it finishes the changes that a dead node has left, and deletes expired items.
 *
 * The nodes that are up work in rotation, one in each time slot, so none has to be elected, and one that cannot work
 * stops nothing. Two nodes at once do no harm.
 */
import { OnceAMinute } from "../../../util/once-a-minute.js";
import type { Edge } from "../../edge/edge.js";
import { Catalog } from "./catalog.js";
import { expirePage, type Sweep } from "./expiry.js";
import { Lifecycle } from "./lifecycle.js";
import { isSettled, localState } from "./logged.js";

/** A definition can change without the topology, if its writer dies. So the catalog is read at least this often. */
const REVIEW_MS = 30_000;

export class Upkeep {
  private isRunning = false;
  private reviewed: { readonly step: number; readonly atMs: number } | undefined;
  /** The tables with a time to live. The one that has waited longest comes first. */
  private sweeps = new Map<string, Sweep>();
  private readonly warnings = new OnceAMinute();

  constructor(private readonly edge: Edge) {}

  /** Works for about `slotMs` at most, if the present time slot is this node's. It never rejects. */
  async run(slotMs: number): Promise<void> {
    const { node, wallMs } = this.edge;
    const up = node.peers.members().flatMap((member) => (member.isUp ? member.node : []));
    const catalog = Catalog.known(this.edge);
    const isOwnSlot = up.sort()[Math.floor(wallMs() / slotMs) % up.length] === node.self;
    if (!isOwnSlot || this.isRunning || catalog === undefined) return;
    this.isRunning = true;
    await this.review(catalog).catch(this.warn);
    await this.sweep(performance.now() + slotMs);
    this.isRunning = false;
  }

  private async review(catalog: Catalog): Promise<void> {
    const { edge, reviewed } = this;
    const now = { step: localState(edge).topology.step, atMs: performance.now() };
    if (reviewed?.step === now.step && now.atMs - reviewed.atMs < REVIEW_MS) return;
    const sweeps = new Map<string, Sweep>();
    for await (const table of catalog.all()) {
      const { name, bucket, timeToLive } = table;
      if (edge.draining) return;
      if (!isSettled(localState(edge), table)) await new Lifecycle(edge).settle(catalog, name).catch(this.warn);
      if (timeToLive !== undefined) sweeps.set(bucket, { bucket, index: timeToLive.storedName, after: undefined });
    }
    this.sweeps = sweeps;
    this.reviewed = now;
  }

  /** Takes one page of each table, round robin, so that a large backlog does not hold up the other tables. */
  private async sweep(untilMs: number): Promise<void> {
    const queue = [...this.sweeps.values()];
    for (const sweep of queue) {
      if (this.edge.draining || performance.now() > untilMs) return;
      this.sweeps.delete(sweep.bucket);
      this.sweeps.set(sweep.bucket, { ...sweep, after: undefined });
      const rest = await expirePage(this.edge, sweep).catch(this.warn);
      if (rest !== undefined) queue.push(rest);
    }
  }

  private readonly warn = (error: Error): undefined => {
    if (this.edge.draining || this.warnings.count(performance.now()) === 0) return;
    this.edge.log.warn("the upkeep of DynamoDB tables has failed, and will try again", { error: error.message });
  };
}
