/**
 * Clients of one agreed cell, in runs that change the layout. Each reads the cell, and appends a number of its own on
 * the condition that the cell is unchanged. So the value is the cell's history, and every answer must continue all
 * answers that were given before its request began.
 */
import { DEFAULT_HEDGE } from "../core/config/cluster.js";
import { EMPTY_CONTEXT, lastStampOf } from "../core/crdt/causal-context.js";
import type { View } from "../core/crdt/lattice.js";
import type { NodeId } from "../core/ports.js";
import { textOf, utf8 } from "../util/bytes.js";
import { between, pick, type Random } from "../util/seeded-random.js";
import { AGREED_BUCKET } from "./cells.js";
import type { SimCluster } from "./sim-cluster.js";

const CELL = { bucket: AGREED_BUCKET, key: utf8("history"), level: "QUORUM", deadlineMs: 1000 } as const;
const READ = { ...CELL, hedge: DEFAULT_HEDGE, readRepair: true };
const GAPS_MS = [40, 150, 600];

interface AgreedClientsHost {
  readonly cluster: SimCluster;
  readonly random: Random;
  readonly violations: string[];
  serves(node: NodeId): boolean;
  say(line: string): void;
}

export class AgreedClients {
  /** The longest history that was answered. */
  private longest = "";
  private begun = 0;
  private isStopped = false;
  private readonly gapMs: number;

  constructor(private readonly host: AgreedClientsHost) {
    this.gapMs = pick(host.random, GAPS_MS);
  }

  /** Begins a client, and the next one a little later. */
  tick(): void {
    const { cluster, random } = this.host;
    if (this.isStopped) return;
    cluster.clock.after(between(random, 0, 2 * this.gapMs), () => this.tick());
    const node = pick(random, cluster.ids);
    if (!this.host.serves(node)) return;
    const number = ++this.begun;
    const before = this.longest;
    cluster.member(node).read(READ, (outcome) => {
      if (!outcome.ok) return;
      this.check(`agreed read ${number} at ${node}`, historyIn(outcome.view), before);
      cluster.clock.after(0, () => this.append(node, number, outcome.view));
    });
  }

  stop(): void {
    this.isStopped = true;
  }

  /**
   * Why the cell cannot be read now; undefined if it can. The read may have to finish a change, which takes four round
   * trips and two commits. Between distant datacenters with slow disks that exceeds the deadline of the clients.
   */
  whyUnreadable(deadlineMs: number): string | undefined {
    const { cluster } = this.host;
    const node = cluster.members[0] as NodeId;
    const before = this.longest;
    const name = `last agreed read at ${node}`;
    const outcome = cluster.read(node, { ...READ, deadlineMs });
    if (!outcome.ok) return `${name}: ${outcome.failure.kind}: ${outcome.failure.detail}`;
    this.check(name, historyIn(outcome.view), before);
    return undefined;
  }

  /** Reads the cell from all replicas, so that each of them finds its copy if that is damaged. */
  readAll(deadlineMs: number): void {
    const { cluster } = this.host;
    const node = cluster.members[0] as NodeId;
    const before = this.longest;
    const outcome = cluster.read(node, { ...READ, level: "ALL", deadlineMs });
    if (outcome.ok) this.check(`agreed read of all replicas at ${node}`, historyIn(outcome.view), before);
  }

  private append(node: NodeId, number: number, view: View): void {
    if (this.isStopped || !this.host.serves(node)) return;
    const version = view.contents.length === 0 ? undefined : lastStampOf(view.context);
    const condition =
      version === undefined ? { kind: "absent" as const } : { kind: "versions" as const, versions: [version] };
    const history = `${historyIn(view)}${number} `;
    const before = this.longest;
    const op = { kind: "put", contentType: "", value: utf8(history), expiresAtMs: undefined } as const;
    this.host.cluster.member(node).write({ ...CELL, op, condition, context: EMPTY_CONTEXT }, (outcome) => {
      if (outcome.ok) this.check(`agreed change ${number} at ${node}`, history, before);
    });
  }

  private check(name: string, history: string, before: string): void {
    const { violations } = this.host;
    const endOf = (text: string) => text.split(" ").slice(-4).join(" ").trim();
    const report = (wrong: string, other: string) =>
      violations.push(`${name}: ${wrong} (${endOf(history)}; ${endOf(other)})`);
    this.host.say(`${name}: ${endOf(history)}`);
    if (!history.startsWith(before)) report("an agreed change was lost", before);
    else if (history.startsWith(this.longest)) this.longest = history;
    else if (!this.longest.startsWith(history)) report("two histories were agreed on", this.longest);
  }
}

function historyIn({ contents: [content] }: View): string {
  return content === undefined ? "" : (textOf(content.value) ?? "");
}
