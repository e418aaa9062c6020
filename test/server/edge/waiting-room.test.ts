/** A request that leaves the waiting room frees all that it took. A leak would end all yielding without a sign. */
import assert from "node:assert/strict";
import { Socket } from "node:net";
import { test } from "node:test";
import { BackgroundRequest } from "../../../src/core/queue/background-queue.js";
import { WaitingRoom } from "../../../src/server/edge/waiting-room.js";

for (const [resource, bytes, requests] of [
  ["bytes", 250, 0],
  ["requests", 0, 2],
] as const) {
  test(`a request that leaves frees exactly the ${resource} that it took`, () => {
    const room = new WaitingRoom({ endWait: () => {} }, { requestsPendingMax: 4, bodyBytesPendingMax: 1000 });
    const socket = new Socket();
    for (let round = 0; round < 3; round++) {
      const request = new BackgroundRequest(socket);
      const takeHalf = () => room.enter(request, socket, bytes, requests);
      assert.deepEqual([takeHalf(), takeHalf(), takeHalf()], [true, true, false]);
      room.leave(request);
      room.leave(request);
    }
  });
}
