/**
 * What a simulated run gives to each kind of its clients.
 */

import type { Hedge } from "../core/config/cluster.js";
import type { NodeId } from "../core/ports.js";
import { between, pick, type Random } from "../util/seeded-random.js";
import type { MirrorHost } from "./checkers/feed-mirror.js";
import type { Ownership } from "./checkers/ownership.js";

export interface ClientHost extends MirrorHost {
  /** Each kind has its own stream, so that its draws change nothing for the others. */
  readonly random: Random;
  readonly ownership: Ownership;
  readonly hedge: Hedge;
  /** Probes that no metric counts. */
  readonly noted: Set<string>;
  /** How far any clock has been off since this true time. */
  clocksOffMs(sinceMs: number): number;
  serves(node: NodeId): boolean;
  isAwake(node: NodeId): boolean;
  /** Whether the faults have ended, and the clients with them. */
  isStopped(): boolean;
  say(line: string): void;
}

/** Calls `begin` with any node, at once and then about every `gapMs`, until the clients are stopped. */
export function keepBeginning(host: ClientHost, gapMs: number, begin: (node: NodeId) => void): void {
  const { cluster, random } = host;
  if (host.isStopped()) return;
  cluster.clock.after(between(random, 0, Math.ceil(2 * gapMs)), () => keepBeginning(host, gapMs, begin));
  begin(pick(random, cluster.ids));
}
