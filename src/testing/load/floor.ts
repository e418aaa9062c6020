/**
 * The floor of this machine: one byte through two bare Node.js processes and back, the way of a read from its client to
 * a coordinator and a replica. No store on this machine can have a shorter tail. A high floor tells that the machine is
 * busy with other work.
 */

import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { isNumber, onOwnMessage } from "../../machine/system/own-messages.js";
import { type LoadRequest, NO_HEDGES, type OnEnded, type Sender } from "./sender.js";

const RELAY = join(import.meta.dirname, "floor-relay.js");
const BYTE = Buffer.from("x");
const BROKEN = "connection";

export class FloorSender implements Sender {
  readonly hedges = NO_HEDGES;
  private readonly relays: ChildProcess[] = [];
  /** The requests that wait for their byte. Bytes come back in the order in which they were sent. */
  private readonly waiting: OnEnded[] = [];
  private socket: Socket | undefined;

  async open(): Promise<void> {
    const port = await this.startRelay(await this.startRelay(0));
    this.socket = connect({ host: "127.0.0.1", port, noDelay: true })
      .on("data", (bytes) => this.end(bytes.length, undefined))
      .on("error", () => {})
      .on("close", () => this.end(this.waiting.length, BROKEN));
    await once(this.socket, "connect");
  }

  ask(_request: LoadRequest, _restMs: number, ended: OnEnded): void {
    if (this.socket?.writable !== true) return void setImmediate(ended, BROKEN);
    this.waiting.push(ended);
    this.socket.write(BYTE);
  }

  close(): void {
    this.socket?.destroy();
    for (const relay of this.relays) relay.kill("SIGKILL");
  }

  private end(count: number, errorCode: string | undefined): void {
    for (const ended of this.waiting.splice(0, count)) ended(errorCode);
  }

  /**
   * Starts a relay, and resolves with its port. It is not detached: Linux schedules each session separately, and the
   * relay must wait as nodes do.
   */
  private async startRelay(nextPort: number): Promise<number> {
    const relay = fork(RELAY, [String(nextPort)], { execArgv: [] });
    this.relays.push(relay);
    return new Promise((resolve, reject) => {
      onOwnMessage<number>(relay, isNumber, resolve);
      relay.once("exit", () => reject(new Error("a process for the floor ended while it started")));
    });
  }
}
