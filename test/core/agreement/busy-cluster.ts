/** A simulated cluster with one popular agreed key. */
import { BODY_BYTES, type ChangeId } from "../../../src/core/crdt/operation.js";
import { partitionOf } from "../../../src/core/ring/layout.js";
import type { Message } from "../../../src/core/rpc/messages.js";
import type { SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { hash128, tokenOf } from "../../../src/util/hash.js";
import { TransactionCluster } from "./transactions/transaction-cluster.js";

export const HOT = "hot";

export function idOf(serial: number): ChangeId {
  return { id: hash128(0, utf8(`${serial}`)), body: new Uint8Array(BODY_BYTES) };
}

export class BusyCluster extends TransactionCluster {
  /** The owners of the key in the first layout. The first one is its proposer. */
  readonly owners: readonly [string, string, string];

  constructor(options: Partial<SimClusterOptions> = {}) {
    super({ partitions: 4, ...options });
    const partition = partitionOf(this.layout.partitions, tokenOf(utf8(HOT)));
    this.owners = this.layout.owners[0]?.[partition] as [string, string, string];
    this.startAll();
  }

  /** The messages that the nodes send each other during `work`. */
  messagesOf(work: () => void): Message[] {
    const messages: Message[] = [];
    const stop = this.lose((message) => {
      messages.push(message);
      return false;
    });
    work();
    stop();
    return messages;
  }
}
