/**
 * A run of three cluster logs in which every kind of message is sent. It keeps a sample of each kind as bytes.
 * released-bytes.json has the samples of the same run with the code of release 0.2.0.
 */

import { ClusterLog } from "../../../src/core/cluster-log/cluster-log.js";
import { readStateRecord } from "../../../src/core/cluster-log/records.js";
import type { NodeId, World } from "../../../src/core/ports.js";
import { SPACE } from "../../../src/core/replica/storage-keys.js";
import type { MessageOf, Reply } from "../../../src/core/rpc/messages.js";
import type { Rpc } from "../../../src/core/rpc/rpc.js";
import { SimDisk } from "../../../src/sim/disk.js";
import { SimRandom } from "../../../src/sim/random.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { SimStorage } from "../../../src/sim/storage.js";
import { DIGEST_BYTES } from "../../../src/util/hash.js";

/** A record or the body of a message: its checksum in hexadecimal, and the JSON that follows it. */
export interface Sample {
  readonly checksum: string;
  readonly json: string;
}

const PROGRESS = { step: 1, unreadyOld: 0, unreadyNew: 0, undropped: 0, highestBallotUs: 0, copiedBytes: 0 };

export function sampleOf(bytes: Uint8Array): Sample {
  const buffer = Buffer.from(bytes);
  return { checksum: buffer.toString("hex", 0, DIGEST_BYTES), json: buffer.toString("utf8", DIGEST_BYTES) };
}

/** The kind of a body, in the words that it has on the wire. */
function kindOf(body: Uint8Array): string {
  const { message, kind } = JSON.parse(sampleOf(body).json);
  if (message !== undefined) return message.isTrial ? `${message.kind}, trial` : message.kind;
  return kind === undefined ? "answer with a report" : `question or proposal: ${kind}`;
}

class RecordedRun {
  readonly samples = new Map<string, Uint8Array>();
  readonly clusterLogs = new Map<NodeId, ClusterLog>();
  readonly storages = new Map<NodeId, SimStorage>();
  /** Gives the clock, the limits and the layout. Its own nodes are never started. */
  readonly cluster = new SimCluster({ seed: 1, partitions: 1 });

  constructor() {
    for (const [seed, node] of this.cluster.ids.entries()) this.open(node, seed);
  }

  at(node: NodeId): ClusterLog {
    return this.clusterLogs.get(node) as ClusterLog;
  }

  /** Delivers a message a millisecond later. */
  send(body: Uint8Array, deliver: () => void): void {
    if (!this.samples.has(kindOf(body))) this.samples.set(kindOf(body), body);
    this.cluster.clock.after(1, deliver);
  }

  run(forMs: number): void {
    for (let ms = 0; ms < forMs; ms++) {
      for (const storage of this.storages.values()) storage.release();
      this.cluster.run(1);
    }
  }

  private open(self: NodeId, seed: number): void {
    const { clock, config, layout, ids } = this.cluster;
    const storage = new SimStorage({ clock, disk: new SimDisk(), commitMs: 1 });
    const log = { info() {}, warn() {} };
    const world = { clock, storage, log, random: new SimRandom(seed), transport: { isConnected: () => true } };
    const rpc = {
      tell: (to: NodeId, told: MessageOf<"log-tell">) => this.send(told.body, () => this.at(to).onTell(told)),
      call: (to: NodeId, asked: MessageOf<"log-ask">, _timeoutMs: number, onReply: (reply: Reply) => void) => {
        const respond = (reply: Reply) => this.send((reply as MessageOf<"log-answer">).body, () => onReply(reply));
        this.send(asked.body, () => this.at(to).onAsk(asked, respond));
      },
    };
    const clusterLog = new ClusterLog({
      world: world as unknown as World,
      rpc: rpc as unknown as Rpc,
      limits: config.limits,
      self,
      first: layout,
      stored: readStateRecord(storage),
      address: undefined,
      peers: () => ids.filter((node) => node !== self),
      progress: () => PROGRESS,
      nowUs: () => 0,
      fileBuckets: () => new Map(),
      onState() {},
      onFatal() {},
      facts: () => "",
    });
    this.storages.set(self, storage);
    this.clusterLogs.set(self, clusterLog);
  }
}

export function recordRun(): Record<string, Sample> {
  const run = new RecordedRun();
  for (const clusterLog of run.clusterLogs.values()) clusterLog.tick();
  run.run(10_000);
  run.at("n2").propose({ kind: "stage", wanted: undefined }, run.at("n2").state?.revision ?? 0, "ada", () => {});
  run.run(1000);
  // The leader transfers its leadership. After that, a message of its term is stale.
  run.at("n1").stop();
  run.run(1000);
  run.at("n2").onTell({ kind: "log-tell", body: run.samples.get("append-entries") as Uint8Array });
  run.run(100);
  run.samples.set("voter record", run.storages.get("n2")?.durable(Uint8Array.of(SPACE.log)) as Uint8Array);
  return Object.fromEntries([...run.samples].map(([kind, bytes]) => [kind, sampleOf(bytes)]));
}
