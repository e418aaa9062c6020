/**
 * Message batching: many requests about one item each leave as few messages about many items.
 *
 * A batch runs the ordinary path of each of its keys, and each path asks for its own record:
 *
 *   read k1 from n2, read k2 from n2, read k3 from n3   ->   n2: read k1, k2    n3: read k3
 *
 * So a batch costs messages per node, not per key, and still keeps every rule of a single request. `GroupingClock` does
 * the same for timers.
 *
 * The deletes and idempotent writes of a batch read first. They may time out without any effect if their states at one
 * replica add up to more than twice `batchAnswerBytesMax`.
 */

import { append } from "../../../util/long-lists.js";
import { TransientMap } from "../../../util/transient-map.js";
import type { Limits } from "../../config/limits.js";
import type { Cancel, Clock, NodeId } from "../../ports.js";
import { bytesOfKeyChange } from "../../rpc/codec-fields.js";
import {
  type Batchable,
  type ConditionalRecord,
  type Entry,
  itemsOf,
  type KeyChange,
  type Reply,
  type Request,
  type Span,
  traitsOf,
  withItems,
} from "../../rpc/messages.js";
import { bytesOfPage } from "../../rpc/own-replies.js";
import type { CancelRequest, RpcCall } from "../../rpc/rpc.js";

type Item = Uint8Array | Entry | KeyChange | Span | ConditionalRecord;

function isBatchable(request: Request): request is Batchable {
  return traitsOf(request).items !== undefined;
}

/** Whether two requests differ only in their items, so that one message may carry both. */
function mayShare(a: Batchable, b: Batchable): boolean {
  if (a.kind !== b.kind) return false;
  if (a.kind === "read") return true;
  if (a.kind === "merge" && b.kind === "merge") return a.cause === b.cause;
  const { items } = traitsOf(a);
  for (const name in a) if (name !== items && a[name as keyof Batchable] !== b[name as keyof Batchable]) return false;
  return true;
}

function bytesOfItem(item: Item): number {
  if ("op" in item) return bytesOfKeyChange(item);
  if ("digest" in item) return item.storageKey.length + item.digest.length;
  if ("from" in item) return item.from.length + item.to.length;
  return "storageKey" in item ? item.storageKey.length + item.state.length : item.length;
}

/** The size of all states in a reply. */
function stateBytesOf(reply: Reply | undefined): number {
  if (reply?.kind === "range-reply") return reply.pages.reduce((sum, page) => sum + bytesOfPage(page), 0);
  const isOfRecords = reply?.kind === "read-reply" || reply?.kind === "conditional-read-reply";
  return isOfRecords ? reply.responses.reduce((sum, { state }) => sum + (state?.length ?? 0), 0) : 0;
}

/** One reply for each item that got a response, in order. */
function splitReply(reply: Reply): Reply[] {
  return itemsOf(reply).map((item) => withItems(reply, [item]));
}

/** A request about one item. */
class ItemCall {
  /** The message that carries this call, once there is one. */
  message: Message | undefined;
  isWanted = true;

  constructor(
    readonly item: Item,
    readonly untilMs: number,
    readonly onReply: (reply: Reply | undefined) => void,
  ) {}
}

interface Message {
  cancelRequest: CancelRequest;
  /** How many of the message's responses are still wanted. */
  wanted: number;
}

/** Calls to one node that may share a message with `like`. */
interface Queue {
  readonly to: NodeId;
  readonly like: Batchable;
  calls: ItemCall[];
}

interface MessageBatcherHost {
  readonly call: RpcCall;
  readonly clock: Pick<Clock, "nowMs" | "after">;
  readonly limits: Pick<Limits, "peerBatchItemsMax" | "peerBatchBytesMax" | "batchAnswerBytesMax">;
  /** Runs a step later in this turn; see turn.ts. */
  readonly later: (callback: () => void) => void;
  /** Called when a node had more to send than there is room for, and no call is open any more. */
  readonly onFull: () => void;
}

const LEAST_TIMEOUT_MS = 1;
/** A node may send this factor times `batchAnswerBytesMax`, because states are larger than values, and some are stale. */
const RECEIVED_FACTOR = 2;

/**
 * Collects the calls of one turn, and sends those to one node as one message, bounded in items and bytes.
 *
 * If a reply leaves out the last items because it is large enough (`Replica.read`), they are asked for again in a later turn,
 * within the time that they still have. The bytes from one node are bounded: otherwise a node would fetch all its own values
 * while the others are late. Every caller gets exactly one reply, as from `Rpc` itself.
 */
export class MessageBatcher {
  private queues: Queue[] = [];
  private isStopped = false;
  private isFull = false;
  /** How many calls have no response yet, and still want one. */
  private wanted = 0;
  /** The bytes of the states that each node has sent. */
  private readonly receivedBytes = new Map<NodeId, number>();

  constructor(private readonly host: MessageBatcherHost) {}

  /** Sends a request as `host.call` does, but lets one about a single item share its message with others. */
  readonly call: RpcCall = (to, request, timeoutMs, onReply) => {
    const asked: Request = request;
    const items = itemsOf<Item>(asked);
    const item = items[0];
    if (!isBatchable(asked) || item === undefined || items.length > 1) {
      return this.host.call(to, request, timeoutMs, onReply);
    }
    const untilMs = this.host.clock.nowMs() + timeoutMs;
    const call = new ItemCall(item, untilMs, onReply as ItemCall["onReply"]);
    this.wanted++;
    this.queueFor(to, asked).calls.push(call);
    return () => this.cancelRequest(call);
  };

  /** Whether a message to this node will leave in this turn. */
  isSendingTo(node: NodeId): boolean {
    for (const { to } of this.queues) if (to === node) return true;
    return false;
  }

  /** From now on, items that a reply leaves out are not asked for again. */
  stop(): void {
    this.isStopped = true;
  }

  private queueFor(to: NodeId, like: Batchable): Queue {
    for (const known of this.queues) if (known.to === to && mayShare(known.like, like)) return known;
    if (this.queues.length === 0) this.host.later(() => this.release());
    const queue = { to, like, calls: [] };
    this.queues.push(queue);
    return queue;
  }

  /** Sends the collected calls now. Otherwise they leave later in this turn. */
  release(): void {
    const { queues } = this;
    this.queues = [];
    for (const queue of queues) {
      for (const calls of this.messages(queue.calls)) this.send({ to: queue.to, like: queue.like, calls });
    }
  }

  /** Cuts a queue into messages. Every message has one item at least, however large that is. */
  private messages(calls: readonly ItemCall[]): ItemCall[][] {
    const { peerBatchItemsMax, peerBatchBytesMax } = this.host.limits;
    let message: ItemCall[] = [];
    const messages = [message];
    let bytes = 0;
    for (const call of calls) {
      const itemBytes = bytesOfItem(call.item);
      if (message.length > 0 && (message.length === peerBatchItemsMax || bytes + itemBytes > peerBatchBytesMax)) {
        message = [];
        messages.push(message);
        bytes = 0;
      }
      message.push(call);
      bytes += itemBytes;
    }
    return messages;
  }

  private send(queue: Queue): void {
    const { clock } = this.host;
    const items: Item[] = [];
    const message: Message = { cancelRequest: () => {}, wanted: 0 };
    let untilMs = 0;
    for (const call of queue.calls) {
      items.push(call.item);
      untilMs = Math.max(untilMs, call.untilMs);
      call.message = message;
      if (call.isWanted) message.wanted++;
    }
    const timeoutMs = Math.max(LEAST_TIMEOUT_MS, untilMs - clock.nowMs());
    message.cancelRequest = this.host.call<Batchable["kind"]>(
      queue.to,
      withItems(queue.like, items),
      timeoutMs,
      (reply) => this.onReply(queue, reply),
    );
  }

  private onReply(queue: Queue, reply: Reply | undefined): void {
    const responses = reply === undefined ? [] : splitReply(reply);
    const { to, calls } = queue;
    this.receivedBytes.set(to, (this.receivedBytes.get(to) ?? 0) + stateBytesOf(reply));
    const left: ItemCall[] = [];
    for (let index = 0; index < calls.length; index++) {
      const call = calls[index] as ItemCall;
      if (responses.length === 0) this.finish(call, reply);
      else if (index < responses.length) this.finish(call, responses[index]);
      else if (this.mayAskAgain(queue, call)) left.push(call);
      else this.finish(call, undefined);
    }
    // They are asked for in a later turn: this node serves its own calls at once, and other requests must be served in
    // between.
    if (left.length > 0) this.host.clock.after(0, () => append(this.queueFor(to, queue.like).calls, left));
    if (this.isFull && this.wanted === 0) this.host.onFull();
  }

  private mayAskAgain({ to, like }: Queue, { isWanted, untilMs }: ItemCall): boolean {
    const { clock, limits } = this.host;
    // Only reads fill the response to the client.
    if (like.kind === "update") return isWanted && untilMs > clock.nowMs();
    const hasRoom = (this.receivedBytes.get(to) ?? 0) <= RECEIVED_FACTOR * limits.batchAnswerBytesMax;
    this.isFull ||= !hasRoom;
    return hasRoom && isWanted && !this.isStopped && untilMs > clock.nowMs();
  }

  private finish(call: ItemCall, reply: Reply | undefined): void {
    this.dropWanted(call);
    call.onReply(reply);
  }

  /** Cancels one call. Its message is cancelled when none of its responses is wanted any more. */
  private cancelRequest(call: ItemCall): void {
    const { message, isWanted } = call;
    this.dropWanted(call);
    if (message === undefined || !isWanted) return;
    message.wanted--;
    if (message.wanted === 0) message.cancelRequest();
  }

  private dropWanted(call: ItemCall): void {
    if (call.isWanted) this.wanted--;
    call.isWanted = false;
  }
}

interface Due {
  /** A step that was cancelled leaves its place empty. */
  readonly steps: ((() => void) | undefined)[];
  /** How many steps are not cancelled. */
  wanted: number;
  readonly cancel: Cancel;
}

/**
 * A clock for many requests that run together. Its time stands still within a turn, and all steps that are due at the same
 * moment share one timer and run in one turn.
 *
 * So if a node is slow, all keys of a batch hedge in the same turn, and each spare replica gets one message.
 */
export class GroupingClock implements Clock {
  private readonly due = new TransientMap<number, Due>();
  private turnMs: number | undefined;

  /** `later` runs a step later in this turn; see turn.ts. */
  constructor(
    private readonly clock: Clock,
    private readonly later: (callback: () => void) => void,
  ) {}

  nowMs(): number {
    if (this.turnMs === undefined) {
      this.turnMs = this.clock.nowMs();
      this.later(() => {
        this.turnMs = undefined;
      });
    }
    return this.turnMs;
  }

  wallMs(): number {
    return this.clock.wallMs();
  }

  wallUs(): number {
    return this.clock.wallUs();
  }

  after(delayMs: number, fn: () => void): Cancel {
    const dueMs = this.nowMs() + delayMs;
    const group = this.due.get(dueMs) ?? this.arm(dueMs, delayMs);
    const index = group.steps.push(fn) - 1;
    group.wanted++;
    return () => {
      if (group.steps[index] === undefined) return;
      group.steps[index] = undefined;
      if (--group.wanted > 0 || this.due.get(dueMs) !== group) return;
      this.due.delete(dueMs);
      group.cancel();
    };
  }

  private arm(dueMs: number, delayMs: number): Due {
    const steps: Due["steps"] = [];
    const cancel = this.clock.after(delayMs, () => {
      this.due.delete(dueMs);
      // A step that an earlier one cancels does not run.
      for (const step of steps) step?.();
    });
    const group = { steps, wanted: 0, cancel };
    this.due.set(dueMs, group);
    return group;
  }
}
