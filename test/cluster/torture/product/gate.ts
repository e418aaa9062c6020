/**
 * The fault `hold`: a proxy before a node's port for clients, which holds back the first request that may change something.
 *
 * It speaks no protocol, so it serves every door. What comes before that request passes: reads over HTTP, the upgrade to
 * the client's frames, and Redis' AUTH.
 */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

/** Where a request stops: before its first byte, before its last one, or before the first byte of its answer. */
export const POINTS = ["head", "body", "answer"] as const;
export type Point = (typeof POINTS)[number];

const HOST = "127.0.0.1";
const ANY_CHANGE = /^(?!GET |HEAD |\*2\r\n\$4\r\nAUTH)/;
/** A gate with this pattern lets batches of reads pass too. */
export const BATCH_OF_WRITES: RegExp = /"writes":\[\{/;
/** The time for the rest of the request to come, and for the node to read what has passed. */
const ARRIVAL_MS = 30;
/** A node that is paused, or a connection that stays open without an answer, must not hold up an episode. */
const ANSWER_MS_MAX = 15_000;

interface Held {
  readonly near: Socket;
  far: Socket;
  /** What has not passed yet. */
  bytes: Buffer;
  /** Whether the node has sent something meanwhile, as a stopping one does. The caller takes that for its answer. */
  isAnswered?: boolean;
}

export class Gate {
  /** Resolves when a request is held. */
  readonly caught: Promise<void>;
  url = "";
  private onCaught = () => {};
  private held: Held | undefined;
  private hasGivenUp = false;
  private released: Promise<void> | undefined;
  private readonly sockets = new Set<Socket>();
  private readonly callerSockets = new Set<Socket>();
  private readonly server = createServer({ noDelay: true }, (near) => this.onConnection(near));

  private constructor(
    private readonly port: number,
    private readonly point: Point,
    private readonly pattern: RegExp,
  ) {
    this.caught = new Promise((resolve) => {
      this.onCaught = resolve;
    });
  }

  static async before(nodeUrl: string, point: Point, pattern: RegExp = ANY_CHANGE): Promise<Gate> {
    const gate = new Gate(Number(new URL(nodeUrl).port), point, pattern);
    await once(gate.server.listen(0, HOST), "listening");
    gate.url = `http://${HOST}:${(gate.server.address() as AddressInfo).port}`;
    return gate;
  }

  /**
   * The caller loses all its connections, and gets no other. Its request stays on the way. A command with concurrent
   * requests would go on over any connection that is left, and change data after its step has ended.
   */
  giveUp(): void {
    this.hasGivenUp = true;
    for (const socket of this.callerSockets) socket.destroy();
  }

  /** The caller loses its connection, as when a proxy reloads, and may open another. Its request stays on the way. */
  breakConnection(): void {
    this.held?.near.destroy();
  }

  /** Lets the request go on. Resolves when the node has answered it, or has ended the connection. */
  release(): Promise<void> {
    this.released ??= this.held === undefined ? Promise.resolve() : this.deliver(this.held);
    return this.released;
  }

  close(): void {
    for (const socket of this.sockets) socket.destroy();
    this.server.close();
  }

  private onConnection(near: Socket): void {
    this.watch(near);
    if (this.hasGivenUp) return void near.destroy();
    this.callerSockets.add(near);
    const far = this.dial(near);
    near.on("close", () => this.isHeld(near) || far.end());
    near.on("data", (bytes: Buffer) => {
      const isFirst =
        this.held === undefined && this.released === undefined && this.pattern.test(bytes.toString("latin1"));
      if (isFirst) {
        this.held = { near, far, bytes: Buffer.alloc(0) };
        if (this.point === "answer") far.pause();
        setTimeout(this.onCaught, ARRIVAL_MS);
      }
      if (this.isHeld(near)) this.take(this.held as Held, bytes);
      else (this.held?.near === near ? this.held.far : far).write(bytes);
    });
  }

  private isHeld(near: Socket): boolean {
    return this.held?.near === near && this.released === undefined;
  }

  private take(held: Held, more: Buffer): void {
    const bytes = Buffer.concat([held.bytes, more]);
    const passing = { head: 0, body: bytes.length - 1, answer: bytes.length }[this.point];
    held.far.write(bytes.subarray(0, passing));
    held.bytes = bytes.subarray(passing);
  }

  private async deliver(held: Held): Promise<void> {
    const { near, bytes } = held;
    // A node closes a connection on which nothing comes. A proxy then opens another.
    if (held.far.destroyed && this.point === "head" && !held.isAnswered) held.far = this.dial(near);
    const { far } = held;
    if (far.destroyed) return void near.destroy();
    const answered = new Promise((resolve) => far.once("data", resolve).once("close", resolve));
    // Only a request that names a deadline is promised to be harmless if the proxy hides that its caller has left.
    if (near.destroyed && !bytes.includes("deadline=")) far.end(bytes);
    else far.write(bytes);
    far.resume();
    await Promise.race([answered, sleep(ANSWER_MS_MAX, undefined, { ref: false })]);
  }

  private dial(near: Socket): Socket {
    const far = this.watch(connect({ host: HOST, port: this.port, noDelay: true }));
    far.on("data", (bytes) => {
      if (this.isHeld(near)) (this.held as Held).isAnswered = true;
      near.write(bytes);
    });
    return far.on("close", () => this.isHeld(near) || near.end());
  }

  private watch(socket: Socket): Socket {
    this.sockets.add(socket);
    return socket.on("error", () => {}).on("close", () => this.sockets.delete(socket));
  }
}
