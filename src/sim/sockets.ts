/**
 * The sockets of simulated nodes. A write that comes to a suspended node lies there until the node has woken, and is
 * read at some time after that. It then passes the guard of a real node (core/node/late-writes.ts).
 */

import { failureBeforeSending, type WriteOutcome, type WriteRequest } from "../core/coordinator/requests.js";
import { LateWrites } from "../core/node/late-writes.js";
import type { Node } from "../core/node/node.js";
import type { NodeId } from "../core/ports.js";
import { between } from "../util/seeded-random.js";
import type { ClientHost } from "./client-host.js";

const BEAT_MS = 100;
/** A node that has woken may take this long to get to a socket. */
const READ_MS_MAX = 5000;

export class SimSockets {
  private readonly guards = new WeakMap<Node, LateWrites>();

  constructor(private readonly host: ClientHost) {}

  /** Sends a write that is on its way for `wayMs`. Neither callback is called if its process ends first. */
  send(
    node: NodeId,
    write: WriteRequest,
    wayMs: number,
    onRead: () => void,
    done: (outcome: WriteOutcome) => void,
  ): void {
    const { cluster, random } = this.host;
    // A real node watches for standstills from its start on.
    for (const id of cluster.ids) if (this.host.isAwake(id)) this.guardOf(id);

    cluster.clock.after(wayMs, () => {
      const guard = cluster.runs(node) ? this.guards.get(cluster.member(node)) : undefined;
      if (guard === undefined) return;

      const { epoch } = guard;
      const read = () => {
        if (!this.host.serves(node)) return;
        onRead();
        if (!guard.isLate(epoch, write.sentUs) && !guard.isTooOld(write)) cluster.member(node).write(write, done);
        else done({ ok: false, failure: failureBeforeSending("unavailable", write.level, "the write is late") });
      };
      // The timers of a node wait while it is suspended, and end with its process.
      const clock = cluster.nodeClock(node);
      clock.after(0, () =>
        guard.hasStoodStillSince(epoch) ? clock.after(between(random, 0, READ_MS_MAX), read) : read(),
      );
    });
  }

  private guardOf(node: NodeId): LateWrites {
    const { cluster } = this.host;
    return this.guards.getOrInsertComputed(cluster.member(node), (member) => {
      const clock = cluster.nodeClock(node);
      const hasPeers = () => member.ring.members.some(({ id }) => id !== node);
      const guard = new LateWrites({ clock, limits: member.config.limits, hasPeers, onWake() {} });
      const beat = () => {
        guard.beat();
        clock.after(BEAT_MS, beat);
      };
      beat();
      return guard;
    });
  }
}
