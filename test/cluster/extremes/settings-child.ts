/**
 * Runs three nodes with the cluster file in its argument: requests of every kind, with one node stopped and started
 * again. They may be refused under extreme limits. It ends with 0 unless a node fails.
 */
import assert from "node:assert/strict";
import { Nodes, type Settings } from "./cluster.js";
import { bucketsOf, operations, requestOf } from "./requests.js";
import { Sender } from "./sender.js";

/** With more partitions, each of these requests keeps the nodes busy for seconds, and together they take minutes. */
const MANY_PARTITIONS = 4096;
const TAKES_EACH_PARTITION = /^\/v1\/(layout|feeds|indexes)\b/;
/** With rarer heartbeats, each of these requests waits for minutes until the cluster log has a leader. */
const RARE_HEARTBEAT_MS = 10_000;
const WAITS_FOR_LEADER = /^\/v1\/((layout|feeds|indexes|settings|generations|log)\/|buckets(\/\{bucket\})?$)/;

const nodes = new Nodes(JSON.parse(process.argv[2] as string) as Settings);

async function askAll(index: number): Promise<void> {
  const sender = new Sender(nodes.config.nodes[index]?.http as number, nodes.config.limits.connectionsPendingMax);
  // A flush waits for the node that is stopped.
  const asked = operations()
    .filter(({ path }) => !path.includes("64/") && !path.endsWith("/flush"))
    .filter(({ path }) => nodes.config.limits.pingIntervalMs <= RARE_HEARTBEAT_MS || !WAITS_FOR_LEADER.test(path))
    .filter(({ path }) => nodes.config.partitions <= MANY_PARTITIONS || !TAKES_EACH_PARTITION.test(path));
  const timeout = { in: "query", name: "timeout", text: "500ms" } as const;
  for (const operation of asked) {
    const hasTimeout = operation.parameters.some(({ name }) => name === timeout.name);
    const isInBody = operation.body?.properties?.timeoutMs !== undefined;
    const inputs = isInBody ? [{ in: "body", name: "timeoutMs", text: "500" } as const] : hasTimeout ? [timeout] : [];
    const isShort = nodes.config.limits.requestDeadlineMsMax < 500;
    const requests = bucketsOf(operation).map((bucket) => requestOf(operation, bucket, isShort ? [] : inputs));
    const statuses = await Promise.all(requests.map((request) => sender.overHttp(request)));
    assert.ok(!statuses.includes(500), `${operation.method} ${operation.path}: an internal error`);
  }
  sender.close();
}

await nodes.start();
await askAll(0);
await nodes.stop("n3");
await askAll(1);
await nodes.start();
await askAll(2);
await nodes.close();
// Timers of stopped nodes may be hours long.
process.exit(0);
