/**
 * Clients that fail over. Each owns a key, and puts rising numbers into it, one after the other. It also sends them to
 * nodes that are suspended, in whose sockets they then lie. After a silence it sends the put to another node and goes
 * on, so a node that wakes up must not begin what it finds (core/node/late-writes.ts).
 *
 * Some clients name no time, as those of Redis and DynamoDB. The others send an idempotency key and a time, as
 * `MurmurClient` does, and a proxy holds some of their attempts for longer than that key is remembered.
 */

import type { WriteOutcome, WriteRequest } from "../../core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../core/crdt/causal-context.js";
import { BODY_BYTES, ID_BYTES } from "../../core/crdt/operation.js";
import type { NodeId } from "../../core/ports.js";
import { utf8 } from "../../util/bytes.js";
import { between, happens, pick } from "../../util/seeded-random.js";
import type { ClientHost } from "../client-host.js";
import { SimSockets } from "../sockets.js";
import { failureText } from "../trace.js";
import { type AgreedLoad, putOf, requestFor, textIn } from "./load.js";

const CLIENTS = 4;
/** A client goes on after this silence. It is longer than any pause that is no standstill, with the timeout of a put. */
const SILENCE_MS = 5000;
const HELD_CHANCE = 0.05;
/** The proxy holds an attempt for so long that no trusted clock takes it for young. */
const HELD_MS = { min: 60_000, max: 90_000 } as const;

interface Client {
  readonly key: string;
  readonly isDated: boolean;
  /** The number that it is putting. All lower ones were acknowledged. */
  number: number;
  isWaiting: boolean;
}

export class Failovers implements AgreedLoad {
  readonly keys: readonly string[] = Array.from({ length: CLIENTS }, (_, index) => `failover-${index}`);
  private readonly clients: readonly Client[];
  private readonly sockets: SimSockets;
  /** The values of the attempts that a node has read after their client had given them up. */
  private readonly givenUp = new Set<string>();
  private attempts = 0;

  constructor(private readonly host: ClientHost) {
    this.sockets = new SimSockets(host);
    this.clients = this.keys.map((key, index) => ({ key, isDated: index % 2 === 1, number: 1, isWaiting: false }));
  }

  begin(node: NodeId): void {
    const { cluster, random } = this.host;
    const client = pick(random, this.clients);
    cluster.member(node).read(requestFor(client.key), (outcome) => {
      if (outcome.ok) this.check(`read of ${client.key} at ${node}`, textIn(outcome.view));
    });
    if (!client.isWaiting) this.put(client, pick(random, cluster.members));
  }

  whyUnreadable(node: NodeId, timeoutMs: number): string | undefined {
    for (const key of this.keys) {
      const name = `last read of ${key} at ${node}`;
      const outcome = this.host.cluster.read(node, requestFor(key, timeoutMs));
      if (!outcome.ok) return failureText(name, outcome);
      this.check(name, textIn(outcome.view));
    }
    return undefined;
  }

  private put(client: Client, node: NodeId): void {
    const { cluster, random, checks } = this.host;
    const { number } = client;
    const value = `${number} in attempt ${++this.attempts}`;
    const request = this.requestOf(client, value);
    // A clock that is ahead makes an old write look young.
    const isExcused = () => client.isDated && this.host.clocksOffMs(0) > SILENCE_MS / 2;

    let isAwaited = true;
    const end = (outcome?: WriteOutcome) => {
      if (!isAwaited) return;
      isAwaited = client.isWaiting = false;
      if (outcome?.ok) client.number++;
    };
    client.isWaiting = true;
    cluster.clock.after(SILENCE_MS, end);

    const onRead = () => {
      if (isAwaited || client.number === number) return;
      // A node without peers refuses nothing, because no client can have failed over.
      const isPromised = !isExcused() && cluster.member(node).ring.members.length > 1;
      checks.count("lateWrite", !isPromised);
      if (isPromised) this.givenUp.add(value);
    };
    const isHeld = client.isDated && happens(random, HELD_CHANCE);
    this.sockets.send(node, request, isHeld ? between(random, HELD_MS.min, HELD_MS.max) : 0, onRead, end);
  }

  private requestOf({ key, isDated }: Client, value: string): WriteRequest {
    const request = { ...requestFor(key), op: putOf(value), context: EMPTY_CONTEXT };
    if (!isDated) return request;
    const id = { id: utf8(`${this.attempts}`.padEnd(ID_BYTES)), body: new Uint8Array(BODY_BYTES) };
    return { ...request, id, sentUs: this.host.cluster.clock.wallMs() * 1000 };
  }

  private check(name: string, value: string): void {
    if (this.givenUp.has(value)) this.host.violations.push(`${name}: a late write has undone later ones (${value})`);
  }
}
