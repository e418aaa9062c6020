/**
 * The endpoint for Redis' clients, which shares the port for HTTP. A command passes these files:
 *
 *   parser.ts        bytes become words
 *   connection.ts    it waits for earlier commands of the pipeline, and is admitted; kept-input.ts counts its memory
 *   session.ts       its entry in commands/ plans a step for each key; keyspace.ts finds their buckets
 *   key-queue.ts     steps on one key come together
 *   key-changes.ts   they work on a draft of the key, which node-requests.ts reads and writes
 *   reply-queue.ts   its reply waits for those before it
 *
 * several-keys.ts chooses how a command on several keys runs. atomic-changes.ts makes a transaction of it, and
 * large-reads.ts runs those that read many exact keys.
 */

import type { Socket } from "node:net";
import type { Edge } from "../edge/edge.js";
import type { ExtraProtocol } from "../edge/extra-protocol.js";
import { AtomicChanges } from "./atomic-changes.js";
import { Connection } from "./connection.js";
import { InputBudget } from "./input-budget.js";
import { KeyChanges } from "./key-changes.js";
import { KeyQueue } from "./key-queue.js";
import { Keyspace } from "./keyspace.js";
import { NodeRequests } from "./node-requests.js";
import { isRedis } from "./parser.js";
import { Scripts } from "./scripts/scripts.js";
import { Statistics } from "./statistics.js";

export function redisProtocol(edge: Edge): ExtraProtocol {
  const requests = new NodeRequests(edge);
  const counts = new Statistics();
  const changes = new KeyChanges(requests, edge, counts);
  const node = {
    edge,
    requests,
    changes,
    keyspace: new Keyspace(edge),
    queue: new KeyQueue(changes, edge.limits),
    atomicChanges: new AtomicChanges(changes, requests, edge, counts),
    scripts: new Scripts(edge),
    inputBudget: new InputBudget(edge),
    admissionQueue: new Set<() => void>(),
    counts,
  };
  return {
    recognizes: isRedis,
    refusal: (sentence: string) => `-ERR ${sentence}\r\n`,
    close: () => node.scripts.close(),
    serve: (socket: Socket) => new Connection(socket, edge, node, ++counts.connections),
  };
}
