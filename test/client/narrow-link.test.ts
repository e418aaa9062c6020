/** Large responses on a narrow link: hedges must not compete with them, and must still leave a node that stalls. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { Duplex } from "node:stream";
import { type TestContext, test } from "node:test";
import { decodeRequest, encodeResponse } from "../../src/api/wire/request-frames.js";
import type { Download, HttpRequest, Sent } from "../../src/client/connection/messages.js";
import { Pool } from "../../src/client/connection/pool.js";
import { CLIENT_LIMITS } from "../../src/client/limits.js";
import { type Flow, redundantFlows } from "../../src/client/requests/downloads.js";
import { FrameParser, packFrames } from "../../src/util/frames.js";
import { eventually } from "../eventually.js";
import { type Call, Scene } from "./simulated-nodes.js";

const BYTES = 1_000_000;
const TICK_MS = 10;

interface Transfer {
  readonly node: string;
  readonly isFramed: boolean;
  readonly fromMs: number;
  readonly onArrived: () => void;
  receivedBytes: number;
  isAwaited: boolean;
}

/** All responses share one link, alike. The frames of a node come one after the other, and cannot be stopped. */
class Link {
  /** How many bytes the link has carried, in whole responses. */
  carried = 0;
  /** How long a node works before its first byte. */
  workMs = 1;
  /** The most bytes that a node sends in this tick. */
  limitOf: (transfer: Transfer) => number = () => BYTES;
  readonly transfers: Transfer[] = [];

  /** `aloneMs` is the time that one response needs. */
  constructor(
    private readonly scene: Scene,
    private readonly aloneMs: number,
    hasFrames: boolean,
  ) {
    scene.carry = ({ node }, { isSmall = false }, onArrived) => this.add(node, hasFrames && isSmall, onArrived);
    this.tick();
  }

  private add(node: string, isFramed: boolean, onArrived: () => void): Sent {
    const fromMs = this.scene.world.nowMs() + this.workMs;
    const transfer = { node, isFramed, fromMs, onArrived, receivedBytes: 0, isAwaited: true };
    this.transfers.push(transfer);
    const downloadOf = () => this.downloadOf(transfer);
    return {
      wasSent: true,
      ...(isFramed && { isFramed }),
      get download() {
        return downloadOf();
      },
      destroy() {
        transfer.isAwaited = false;
        return true;
      },
      unref() {},
    };
  }

  private downloadOf(transfer: Transfer): Download | undefined {
    const front = this.frontOf(transfer);
    if (front === undefined || front.receivedBytes === 0) return undefined;
    const ownWay = transfer.isFramed ? "frame" : "http";
    const receivedBytes = this.onConnectionOf(transfer).reduce((sum, each) => sum + each.receivedBytes, 0);
    return {
      way: front === transfer ? ownWay : "behind-frame",
      receivedBytes,
      missingBytes: BYTES - front.receivedBytes,
    };
  }

  private onConnectionOf(transfer: Transfer): Transfer[] {
    return transfer.isFramed
      ? this.transfers.filter((each) => each.isFramed && each.node === transfer.node)
      : [transfer];
  }

  private frontOf(transfer: Transfer): Transfer | undefined {
    return this.onConnectionOf(transfer).find(({ receivedBytes }) => receivedBytes < BYTES);
  }

  private tick(): void {
    const { world } = this.scene;
    const isSending = (each: Transfer) => (each.isAwaited || each.isFramed) && each.fromMs <= world.nowMs();
    const moving = this.transfers.filter(
      (each) => isSending(each) && this.frontOf(each) === each && this.limitOf(each) > 0,
    );
    for (const transfer of moving) {
      const share = Math.ceil((BYTES * TICK_MS) / this.aloneMs / moving.length);
      const bytes = Math.min(share, this.limitOf(transfer), BYTES - transfer.receivedBytes);
      transfer.receivedBytes += bytes;
      this.carried += bytes / BYTES;
      if (transfer.receivedBytes === BYTES && transfer.isAwaited) transfer.onArrived();
    }
    world.afterIdle(TICK_MS, () => this.tick());
  }
}

const range: Call = (db, key) => db.bucket("rows").range(key);
const READS: Record<string, Call> = {
  range,
  "a range that is not hedged": (db, key) => db.bucket("rows").range(key, { hedge: "never" }),
  getMany: (db, key) => db.bucket("users").getMany([key]),
  find: (db) => db.bucket("users").index("byName").find(),
  get: (db, key) => db.bucket("users").get(key),
};

/** A client that has so far read only small responses. */
async function sceneWithLink(context: TestContext, call: Call, aloneMs: number, hasFrames = true) {
  const scene = await new Scene(context).warmUp(call);
  return { scene, link: new Link(scene, aloneMs, hasFrames) };
}

for (const [name, call] of Object.entries(READS)) {
  for (const hasFrames of [true, false]) {
    test(`${name}, ${hasFrames ? "with" : "without"} frames: a response that needs most of the timeout arrives`, async (context) => {
      const { scene, link } = await sceneWithLink(context, call, 1500, hasFrames);
      // The hedge is due after the first byte, or before it.
      for (const workMs of [1, 150]) {
        Object.assign(link, { workMs, carried: 0 });
        assert.deepEqual((await scene.run(call, 1)).failedAtMs, [], `after ${workMs} ms of work`);
        scene.world.pass(3000);
        assert.ok(link.carried < 1.2, `the link has carried ${link.carried} responses`);
      }
    });
  }
}

test("large pages that wait behind one another get no lasting copies", async (context) => {
  const { scene, link } = await sceneWithLink(context, range, 600);
  const ofOneRow: Call = (db) => range(db, "row");
  assert.deepEqual((await scene.run(ofOneRow, 2, 20)).failedAtMs, []);
  scene.world.pass(3000);
  assert.ok(link.carried < 2.6, `the link has carried ${link.carried} responses`);
});

const SLOW_NODES: Record<string, (transfer: Transfer) => number> = {
  "stalls within its response": ({ receivedBytes }) => (receivedBytes > BYTES / 2 ? 0 : BYTES),
  "sends too slowly for the deadline": () => 1000,
};

for (const [name, limitOf] of Object.entries(SLOW_NODES)) {
  for (const hasFrames of [true, false]) {
    test(`a node that ${name} is left, ${hasFrames ? "with" : "without"} frames`, async (context) => {
      const { scene, link } = await sceneWithLink(context, range, 400, hasFrames);
      link.limitOf = (transfer) => (transfer === link.transfers[0] ? limitOf(transfer) : BYTES);
      assert.deepEqual((await scene.run(range, 1)).failedAtMs, []);
      assert.ok((link.transfers[0]?.receivedBytes as number) < BYTES);
    });
  }
}

test("of several downloads, those are given up that can be stopped and slow a quicker one down", () => {
  const http = (restMs: number): Flow => ({ way: "http", restMs });
  const frame = (restMs: number): Flow => ({ way: "frame", restMs });
  const stalled = Number.POSITIVE_INFINITY;
  for (const [flows, redundant] of [
    [[http(500)], []],
    [[http(900), http(500)], [http(900)]],
    [[http(500), frame(900)], [http(500)]],
    [[http(100), frame(900)], []],
    [[frame(500), frame(900)], []],
    [[http(stalled), http(900)], []],
    [[frame(stalled), http(900)], []],
  ] as const) {
    assert.deepEqual(redundantFlows<Flow>(flows), redundant);
  }
});

test("real connections tell how much of a response has come", async (context) => {
  const sockets: Duplex[] = [];
  const server = createServer((_request, response) => {
    response.writeHead(200, { "Content-Length": 1000 }).write(Buffer.alloc(400));
  });
  server.on("upgrade", (_request, socket) => {
    const parser = new FrameParser(1000);
    sockets.push(socket.on("error", () => {}));
    socket.write("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: murmur/2\r\n\r\n");
    socket.once("data", (chunk: Buffer) => {
      const id = decodeRequest(parser.push(chunk).payloads[0] as Uint8Array)?.id as number;
      socket.write(Buffer.concat(packFrames([encodeResponse(id, 200, [], Buffer.alloc(1000))])).subarray(0, -600));
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const pool = new Pool(
    url,
    { ...CLIENT_LIMITS, framesAfter: 0 },
    () => {},
    () => [],
  );
  context.after(() => {
    pool.destroy();
    for (const socket of sockets) socket.destroy();
    server.close().closeAllConnections();
  });

  const page: HttpRequest = { method: "GET", path: "/", headers: [], body: undefined, isSmall: true };
  const overHttp = pool.sendBulk(page, () => {});
  assert.equal(overHttp.download, undefined);
  const first = await eventually(
    () => pool.sendBulk(page, () => {}),
    ({ isFramed }) => isFramed === true,
  );
  const second = pool.sendBulk(page, () => {});
  const all = [overHttp, first, second];
  await eventually(() => all.every((sent) => sent?.download?.missingBytes === 600));
  assert.deepEqual(
    all.map((sent) => sent?.download?.way),
    ["http", "frame", "behind-frame"],
  );
});
