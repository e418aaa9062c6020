/**
 * The endpoint for Redis' clients, as a guest on the port for HTTP. The way of a command:
 *
 *   parser.ts        bytes become words
 *   connection.ts    it waits for its turn in the pipeline, and is admitted
 *   session.ts       its row in commands/ plans a step for each key; keyspace.ts finds their buckets
 *   key-queue.ts     steps on one key come together
 *   key-changes.ts   they work on a draft of the key, which store.ts reads and writes
 */
import type { Socket } from "node:net";
import type { Gate, Guest } from "../http/server/guest.js";
import { Connection } from "./connection.js";
import { KeyChanges } from "./key-changes.js";
import { KeyQueue } from "./key-queue.js";
import { Keyspace } from "./keyspace.js";
import { isRedis } from "./parser.js";
import { Store } from "./store.js";

export function redisGuest(gate: Gate): Guest {
  const { edge } = gate;
  const store = new Store(edge);
  const node = {
    edge,
    store,
    keyspace: new Keyspace(edge),
    queue: new KeyQueue(new KeyChanges(store, edge), edge.limits),
    line: new Set<() => void>(),
    counts: { open: 0, connections: 0, commands: 0 },
  };
  return {
    recognizes: isRedis,
    refusal: (sentence: string) => `-ERR ${sentence}\r\n`,
    serve(socket: Socket) {
      node.counts.open++;
      socket.once("close", () => node.counts.open--);
      return new Connection(socket, gate, node, ++node.counts.connections);
    },
  };
}
