/**
 * Runs the commands of one key against its bucket: reads it if they look at it, lets them work on a draft, and stores that.
 *
 *   redis      the edits go to a replica, which makes them and responds to each. A plain SET is a put
 *   agreed     the new value is written if the key is still as it was read; otherwise all begins again
 *   register   the new value is written; a new expiry alone loses to any newer value
 */

import type { Level } from "../../core/config/limits.js";
import type { Sender } from "../../core/coordinator/repeated-write.js";
import { failureBeforeSending, type WriteRequest } from "../../core/coordinator/requests.js";
import { NO_VERSION } from "../../core/crdt/agreement/agreed.js";
import { type Context, EMPTY_CONTEXT, highestTimeUs, lastStampOf } from "../../core/crdt/causal-context.js";
import { bytesOfView, type Content, ceilingRemedy, type View } from "../../core/crdt/lattice.js";
import type { Delete, Op, Put } from "../../core/crdt/operation.js";
import { withRepeats } from "../../core/crdt/redis/redis-dependent-edits.js";
import { contentBesideExpiry, editedJsonOf, lazyValueIn } from "../../core/crdt/redis/redis-json.js";
import { contentOf, stringValue, unlessExpired, VALUE_JSON, type Value } from "../../core/crdt/redis/redis-value.js";
import type { Epoch } from "../../core/node/late-writes.js";
import { LargeKeyWarnings } from "../../core/replica/packed/large-keys.js";
import { withoutForeignKeys } from "../../core/ring/residency.js";
import type { Edge } from "../edge/edge.js";
import { retryConflicts } from "../edge/queues/conflict-retries.js";
import { KeyClaims } from "../edge/queues/key-claims.js";
import { TimeSlices } from "../edge/queues/time-slices.js";
import type { Claim } from "../edge/read-budget.js";
import { type CommandSender, senderOf } from "./arrivals.js";
import { type CommandStep, STEPS_MAX } from "./command.js";
import { type DeferredReply, Draft } from "./draft.js";
import { timeOfDraft } from "./draft-time.js";
import type { Target } from "./keyspace.js";
import { LastVersions } from "./last-versions.js";
import { conflictErrors, FailureRefusal, type NodeRequests } from "./node-requests.js";
import { asRefusal, Refusal, type Reply, sizeOf } from "./reply.js";
import { keepPart, makeRoom } from "./reply-room.js";
import { LATE } from "./resending.js";
import type { Statistics } from "./statistics.js";

/** The steps of a command or a transaction on one key. */
export interface Job {
  readonly steps: readonly CommandStep[];
  /**
   * The consistency levels at which the key is read before the steps, and written after them. Undefined means no read,
   * or no write.
   */
  readonly read: Level | undefined;
  readonly write: Level | undefined;
  /** The steps are taken only if the key has this version. */
  readonly watched: string | undefined;
  /** The id of the connection that has sent the job. */
  readonly session: number;
  readonly sender?: CommandSender | undefined;
  readonly bytes: number;
  /** The epoch in which the job has joined its queue. */
  readonly epoch?: Epoch;
  /** Pays for the replies. The first of the jobs that run together also pays for the key's value. */
  readonly claim: Claim;
}

export const UNREAD: View = { contents: [], context: EMPTY_CONTEXT };
/** The longest pause before the first retry after another node has changed the key first. It grows with each try. */
const PAUSE_MS = 2;
const CONFLICTS = conflictErrors("this key");
/** The commands on a collection with more bytes than this run in time slices. */
const LARGE_BYTES = 16 * 1024;
/**
 * No further job on a large collection joins those whose replies have so many bytes, since all are encoded without a
 * pause.
 */
export const REPLIES_BYTES_MAX: number = 1024 * 1024;
/** A value that is being written is a text, its bytes, a proposal and a record. */
const WRITE_COPIES = 4;
/** No further script joins jobs that have taken so long, since all run again if another node changes the key meanwhile. */
export const SCRIPTS_MS_MAX = 50;

/** A draft, and for each job that has worked on it the replies of its steps. See `KeyChanges.make`. */
interface Worked {
  readonly draft: Draft;
  readonly replies: (DeferredReply[] | undefined)[];
}

type Replies = (Reply[] | undefined)[];

export class KeyChanges {
  readonly claims: KeyClaims;
  readonly slices: TimeSlices = new TimeSlices();
  private readonly lastVersions: LastVersions;
  private readonly largeKeys: LargeKeyWarnings;

  constructor(
    private readonly requests: NodeRequests,
    private readonly edge: Pick<Edge, "limits" | "wallMs" | "node" | "meter" | "log" | "lateWrites">,
    private readonly counts: Pick<Statistics, "countReads">,
  ) {
    const { meter } = edge;
    const log = withoutForeignKeys(edge.log, (bucket) => edge.node.isForeignTo(bucket));
    this.claims = new KeyClaims(edge.node.pubsub, edge.limits, "turns on keys");
    this.lastVersions = new LastVersions(edge.node);
    this.largeKeys = new LargeKeyWarnings({ meter, log, clock: { nowMs: () => performance.now() } });
  }

  /**
   * Runs jobs that all have the same levels. Returns for each job the replies of its steps, or undefined if its watched
   * key has changed. If the replies are large, only the first jobs are run, and the result is shorter than `jobs`.
   */
  make(target: Target, jobs: readonly Job[]): Promise<Replies> {
    if (target.kind !== "agreed" || jobs[0]?.write === undefined) return this.tryOnce(target, jobs);
    const place = this.claims.begin([target.id]);
    const timeoutMs = this.edge.limits.requestDeadlineMs;
    return retryConflicts({ place, timeoutMs, pauseMs: PAUSE_MS, errors: CONFLICTS }, () => this.tryOnce(target, jobs));
  }

  private async tryOnce(target: Target, jobs: readonly Job[]): Promise<Replies> {
    const { read, write, claim, epoch } = jobs[0] as Job;
    if (write !== undefined) this.refuseIfLate(epoch);
    const isAgreed = target.kind === "agreed";
    const overwrites = isAgreed && jobs.every(isBlind);
    const last = overwrites ? this.lastVersions.of(target) : undefined;
    const unread = last && (await this.tryUnread(target, jobs, last));
    if (unread !== undefined) return unread;

    const view = read === undefined ? UNREAD : await this.requests.read(target, read, claim);
    if (isAgreed && write === undefined) this.lastVersions.onRead(target.id, view.context);
    const seen = overwrites ? UNREAD : view;
    const { draft, replies } =
      isLargeCollection(seen) || jobs.some(isLong)
        ? await this.workInSlices(target, seen, jobs)
        : this.work(target, seen, jobs);
    if (write !== undefined && draft.needsWrite) await this.save(target, write, draft, view, senderOf(jobs));
    for (const { steps } of jobs.slice(0, replies.length)) this.counts.countReads(steps, draft);
    return settled(replies);
  }

  /** Throws if a write has waited through a standstill, in its queue or for another try. */
  refuseIfLate(epoch: Epoch | undefined): void {
    if (epoch !== undefined && this.edge.lateWrites.isLate(epoch)) throw LATE;
  }

  /** Runs blind jobs on an agreed key that probably has this version. Returns undefined if it has not. */
  private async tryUnread(target: Target, jobs: readonly Job[], context: Context): Promise<Replies | undefined> {
    const { draft, replies } = this.work(target, UNREAD, jobs);
    // To be absent is not enough, because the key may have been set and deleted since.
    const condition = { kind: "unchanged", version: lastStampOf(context) ?? NO_VERSION } as const;
    try {
      await this.saveAgreed(target, (jobs[0] as Job).write as Level, draft, { context, condition }, senderOf(jobs));
      return settled(replies);
    } catch (thrown) {
      if (!CONFLICTS.isConflict(thrown)) throw thrown;
      this.lastVersions.onOutdated(target.id);
      return undefined;
    }
  }

  private work(target: Target, view: View, jobs: readonly Job[]): Worked {
    const draft = this.draftOf(target, view);
    const run = (job: Job) =>
      hasChanged(job, view, draft) ? undefined : job.steps.map((step) => runStep(step, draft));
    return { draft, replies: jobs.map(run) };
  }

  /** Works as `work` does, but lets other clients be served in between. The draft is private, so they cannot disturb it. */
  private async workInSlices(target: Target, view: View, jobs: readonly Job[]): Promise<Worked> {
    const draft = await this.slices.run(() => this.draftOf(target, view));
    const replies: Worked["replies"] = [];
    let bytes = 0;
    const untilMs = performance.now() + SCRIPTS_MS_MAX;
    for (const job of jobs) {
      const isLate = replies.length > 0 && hasScript(job) && performance.now() > untilMs;
      if (bytes > REPLIES_BYTES_MAX || isLate) break;
      const own: DeferredReply[] | undefined = hasChanged(job, view, draft) ? undefined : [];
      for (const step of own === undefined ? [] : job.steps) {
        await keepPart(job.claim, own?.at(-1), this.edge.limits);
        const madeBytes = Math.min(step.madeBytes ?? 0, draft.valueBytesMax);
        if (madeBytes > 0) await makeRoom((jobs[0] as Job).claim, WRITE_COPIES * madeBytes, this.edge.limits);
        await step.prepare?.(draft);
        const reply = await this.slices.run(() => runStep(step, draft));
        if (typeof reply !== "function") bytes += sizeOf(reply);
        own?.push(reply);
      }
      replies.push(own);
    }
    return { draft, replies };
  }

  /** Reads the version of a key in an agreed bucket, for WATCH. */
  async versionOf(target: Target): Promise<string> {
    const view = await this.requests.read(target, "QUORUM");
    return versionIn(view, this.draftOf(target, view));
  }

  draftOf({ kind }: Target, view: View): Draft {
    const [content] = view.contents;
    const nowMs = timeOfDraft(this.edge.wallMs(), kind, content);
    const value = valueInView(view);
    if (content !== undefined && value === undefined) {
      throw new Refusal(`WRONGTYPE this key was written over HTTP, and is no valid ${content.contentType}`);
    }
    return new Draft(unlessExpired(value, nowMs), nowMs, this.edge.limits.valueBytesMax, kind === "redis");
  }

  private save(target: Target, level: Level, draft: Draft, view: View, sender: Sender): Promise<unknown> | undefined {
    if (target.kind === "redis") return this.saveEdits(target, level, draft, sender);
    if (target.kind === "register") return this.saveRegister(target, level, draft, view, sender);
    return this.saveAgreed(target, level, draft, baseOf(view), sender);
  }

  private async saveEdits(target: Target, level: Level, draft: Draft, sender: Sender): Promise<void> {
    const { edits, nowMs } = draft;
    const last = edits.at(-1);
    const op: Op =
      isPlainSet(draft) && last?.kind === "set"
        ? put(contentOf(stringValue(last.text, last.expiresAtMs)))
        : { kind: "edit-redis", nowMs, edits };
    const { responses = draft.responses } = await this.requests.write(target, level, {
      op,
      context: EMPTY_CONTEXT,
      sender,
    });
    if (responses.length !== edits.length)
      throw new Refusal("INCOMPLETE a replica has answered other edits than these");
    draft.responses = withRepeats(edits, responses);
  }

  /** Writes an agreed key if it is still as it was read. */
  private async saveAgreed(target: Target, level: Level, draft: Draft, base: Base, sender: Sender): Promise<void> {
    if (draft.changes.length === 0) return;
    const { context } = await this.requests.write(target, level, {
      op: this.agreedOp(target, draft),
      context: base.context,
      condition: base.condition,
      sender: isPlainSet(draft) ? sender : undefined,
    });
    this.lastVersions.onWritten(target.id, context);
  }

  /** The operation that stores a draft in an agreed bucket. `isTight` asks for the form with the fewest bytes. */
  agreedOp(target: Target, draft: Draft, isTight = false): Put | Delete {
    const value = valueToStore(target, draft);
    const { valueBytesMax } = this.edge.limits;
    const op = value === undefined ? DELETE : put(this.agreedContent(value, isTight));
    const bytes = op.kind === "put" ? op.value.length : 0;
    const isCollection = value !== undefined && value.type !== "string";
    if (bytes > valueBytesMax) {
      const remedy = isCollection ? `: ${ceilingRemedy("redis")}` : "";
      const detail = `the key would have ${bytes} bytes; an agreed one has at most ${valueBytesMax} (valueBytesMax)${remedy}`;
      throw new FailureRefusal(failureBeforeSending("too-large", "QUORUM", detail));
    }
    const { bucket, key } = target;
    if (isCollection)
      this.largeKeys.check({ bucket, key, type: "redis", bytes, limitName: "valueBytesMax", bytesMax: valueBytesMax });
    return op;
  }

  /**
   * An expiry is stored inside the value's JSON, which readers over HTTP expect.
   * That JSON can be six times as large as a string, so where it has no room, the expiry stands beside the value.
   */
  private agreedContent(value: Value, isTight: boolean): Content {
    if (value.expiresAtMs === undefined) return contentBesideExpiry(value);
    const json = editedJsonOf(value);
    const hasRoom = !isTight && json.value.length <= this.edge.limits.valueBytesMax;
    return hasRoom ? json : contentBesideExpiry(value);
  }

  private saveRegister(
    target: Target,
    level: Level,
    draft: Draft,
    view: View,
    sender: Sender,
  ): Promise<unknown> | undefined {
    const { changes } = draft;
    const value = valueToStore(target, draft);
    const {
      context,
      contents: [content],
    } = view;
    // A delete is written even if nothing was found: the read may have missed a value.
    const isReplaced = draft.edits.some(({ kind }) => kind === "delete") || changes.includes("set");
    if (isReplaced) {
      return this.requests.write(target, level, {
        op: value === undefined ? DELETE : put(contentOf(value)),
        context,
        sender,
      });
    }
    if (content === undefined || changes.length === 0) return undefined;
    const op = value === undefined ? DELETE : put({ ...content, expiresAtMs: value.expiresAtMs });
    return this.requests.write(target, level, { op, context, stampUs: highestTimeUs(context) + 1 });
  }
}

const DELETE: Delete = { kind: "delete" };
const ABSENT = { kind: "absent" } as const;

/** The version that a write of an agreed key replaces, and the condition that the key still has it. */
type Base = Pick<WriteRequest, "context" | "condition">;

function baseOf({ contents, context }: View): Base {
  const version = contents.length === 0 ? undefined : lastStampOf(context);
  return { context, condition: version === undefined ? ABSENT : { kind: "versions", versions: [version] } };
}

function isBlind({ steps, watched }: Job): boolean {
  return watched === undefined && steps.every(({ use }) => use.isBlind);
}

function settled(replies: Worked["replies"]): Replies {
  return replies.map((later) => later?.map((reply) => (typeof reply === "function" ? reply() : reply)));
}

function valueInView({ contents: [content], collection, indexed }: View): Value | undefined {
  if (collection !== undefined && "toValue" in collection) return collection.toValue();
  return content && (indexed === undefined ? lazyValueIn(content) : indexed.toValue(content.expiresAtMs));
}

/** The value of a draft, with the `ttl` of its bucket if it is new and has no expiry of its own. */
function valueToStore({ settings: { ttlMs } }: Target, { value, isNew, nowMs }: Draft): Value | undefined {
  if (value === undefined || !isNew || ttlMs === undefined) return value;
  return { ...value, expiresAtMs: value.expiresAtMs ?? nowMs + ttlMs };
}

/** Whether the draft replaces its key by a string, whatever is there. */
function isPlainSet({ edits }: Draft): boolean {
  return edits.every((edit) => edit.kind === "set" && !edit.keepsExpiry && !edit.returnsOld);
}

function put({ contentType, value, expiresAtMs }: Content): Put {
  return { kind: "put", contentType, value, expiresAtMs };
}

export function hasScript({ steps }: Pick<Job, "steps">): boolean {
  return steps.some(({ prepare }) => prepare !== undefined);
}

/** Whether a job may take long or much memory, however small its key is. */
function isLong({ steps }: Job): boolean {
  return steps.length > STEPS_MAX || steps.some((step) => step.prepare !== undefined || step.madeBytes !== undefined);
}

function isLargeCollection(view: View): boolean {
  const isCollection = view.collection !== undefined || view.contents[0]?.contentType === VALUE_JSON;
  return isCollection && bytesOfView(view) > LARGE_BYTES;
}

/** Whether the key that a job watches has changed, be it by an earlier job on the same draft. */
function hasChanged({ watched }: Job, view: View, draft: Draft): boolean {
  return watched !== undefined && (draft.changes.length > 0 || watched !== versionIn(view, draft));
}

export function runStep({ work }: CommandStep, draft: Draft): DeferredReply {
  try {
    return work(draft);
  } catch (thrown) {
    return asRefusal(thrown);
  }
}

/** The version that WATCH compares. It includes whether the key has a value, because expiry counts as a change. */
export function versionIn({ context }: View, { value }: Draft): string {
  return `${highestTimeUs(context)} ${value !== undefined}`;
}
