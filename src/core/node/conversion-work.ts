/**
 * The work of one node in each phase of a conversion, and its report to the leader (core/cluster-log/conversion.ts).
 *
 * A report that the work is done must stay true until the switch. So from the phase `drain` on, the node takes no new
 * writes and keeps no new hints of the bucket. From `settle` on, its replica takes none either, and two nodes sync only
 * at the same topology version. So whatever a peer gets after this node has pulled from it comes from another replica,
 * from which this node pulls too.
 */
import { jitter, pick } from "../../util/seeded-random.js";
import type { ClusterConfig } from "../config/cluster.js";
import { whyNotConvertible } from "../config/converted-buckets.js";
import type { Cancel, NodeId, World } from "../ports.js";
import { publicNameOf } from "../ring/generations.js";
import type { Ring } from "../ring/ring.js";
import type { Conversion, Progress } from "../ring/topology.js";
import type { RunningRequests } from "./drain.js";
import type { NodeDeps } from "./wiring.js";

interface ConversionDeps {
  readonly world: Pick<World, "clock" | "random">;
  readonly config: Pick<ClusterConfig, "buckets" | "defaults">;
  readonly ring: Ring;
  readonly deps: NodeDeps;
  readonly requests: Pick<RunningRequests, "afterRunning">;
}

/** How far this node has come in one phase. */
interface Work {
  readonly conversion: Conversion;
  /** The peers from which this node has pulled all records, each with the incarnations that both stores had. */
  readonly pulled: Map<NodeId, string>;
  hasDeliveredHints: boolean;
}

/** A peer exchanges records with one node at a time, and clients wait meanwhile. So a busy one is asked again soon. */
const RETRY_MS = 50;
const RETRY_SPREAD = 0.8;

export class ConversionWork {
  private work: Work | undefined;
  /** Whether requests from before the conversion still run. The gate has not counted their writes. */
  private hasOlderRequests = false;
  private isStarted = false;
  private cancelRetry: Cancel | undefined;

  constructor(private readonly node: ConversionDeps) {
    node.ring.onTopology(() => this.follow());
  }

  start(): void {
    this.isStarted = true;
    this.follow();
  }

  stop(): void {
    this.isStarted = false;
    this.work = undefined;
    this.cancelRetry?.();
  }

  /** Undefined while no conversion runs. */
  report(): Progress["conversion"] {
    const { work } = this;
    return work && { step: work.conversion.step, waitsFor: this.waitsFor(work) };
  }

  private follow(): void {
    const { conversion } = this.node.ring.topology;
    const before = this.work?.conversion;
    if (!this.isStarted || conversion?.step === before?.step) return;
    this.cancelRetry?.();
    this.work = conversion && { conversion, pulled: new Map(), hasDeliveredHints: false };
    if (this.work === undefined) return;

    if (conversion?.bucket !== before?.bucket) {
      this.hasOlderRequests = true;
      this.node.requests.afterRunning(() => {
        this.hasOlderRequests = false;
      });
    }
    this.pullSoon(this.work);
  }

  /** What this node has yet to do, as what follows its name in a sentence. */
  private waitsFor(work: Work): string | undefined {
    const { config, deps } = this.node;
    const { bucket } = work.conversion;
    const name = publicNameOf(bucket);
    const settings = config.buckets.get(name) ?? config.defaults;
    const misfit = settings.isAgreed ? "is agreed" : whyNotConvertible(settings);
    if (misfit !== undefined) return `finds that ${name} ${misfit}`;
    const refusal = deps.buckets.requestRefusal(bucket) ?? deps.network.peers.skew.refusal;
    if (refusal !== undefined) return `refuses requests (${refusal})`;
    if (deps.incarnation.readiness.rebuilding > 0) return "is not ready";
    if (deps.agreement.join.isPending) return "takes no part in consensus yet";

    // The writes of the phase `prepare` never end, and need not.
    const hasWrites = work.conversion.phase !== "prepare" && deps.conversionGate.running > 0;
    if (this.hasOlderRequests || hasWrites) return "has requests to finish";
    work.hasDeliveredHints ||= deps.local.hints.hasBucket(bucket, work.conversion.absent) === false;
    if (!work.hasDeliveredHints) return "has hints to deliver";
    const peers = this.unpulled(work);
    return peers.length === 0 ? undefined : `has yet to sync with ${peers.join(", ")}`;
  }

  private unpulled({ conversion, pulled }: Work): NodeId[] {
    const { ring, deps } = this.node;
    if (conversion.phase === "drain") return [];
    if (conversion.absent?.includes(ring.self)) return [];
    const present = ring.members.map(({ id }) => id).filter((id) => !conversion.absent?.includes(id));
    const peers = present.filter((id) => id !== ring.self && ring.sharedWith(id).all.length > 0);
    return peers.filter((peer) => pulled.get(peer) !== deps.background.incarnationsWith(peer));
  }

  private pullSoon(work: Work): void {
    const { clock, random } = this.node.world;
    this.cancelRetry = clock.after(jitter(random, RETRY_MS, RETRY_SPREAD), () => this.pull(work));
  }

  /** Pulls from one peer after the other. It goes on looking, because a peer may begin a new incarnation. */
  private pull(work: Work): void {
    const { deps, world } = this.node;
    const peers = this.unpulled(work).filter((peer) => deps.network.peers.isAlive(peer));
    if (peers.length === 0) return this.pullSoon(work);

    const peer = pick(world.random, peers);
    const incarnations = deps.background.incarnationsWith(peer);
    deps.background.antiEntropy.run({ peer, isCheck: false, bucket: work.conversion.bucket, isWhole: true }, (end) => {
      if (work !== this.work) return;
      if (end !== "complete") return this.pullSoon(work);
      work.pulled.set(peer, incarnations);
      this.pull(work);
    });
  }
}
