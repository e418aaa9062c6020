/**
 * At-most-once execution of requests, over a transport that may repeat frames.
 *
 * The sender numbers these requests, separately for each receiver. The receiver remembers the numbers that it has seen,
 * in a window below the highest one (as IPsec does: RFC 4303, section 3.4.3). It silently drops a number that comes
 * again, or one from below the window. The first copy decides, even when it is refused. Otherwise the receiver could
 * reply "not done" to one copy while it executes another, and the sender would try another replica.
 *
 * This is exact, and needs no clock. A frame never reaches a later process than the one it was sent to (ports.ts), so
 * the window need not outlive its process. A restarted sender counts from 1 again, under another random id.
 */

import { MalformedBytes } from "../../util/bytes.js";
import { type Random, u64 } from "../../util/seeded-random.js";
import type { NodeId } from "../ports.js";
import type { Message, Once, Request, Serial } from "./messages.js";

/** How far a request may fall behind later ones of the same sender. The window takes 8 KiB for each sender. */
const WINDOW = 65_536;
/** How many processes of each node are remembered: the current one, and former ones whose last frames still arrive. */
const SENDERS_MAX = 4;

export class AtMostOnce {
  private sender: bigint | undefined;
  /** The last number sent to each node. */
  private readonly lastNumbers = new Map<NodeId, number>();
  private readonly windows = new Map<NodeId, Map<bigint, Window>>();

  constructor(private readonly random: Random) {}

  /** Puts a request into an envelope, if it needs one. */
  enclose(to: NodeId, request: Request): Message {
    if (request.kind === "update") return { kind: "once", serial: this.nextSerial(to), request };
    if (request.kind === "propose") return { ...request, serial: this.nextSerial(to) };
    if (request.kind !== "accept" || request.bases === undefined) return request;
    return { kind: "accept", proposals: request.proposals, bases: request.bases, serial: this.nextSerial(to) };
  }

  private nextSerial(to: NodeId): Serial {
    this.sender ??= u64(this.random);
    const number = (this.lastNumbers.get(to) ?? 0) + 1;
    this.lastNumbers.set(to, number);
    return { sender: this.sender, number };
  }

  /**
   * Takes a message out of its envelope. Returns undefined for a message to drop, because it came before, or may have.
   */
  open(from: NodeId, message: Message): Exclude<Message, Once> | undefined {
    if (message.kind === "update") throw new MalformedBytes("an update without a sequence number");
    if (message.kind === "propose" || message.kind === "accept")
      return message.serial === undefined || this.isFirst(from, message.serial) ? message : undefined;
    if (message.kind !== "once") return message;
    return this.isFirst(from, message.serial) ? message.request : undefined;
  }

  private isFirst(from: NodeId, { sender, number }: Serial): boolean {
    const senders = this.windows.getOrInsertComputed(from, () => new Map());
    const known = senders.get(sender);
    if (known !== undefined) return known.add(number);
    const [oldest] = senders.keys();
    if (senders.size === SENDERS_MAX && oldest !== undefined) senders.delete(oldest);
    const window = new Window();
    senders.set(sender, window);
    return window.add(number);
  }
}

class Window {
  private readonly bits = new Uint32Array(WINDOW / 32);
  private highest = 0;

  /** Marks a number as seen. Returns false if it was seen before, or is below the window. */
  add(number: number): boolean {
    if (number > this.highest) this.advance(number);
    else if (this.highest - number >= WINDOW) return false;
    const index = number % WINDOW;
    const mask = 1 << (index & 31);
    const word = this.bits[index >>> 5] as number;
    if ((word & mask) !== 0) return false;
    this.bits[index >>> 5] = word | mask;
    return true;
  }

  /** Moves the window up to `number`, and clears the bits of the new numbers. */
  private advance(number: number): void {
    if (number - this.highest >= WINDOW) this.bits.fill(0);
    else {
      for (let each = this.highest + 1; each <= number; each++) {
        const index = each % WINDOW;
        this.bits[index >>> 5] = (this.bits[index >>> 5] as number) & ~(1 << (index & 31));
      }
    }
    this.highest = number;
  }
}
