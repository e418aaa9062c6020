/**
 * Carries questions for reports to peers, and their responses back. What is asked and reported is in server/survey/.
 */

import type { Peers } from "../membership/peers.js";
import type { NodeId } from "../ports.js";
import type { Ring } from "../ring/ring.js";
import type { MessageOf } from "../rpc/messages.js";
import type { Rpc } from "../rpc/rpc.js";
import type { Turn } from "../turn.js";
import type { PeerQuestion, PeerResponse, PeersApi } from "./node-api.js";

export class PeerSurvey implements PeersApi {
  constructor(
    private readonly turn: Turn,
    private readonly ring: Ring,
    private readonly network: { readonly rpc: Rpc; readonly peers: Peers },
    private readonly respond: (question: PeerQuestion) => string,
  ) {}

  members(): { node: NodeId; isUp: boolean }[] {
    return this.ring.members.map(({ id }) => ({ node: id, isUp: this.network.peers.isAlive(id) }));
  }

  ping(node: NodeId, timeoutMs: number, onAcked: () => void): void {
    const { turn, network } = this;
    if (!network.peers.isAlive(node)) return;
    turn.run(() => network.peers.ping(node, timeoutMs, (isAcked) => isAcked && turn.afterwards(onAcked)));
  }

  ask(node: NodeId, question: PeerQuestion, timeoutMs: number, done: (response: PeerResponse) => void): void {
    const { turn, network } = this;
    const { peers } = network;
    if (!peers.isAlive(node)) return done({ missing: "down" });
    if (!peers.isConnected(node)) return done({ missing: "silent" });
    turn.run(() =>
      network.rpc.call(node, { kind: "survey", ...question }, timeoutMs, (reply) =>
        turn.afterwards(() => done(reply?.kind === "survey-reply" ? { json: reply.json } : { missing: "silent" })),
      ),
    );
  }

  onRequest(question: MessageOf<"survey">): MessageOf<"survey-reply"> {
    return { kind: "survey-reply", json: this.respond(question) };
  }
}
