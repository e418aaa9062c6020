/**
 * Clients that take locks in a simulated cluster, on virtual time. Each client has its own clock, which may drift or be
 * paused. The nodes run the real code of agreed buckets.
 */
import { setImmediate } from "node:timers/promises";
import { type Lease, type LockKeys, Locks, type Written } from "../../src/client/conditional/locks.js";
import { MurmurError, TimeoutError } from "../../src/client/errors.js";
import type { ClientWorld } from "../../src/client/time/world.js";
import type { Abort, GetResult, Leader, Lock, LockOptions } from "../../src/client/types/options.js";
import { DEFAULT_HEDGE } from "../../src/core/config/cluster.js";
import type { Failure, WriteRequest } from "../../src/core/coordinator/requests.js";
import { type Context, EMPTY_CONTEXT, highestTimeUs, lastStampOf } from "../../src/core/crdt/causal-context.js";
import type { Stamp } from "../../src/core/crdt/stamp.js";
import type { ClockError, NodeClock } from "../../src/sim/clock.js";
import { SimRandom } from "../../src/sim/random.js";
import { SimCluster } from "../../src/sim/sim-cluster.js";
import { utf8 } from "../../src/util/bytes.js";
import { Deadline } from "../eventually.js";

const BUCKET = "locks";
const PLACE = { bucket: BUCKET, timeoutMs: 2000, level: "QUORUM" } as const;

export class SimLocks {
  readonly cluster: SimCluster;
  private clients = 0;
  /** Something has happened to a client, whose promises go on before time does. */
  private hasNews = false;

  constructor(seed: string) {
    this.cluster = new SimCluster({ seed, bucket: { isAgreed: true } });
    this.cluster.startAll(5000);
  }

  client(error: ClockError = {}): SimClient {
    const onNews = () => {
      this.hasNews = true;
    };
    return new SimClient(this.cluster, this.cluster.clock.nodeClock(error), ++this.clients, onNews);
  }

  /** Lets virtual time pass until the promise is settled. */
  async until<Result>(promise: Promise<Result>): Promise<Result> {
    let isSettled = false;
    const settle = () => {
      isSettled = true;
    };
    promise.then(settle, settle);
    const deadline = new Deadline();
    for (await setImmediate(); !isSettled; await setImmediate()) {
      this.hasNews = false;
      for (; !this.hasNews; deadline.check()) this.cluster.clock.step();
    }
    return promise;
  }

  async run(forMs: number): Promise<void> {
    const { after } = this.client().world;
    await this.until(new Promise<void>((resolve) => void after(forMs, resolve)));
  }
}

export class SimClient implements LockKeys {
  readonly errors = { explain: (error: unknown) => error };
  readonly world: ClientWorld;
  readonly locks: Locks;
  /** The cluster cannot be reached. */
  isCutOff = false;
  /** So many responses to the next writes are lost. */
  lostResponses = 0;
  /** Called before each write is sent. */
  onWrite: () => void = () => {};

  constructor(
    private readonly cluster: SimCluster,
    readonly clock: NodeClock,
    private readonly id: number,
    private readonly onNews: () => void,
  ) {
    const after = (delayMs: number, fn: () => void) =>
      clock.after(delayMs, () => {
        onNews();
        fn();
      });
    const random = new SimRandom(`client ${id}`);
    this.world = { random, nowMs: () => clock.nowMs(), wallMs: () => clock.wallMs(), after, afterIdle: after, soon };
    this.locks = new Locks(this.world);
  }

  lock(key: string, options: LockOptions): Promise<Lock> {
    return this.locks.lock(this, key, options);
  }

  lead<Result>(name: string, options: LockOptions, task: (leader: Leader) => Promise<Result>): Promise<Result> {
    return this.locks.lead(this, name, options, task);
  }

  read(key: string, _signal?: Abort): Promise<GetResult<Lease>> {
    return new Promise((resolve, reject) => {
      if (this.isCutOff) return reject(new MurmurError({ code: "connection", detail: "cut off" }));
      const request = { ...PLACE, key: utf8(key), hedge: DEFAULT_HEDGE, readRepair: true };
      this.node.read(request, (outcome) => {
        this.onNews();
        if (!outcome.ok) return reject(errorOf(outcome.failure));
        const { contents, context } = outcome.view;
        const [content] = contents;
        const value = content && JSON.parse(Buffer.from(content.value).toString());
        const version = textOf(context);
        const rest = { siblings: [], contentType: undefined, context: version, replicas: [] };
        resolve({
          found: content !== undefined,
          value,
          values: content ? [value] : [],
          ...rest,
          ...(content && { version }),
        });
      });
    });
  }

  write(key: string, holding: Lease, version: string | undefined): Promise<Written | undefined> {
    const value = utf8(JSON.stringify(holding));
    return this.change(key, { kind: "put", contentType: "", value, expiresAtMs: undefined }, version);
  }

  remove(key: string, version: string): Promise<object | undefined> {
    return this.change(key, { kind: "delete" }, version);
  }

  async ageMs(version: string): Promise<number> {
    const skewMs = this.cluster.config.limits.clockSkewMsMax;
    return Math.max(0, this.node.describe().clockMs - skewMs - stampOf(version).timeUs / 1000);
  }

  private change(key: string, op: WriteRequest["op"], version: string | undefined): Promise<Written | undefined> {
    this.onWrite();
    const condition =
      version === undefined ? { kind: "absent" as const } : { kind: "versions" as const, versions: [stampOf(version)] };
    const isLost = this.lostResponses > 0;
    if (isLost) this.lostResponses--;
    return new Promise((resolve, reject) => {
      const request = { ...PLACE, key: utf8(key), op, condition, context: EMPTY_CONTEXT, takesLatest: true };
      this.node.write(request, (outcome) => {
        this.onNews();
        if (isLost) reject(new TimeoutError({ code: "timeout", detail: "no answer", mayHaveApplied: true }));
        else if (outcome.ok) resolve({ context: textOf(outcome.context), fence: highestTimeUs(outcome.context) });
        else if (outcome.failure.kind === "unmet") resolve(undefined);
        else reject(errorOf(outcome.failure));
      });
    });
  }

  /** Each client speaks with another node, if that is up. */
  private get node() {
    const { ids } = this.cluster;
    const up = ids.filter((id) => this.cluster.runs(id));
    return this.cluster.member(up[this.id % up.length] as string);
  }
}

function soon(fn: () => void): void {
  queueMicrotask(fn);
}

function errorOf({ kind, detail, mayHaveApplied }: Failure): MurmurError {
  return new MurmurError({ code: kind, detail, mayHaveApplied });
}

function textOf(context: Context): string {
  const { timeUs, actor }: Stamp = lastStampOf(context) ?? { timeUs: 0, actor: 0n };
  return `${timeUs} ${actor}`;
}

function stampOf(text: string): Stamp {
  const [timeUs = "", actor = ""] = text.split(" ");
  return { timeUs: Number(timeUs), actor: BigInt(actor) };
}
