/**
 * Carries questions for reports to peers, and their answers back. What is asked and answered is in http/survey/.
 */

import type { Peers } from "../membership/peers.js";
import type { NodeId } from "../ports.js";
import type { Ring } from "../ring/ring.js";
import type { MessageOf } from "../rpc/messages.js";
import type { Rpc } from "../rpc/rpc.js";
import type { Turn } from "../turn.js";
import type { PeerAnswer, PeerQuestion, PeersApi } from "./node-api.js";

export class PeerSurvey implements PeersApi {
  answer: PeersApi["answer"] = () => "";
  /** A peer that has just ended counts as up for a moment, without its abilities. It must not pass for an old release. */
  private readonly able = new Set<NodeId>();

  constructor(
    private readonly turn: Turn,
    private readonly ring: Ring,
    private readonly network: { readonly rpc: Rpc; readonly peers: Peers },
  ) {}

  members(): { node: NodeId; isUp: boolean }[] {
    return this.ring.members.map(({ id }) => ({ node: id, isUp: this.network.peers.isAlive(id) }));
  }

  ask(node: NodeId, question: PeerQuestion, timeoutMs: number, done: (answer: PeerAnswer) => void): void {
    const { turn, network } = this;
    if (!network.peers.isAlive(node)) {
      this.able.delete(node);
      return done({ missing: "down" });
    }
    if (turn.world.transport.can?.(node, "survey") !== true)
      return done({ missing: this.able.has(node) ? "silent" : "unable" });
    this.able.add(node);
    turn.run(() =>
      network.rpc.call(node, { kind: "survey", ...question }, timeoutMs, (reply) =>
        turn.answer(() => done(reply?.kind === "survey-reply" ? { json: reply.json } : { missing: "silent" })),
      ),
    );
  }

  onRequest(question: MessageOf<"survey">): MessageOf<"survey-reply"> {
    return { kind: "survey-reply", json: this.answer(question) };
  }
}
