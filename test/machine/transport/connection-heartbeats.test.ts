/** The heartbeats of a connection, tick by tick, between two ends that have no real socket. */
import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { test } from "node:test";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { Connection } from "../../../src/machine/transport/connection.js";
import type { Handshake } from "../../../src/machine/transport/handshake.js";
import { SimClock } from "../../../src/sim/clock.js";
import { packFrames } from "../../../src/util/frames.js";

const FRAME = Uint8Array.of(1);
/** The first tick after `peerSilenceMsMax`. */
const SILENT_TICKS = 4;

class End extends EventEmitter {
  readonly connection: Connection;
  readonly writableLength = 0;
  readonly unsent: Uint8Array[] = [];
  writes = 0;
  isClosed = false;

  constructor() {
    super();
    const accepted = { toSend: [], end: { kind: "accepted" } };
    const handshake = { open: () => [], onMessage: () => accepted } as unknown as Handshake;
    const events = { onAccepted() {}, onRefused() {}, onFrames() {}, onWritten() {}, onClosed() {} };
    this.connection = new Connection(this as unknown as Socket, handshake, new SimClock(), DEFAULT_LIMITS, events);
    this.emit("data", Buffer.concat(packFrames([FRAME])));
  }

  write(bytes: Uint8Array): void {
    this.writes++;
    this.unsent.push(bytes);
  }

  cork(): void {}

  uncork(): void {}

  destroy(): void {
    this.isClosed = true;
  }
}

class Pair {
  readonly dialler = new End();
  readonly acceptor = new End();
  isCut = false;

  get closed(): boolean[] {
    return [this.dialler.isClosed, this.acceptor.isClosed];
  }

  tick(count: number): this {
    for (let tick = 0; tick < count; tick++) {
      this.pass(this.dialler, this.acceptor);
      this.pass(this.acceptor, this.dialler);
    }
    return this;
  }

  private pass(from: End, to: End): void {
    from.connection.tick();
    const bytes = Buffer.concat(from.unsent.splice(0));
    if (bytes.length > 0 && !this.isCut) to.emit("data", bytes);
  }
}

test("an idle connection stays open with a heartbeat at every twentieth tick", () => {
  const pair = new Pair().tick(200);
  assert.deepEqual([pair.dialler.writes, pair.acceptor.writes, ...pair.closed], [10, 10, false, false]);
});

test("a frame or a probe after a long rest is answered, and closes the connection soon if it is not", () => {
  const asks = [
    (pair: Pair) => pair.dialler.connection.write([FRAME]),
    (pair: Pair) => pair.acceptor.connection.probe(),
  ];
  for (const [asker, ask] of asks.entries()) {
    const pair = new Pair().tick(15);
    ask(pair);
    assert.deepEqual(pair.tick(10).closed, [false, false]);
    pair.isCut = true;
    ask(pair);
    assert.deepEqual(pair.tick(SILENT_TICKS - 1).closed, [false, false]);
    assert.equal(pair.tick(1).closed[asker], true);
  }
});

test("a dead connection is closed even if nobody uses it", () => {
  const pair = new Pair().tick(5);
  pair.isCut = true;
  assert.deepEqual(pair.tick(20 * SILENT_TICKS).closed, [true, true]);
});
