/**
 * Keeps plain writes from crossing the switch of a conversion (core/cluster-log/conversion.ts). It counts the running
 * writes of the bucket, refuses new ones during the pause, and after the switch refuses those that began before it.
 * It also refuses the writes of a bucket that is being created (core/cluster-log/reservations.ts).
 *
 * The refusals have the kind `overloaded`, which tells the clients of all releases that the write only needs time.
 */
import type { ClusterConfig } from "../config/cluster.js";
import type { OnWritten, WriteGate } from "../coordinator/deps.js";
import { sentMsOf } from "../coordinator/repeated-write.js";
import { failureBeforeSending, type WriteRequest } from "../coordinator/requests.js";
import type { Clock } from "../ports.js";
import { publicNameOf } from "../ring/generations.js";
import type { Ring } from "../ring/ring.js";
import { isPaused } from "../ring/topology.js";
import type { DatedWrite } from "./buckets.js";

/** When this node has heard of a switch. The time is monotonic, so that a clock which was wrong then does no harm. */
interface Heard {
  readonly topologyVersion: number;
  readonly atMs: number;
}

export class ConversionGate implements WriteGate {
  /** The running plain writes that began while their bucket was being converted. */
  running = 0;
  /** The converted buckets, by public name. */
  private switches: ReadonlyMap<string, Heard> = new Map();

  constructor(
    private readonly config: Pick<ClusterConfig, "buckets">,
    private readonly ring: Pick<Ring, "topology" | "onTopology">,
    private readonly clock: Clock,
    private readonly isReserved: (bucket: string) => boolean,
  ) {
    this.follow();
    ring.onTopology(() => this.follow());
  }

  admit(request: WriteRequest, done: OnWritten): OnWritten | undefined {
    const { conversion } = this.ring.topology;
    if (conversion === undefined && this.switches.size === 0 && !this.isReserved(request.bucket)) return done;

    const refusal = this.pauseRefusal(request.bucket) ?? this.lateWriteRefusal(request);
    if (refusal !== undefined) {
      done({ ok: false, failure: failureBeforeSending("overloaded", request.level, refusal) });
      return undefined;
    }

    if (conversion?.bucket !== request.bucket) return done;
    this.running++;
    return (outcome) => {
      this.running--;
      done(outcome);
    };
  }

  /**
   * Why a write may have begun before the switch of its bucket; undefined if it has not, or does not say. A late attempt
   * of a plain write loses to later writes by its stamp, but as an agreed write it would replace them. The refusal costs
   * a client that still waits one more attempt, so each doubt ends in it.
   */
  lateWriteRefusal(
    write: DatedWrite & Pick<WriteRequest, "checkedAtVersion" | "arrivedAtVersion">,
  ): string | undefined {
    const name = publicNameOf(write.bucket);
    const heard = this.switches.get(name);
    if (heard === undefined) return undefined;

    const { attempt, sentUs, checkedAtVersion = write.arrivedAtVersion } = write;
    const sentMs = attempt === undefined ? sentUs && sentUs / 1000 : sentMsOf(attempt);
    const wasSentBefore = sentMs !== undefined && this.clock.wallMs() - sentMs > this.clock.nowMs() - heard.atMs;
    const hasArrivedBefore = checkedAtVersion !== undefined && checkedAtVersion < heard.topologyVersion;
    if (!wasSentBefore && !hasArrivedBefore) return undefined;
    return `the bucket ${name} may have become agreed after this write was sent: send it again`;
  }

  private pauseRefusal(bucket: string): string | undefined {
    if (this.isReserved(bucket)) return `the bucket ${publicNameOf(bucket)} is being created: send this write again`;
    if (!isPaused(this.ring.topology, bucket)) return undefined;
    const remedy = "send this one again; `murmur status` says why a pause lasts";
    return `the writes of the bucket ${publicNameOf(bucket)} are paused while it becomes agreed: ${remedy}`;
  }

  private follow(): void {
    const { topology } = this.ring;
    if (!topology.hasHadConversions) return;
    const now = { topologyVersion: topology.step, atMs: this.clock.nowMs() };
    const names = [...this.config.buckets].flatMap(([name, { wasPlain }]) => (wasPlain ? name : []));
    this.switches = new Map(names.map((name) => [name, this.switches.get(name) ?? now]));
  }
}
