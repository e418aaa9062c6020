/**
 * The replies of one connection, which leave in the order of their commands. They count as unread responses
 * (`BackPressure`) from the moment when they are known.
 *
 * A long reply waits as bytes, outside the heap: as a text that was joined from many pieces it would take several times
 * its length. The exception is a *shared* reply, whose large values other replies have too. It stays a text, which only
 * points to them, until there is room for its copy. A long published message is never copied (edge/shared-message.ts).
 */
import type { Socket } from "node:net";
import type { Edge } from "../edge/edge.js";
import { JoinedWrites } from "../edge/joined-writes.js";
import type { Account, PipelinedClient } from "../edge/read-budget.js";
import type { MessageHolder, SharedMessage } from "../edge/shared-message.js";
import { causesResending, markedAsPipelined } from "./resending.js";
import type { Statistics } from "./statistics.js";

/** The most commands of one connection whose replies have not been sent. Further commands wait in the socket. */
const PENDING_REPLIES_MAX = 256;
/**
 * No command begins while the client has more than this to read. The limit is high, because some clients read nothing before
 * they have sent their whole pipeline.
 */
const UNREAD_BYTES_MAX = 32 * 1024 * 1024;
/** Commands that have begun may add more. Beyond this, and beyond `answerBytesPendingMax`, the connection is closed. */
const BACKLOG_BYTES_MAX = 512 * 1024 * 1024;
const SHORT_BYTES_MAX = 4096;
/** A message goes to the socket in pieces of this size, because TLS makes a copy of all that it gets. */
const PIECE_BYTES = 64 * 1024;

/**
 * Whether a reply waits as a text that points to its values. Nobody may look at a character of such a text, since V8
 * then copies all of it. It is never an error.
 */
export function isSharedReply(text: string, ownBytes: number): boolean {
  return text.length > SHORT_BYTES_MAX && 2 * ownBytes <= text.length;
}

export interface PendingReply {
  readonly account: Account | undefined;
  /** The encoded reply; undefined while its command is under way. */
  data: string | Buffer | undefined;
  /** The memory that it takes. For a shared reply that is less than its length. */
  bytes: number;
  causesResending: boolean;
  /** Set for the refusal of a late write on a connection that ends. Without a reply, its client sends the write again. */
  mayBeWithheld?: true;
  /** Set if `data` is one or more whole published messages. */
  isShortMessage?: true;
  /** Set if `data` is the part of a published message that is still to be written. */
  message: { readonly shared: SharedMessage; readonly holder: MessageHolder } | undefined;
}

export class ReplyQueue implements PipelinedClient {
  waitingRequests = 0;
  private readonly pending: PendingReply[] = [];
  private readonly writes: JoinedWrites;
  private bytes = 0;
  /** The bytes of the unsent messages that count toward other connections. */
  private borrowedBytes = 0;
  /** So many of the first pending replies are followed by a write. */
  private beforeWrite = 0;

  constructor(
    readonly socket: Socket,
    private readonly edge: Pick<Edge, "backPressure" | "readBudget" | "limits">,
    private readonly counts: Pick<Statistics, "outputBytes">,
  ) {
    this.writes = new JoinedWrites(socket);
  }

  /** Lets `BackPressure` reach the socket as it does for an HTTP response, by `req.socket`. */
  get req(): this {
    return this;
  }

  /** The memory that counts toward this connection. */
  get writableLength(): number {
    return Math.max(0, this.unreadBytes - this.borrowedBytes);
  }

  get unreadBytes(): number {
    return this.socket.destroyed ? 0 : this.socket.writableLength + this.writes.heldBytes + this.bytes;
  }

  get isEmpty(): boolean {
    return this.pending.length === 0;
  }

  /** Whether the reply of one more command may join. It would be of no use behind one that waits for memory. */
  get hasRoom(): boolean {
    return (
      this.pending.length < PENDING_REPLIES_MAX && this.unreadBytes <= UNREAD_BYTES_MAX && this.waitingRequests === 0
    );
  }

  /** Whether `send` has left a shared reply for later. */
  get isHeldBack(): boolean {
    return this.pending[0]?.data !== undefined && this.pending[0].message === undefined;
  }

  isWaitingFor(account: Account): boolean {
    return this.pending[0]?.account === account && this.socket.writableLength === 0;
  }

  add(text: string): void {
    this.fill(this.reserve(undefined), text);
  }

  /** Short messages that wait behind a long one are joined, since each would take many times its bytes on the heap. */
  addShortMessage(text: string): void {
    const last = this.pending.at(-1);
    const isJoined = last?.isShortMessage && this.pending[0]?.message && last.bytes + text.length <= SHORT_BYTES_MAX;
    if (!isJoined) {
      const reply = this.reserve(undefined);
      reply.isShortMessage = true;
      return this.fill(reply, text);
    }
    last.data = [last.data, text].join("");
    last.bytes += text.length;
    this.bytes += text.length;
  }

  addMessage(shared: SharedMessage): void {
    const { length } = shared.bytes;
    const inherit = (bytes: number) => {
      this.borrowedBytes -= bytes;
      this.edge.backPressure.add(this);
    };
    // A connection holds a message once for each of its subscriptions that match.
    const message = { shared, holder: { inherit } };
    this.pending.push({ account: undefined, data: shared.bytes, bytes: length, causesResending: false, message });
    this.bytes += length;
    if (!shared.hold(message.holder)) this.borrowedBytes += length;
  }

  /** Notes that a command has begun which may write. Call it before that command's reply takes its place. */
  noteWrite(): void {
    this.beforeWrite = this.pending.length;
  }

  /** Takes the place for a reply that is not known yet. */
  reserve(account: Account | undefined): PendingReply {
    const reply: PendingReply = { account, data: undefined, bytes: 0, causesResending: false, message: undefined };
    this.pending.push(reply);
    return reply;
  }

  /** `ownBytes` is the reply's part of the values that it shares with others. */
  fill(reply: PendingReply, text: string, ownBytes = text.length): void {
    const { socket, edge } = this;
    const isShort = text.length <= SHORT_BYTES_MAX;
    const isShared = isSharedReply(text, ownBytes);
    reply.data = socket.destroyed ? "" : isShort || isShared ? text : Buffer.from(text, "latin1");
    reply.bytes = isShared ? ownBytes : text.length;
    reply.causesResending = !isShared && causesResending(text);
    this.bytes += reply.bytes;
    const bytesMax = Math.max(BACKLOG_BYTES_MAX, edge.limits.answerBytesPendingMax);
    if (!isShort && this.writableLength > bytesMax) edge.backPressure.cut(this);
    else if (!isShort) edge.backPressure.add(this);
  }

  /**
   * Writes the first replies, as far as they are known. Returns whether there was any. `hasUnbegun` says that further
   * commands have arrived, which may be writes.
   */
  send(hasUnbegun: boolean): boolean {
    const { pending } = this;
    let short = "";
    let count = 0;
    if (!this.writes.isBehind) this.flush();
    for (const reply of pending) {
      const { data: known, bytes, causesResending, message } = reply;
      if (message !== undefined) {
        this.socket.cork();
        this.write(short);
        short = "";
        const isWritten = this.writeMessage(reply, message);
        this.socket.uncork();
        if (!isWritten) break;
        count++;
        continue;
      }
      if (reply.mayBeWithheld && !this.mustSend(count)) break;
      if (known === undefined || (bytes < known.length && !this.mayCopy())) break;
      const mayPrecedeWrite = hasUnbegun || count < this.beforeWrite;
      const data = causesResending && mayPrecedeWrite ? markedAsPipelined(known) : known;
      this.bytes -= bytes;
      count++;
      if (data.length <= SHORT_BYTES_MAX) short += data;
      else {
        this.write(short);
        this.write(data);
        short = "";
      }
    }
    pending.splice(0, count);
    this.beforeWrite = Math.max(0, this.beforeWrite - count);
    this.write(short);
    this.socket.uncork();
    this.edge.backPressure.add(this);
    return count > 0;
  }

  /** Gives the socket all that was sent, as before its end. */
  flush(): void {
    if (this.writes.heldBytes > 0 && this.socket.writable) this.writes.flush();
  }

  /**
   * Whether the refusal at this place must be sent, because another reply follows it. Once all from there on are known
   * to be such refusals, they are dropped.
   */
  private mustSend(place: number): boolean {
    const others = this.pending.slice(place).filter(({ mayBeWithheld }) => !mayBeWithheld);
    if (others.length === 0) for (const { bytes } of this.pending.splice(place)) this.bytes -= bytes;
    return others.some(({ data }) => data !== undefined);
  }

  /** Writes as much of a message as the socket takes now, and returns whether that was all. */
  private writeMessage(reply: PendingReply, { shared, holder }: NonNullable<PendingReply["message"]>): boolean {
    const { socket } = this;
    const release = () => {
      if (!shared.release(holder)) this.borrowedBytes -= shared.bytes.length;
    };
    while (socket.writable) {
      if (socket.writableNeedDrain) return false;
      const rest = reply.data as Buffer;
      const piece = rest.subarray(0, PIECE_BYTES);
      reply.data = rest.subarray(piece.length);
      reply.bytes -= piece.length;
      this.bytes -= piece.length;
      this.counts.outputBytes += piece.length;
      this.writes.write(piece, reply.bytes === 0 ? release : undefined);
      if (reply.bytes === 0) return true;
    }
    this.bytes -= reply.bytes;
    release();
    return true;
  }

  private mayCopy(): boolean {
    const { socket, edge } = this;
    return !socket.writable || (socket.writableLength <= UNREAD_BYTES_MAX && !edge.readBudget.isFullOfResponses);
  }

  private write(data: string | Buffer): void {
    const { socket } = this;
    if (data.length === 0 || !socket.writable) return;
    this.counts.outputBytes += data.length;
    const isLong = data.length > SHORT_BYTES_MAX;
    if (isLong && socket.writableCorked === 0) socket.cork();
    // A socket would keep a text on the heap until the client has read it.
    this.writes.write(isLong && typeof data === "string" ? Buffer.from(data, "latin1") : data);
  }
}
