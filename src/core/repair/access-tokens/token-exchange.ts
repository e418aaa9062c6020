/**
 * The exchange of access tokens: brings the tables of all nodes (core/replica/access-tokens/token-table.ts) up to date.
 *
 * A node compares its table with a peer when that peer comes up, and with the next few at each interval of the sync.
 * It sends the table to all peers when it changes. While the cluster has no tokens and needs none, nothing is sent.
 */

import { equalBytes, NO_BYTES } from "../../../util/bytes.js";
import { hash128 } from "../../../util/hash.js";
import { jitter } from "../../../util/seeded-random.js";
import type { Cancel, Clock, NodeId, Random, Transport } from "../../ports.js";
import type { TokenTable } from "../../replica/access-tokens/token-table.js";
import type { SyncTokens, SyncTokensReply } from "../../rpc/messages.js";
import type { Rpc } from "../../rpc/rpc.js";
import { PEERS_PER_INTERVAL, Rotation } from "../rotation.js";

const DIGEST_SEED = 0;
const INTERVAL_SPREAD = 0.2;
/**
 * How long after a start this node waits for the tables of its peers. A peer that is down must not make this node
 * report "not known yet" for ever.
 */
const NEWS_MS_MAX = 10_000;

interface TokenExchangeDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly transport: Transport;
  readonly rpc: Pick<Rpc, "call">;
  readonly limits: { readonly syncIntervalMs: number; readonly peerSilenceMsMax: number };
  readonly tokens: TokenTable;
  /** Whether requests of clients need a token. */
  readonly isNeeded: boolean;
  isAlive(node: NodeId): boolean;
}

export class TokenExchange {
  /** The peers that this process has compared its table with. */
  private readonly compared = new Set<NodeId>();
  private readonly rotation = new Rotation();
  private readonly startedMs: number;
  private cancelTick: Cancel | undefined;

  constructor(
    private readonly deps: TokenExchangeDeps,
    private readonly others: readonly NodeId[],
  ) {
    this.startedMs = deps.clock.nowMs();
  }

  /** Whether a peer may have tokens that this node has not heard of since its start. */
  get isBehind(): boolean {
    const isNew = this.deps.clock.nowMs() < this.startedMs + NEWS_MS_MAX;
    return isNew && !this.others.every((node) => this.compared.has(node));
  }

  /** Compares the table with peers, now and at intervals. */
  start(): void {
    this.tick();
  }

  private tick(): void {
    const { clock, random, limits } = this.deps;
    const due = this.rotation.next(this.others, PEERS_PER_INTERVAL);
    for (const node of this.others) if (due.includes(node) || !this.compared.has(node)) this.compare(node);
    this.cancelTick = clock.after(jitter(random, limits.syncIntervalMs, INTERVAL_SPREAD), () => this.tick());
  }

  stop(): void {
    this.cancelTick?.();
  }

  /** Compares the tables, and sends this node's table only if they differ. */
  compare(node: NodeId): void {
    const { tokens, isNeeded, isAlive } = this.deps;
    if (isAlive(node) && (isNeeded || tokens.encoded.length > 0)) this.send(node, NO_BYTES, () => {});
  }

  /** Sends the table to all peers. `onDone` gets those that have not confirmed it. They get it when they are back. */
  spread(onDone: (missing: readonly NodeId[]) => void): void {
    const missing = new Set(this.others);
    let pending = this.others.length;
    const finish = () => onDone([...missing]);
    if (pending === 0) return finish();
    for (const node of this.others) {
      this.send(node, this.deps.tokens.encoded, (hasTable) => {
        if (hasTable) missing.delete(node);
        if (--pending === 0) finish();
      });
    }
  }

  onRequest({ digest, table }: SyncTokens, reply: (reply: SyncTokensReply) => void): void {
    const { tokens } = this.deps;
    tokens.merge(table, () => {
      const isSame = equalBytes(digest, digestOf(tokens.encoded));
      reply({ kind: "sync-tokens-reply", same: isSame, table: isSame ? NO_BYTES : tokens.encoded });
    });
  }

  private send(node: NodeId, table: Uint8Array, onDone: (hasTable: boolean) => void): void {
    const { transport, rpc, limits, tokens, isAlive } = this.deps;
    if (!isAlive(node) || !transport.isConnected(node)) return onDone(false);
    const digest = digestOf(tokens.encoded);
    rpc.call(node, { kind: "sync-tokens", digest, table }, limits.peerSilenceMsMax, (reply) => {
      if (reply?.kind !== "sync-tokens-reply") return onDone(false);
      this.compared.add(node);
      if (reply.same) return onDone(true);
      tokens.merge(reply.table, () => {
        // The peer has merged what it was sent, so it lacks something only if it was sent nothing, or changed since.
        const isBehind = !equalBytes(reply.table, tokens.encoded);
        if (isBehind && table.length === 0) this.send(node, tokens.encoded, onDone);
        else onDone(table.length > 0);
      });
    });
  }
}

function digestOf(table: Uint8Array): Uint8Array {
  return hash128(DIGEST_SEED, table);
}
