/**
 * Clients of one agreed cell. Each reads it, and appends a number of its own on the condition that it is unchanged.
 */

import type { Level } from "../../core/config/limits.js";
import { EMPTY_CONTEXT } from "../../core/crdt/causal-context.js";
import type { View } from "../../core/crdt/lattice.js";
import type { NodeId } from "../../core/ports.js";
import type { ClientHost } from "../client-host.js";
import { failureText } from "../trace.js";
import { endOf, History } from "./history.js";
import { type AgreedLoad, putOf, requestFor, textIn, unchangedSince } from "./load.js";

export const APPEND_PROBES = {
  read: "an agreed change was read back",
  unmet: "a compare-and-set came too late",
} as const;

const KEY = "history";

export class Appends implements AgreedLoad {
  readonly keys: readonly string[] = [KEY];
  private readonly history: History;
  /** The numbers of the appends that were certainly not applied. */
  private readonly refused = new Set<string>();
  private begun = 0;

  constructor(private readonly host: ClientHost) {
    this.history = new History(host.violations);
  }

  begin(node: NodeId): void {
    const { cluster, noted } = this.host;
    const number = ++this.begun;
    const before = this.history.longest;
    cluster.member(node).read(requestFor(KEY), (outcome) => {
      if (!outcome.ok) return;
      if (before !== "") noted.add(APPEND_PROBES.read);
      this.check(`agreed read ${number} at ${node}`, textIn(outcome.view), before);
      cluster.clock.after(0, () => this.append(node, number, outcome.view));
    });
  }

  whyUnreadable(node: NodeId, timeoutMs: number, level: Level = "QUORUM"): string | undefined {
    const before = this.history.longest;
    const name = `last agreed read of ${level} at ${node}`;
    const outcome = this.host.cluster.read(node, { ...requestFor(KEY, timeoutMs), level });
    if (!outcome.ok) return failureText(name, outcome);
    this.check(name, textIn(outcome.view), before);
    return undefined;
  }

  private append(node: NodeId, number: number, view: View): void {
    const { cluster, noted } = this.host;
    if (!this.host.serves(node)) return;
    const history = `${textIn(view)}${number} `;
    const before = this.history.longest;
    const change = { op: putOf(history), condition: unchangedSince(view), context: EMPTY_CONTEXT };
    cluster.member(node).write({ ...requestFor(KEY), ...change }, (outcome) => {
      if (outcome.ok) return this.check(`agreed change ${number} at ${node}`, history, before);
      if (!outcome.failure.mayHaveApplied) this.refused.add(`${number}`);
      if (outcome.failure.kind === "unmet") noted.add(APPEND_PROBES.unmet);
    });
  }

  private check(name: string, history: string, before: string): void {
    this.host.say(`${name}: ${endOf(history)}`);
    if (before !== "") this.host.checks.count("agreedHistory");
    this.history.check(name, history, before);
    const refused = history.split(" ").find((number) => this.refused.has(number));
    if (refused !== undefined) this.host.violations.push(`${name}: a refused change was agreed on (${refused})`);
  }
}
