/**
 * The process of one node of a test cluster. It runs a node as in production, with a transport that can fail on
 * command. It ends together with the process of the test.
 */
import "../machine/system/v8-flags.js";
import { createRequire, flushCompileCache } from "node:module";
import { enablePrivateCompileCache } from "../machine/system/compile-cache.js";
import type { RunningNode } from "../server/start.js";
import { FaultTransport } from "./fault-transport.js";
import { jsonRequest } from "./json-request.js";
import type { NodeMessage, Numbered, StartMessage, View } from "./node-messages.js";

const LOOK_MS_MAX = 60_000;

/** The node offers this at each of its starts, and so before the first command. */
let emptyBucket: (bucket: string) => Promise<string | undefined>;

function send(message: NodeMessage): void {
  // Errors are ignored: when the channel has just closed, "disconnect" ends this process.
  process.send?.(message, undefined, undefined, () => {});
}

function begin({ faults, token, ...start }: StartMessage): void {
  enablePrivateCompileCache();
  // Static imports would be loaded before V8 has its flags, and `import()` takes a sixth more CPU time than `require`.
  const require = createRequire(import.meta.url);
  const { startNode }: typeof import("../server/start.js") = require("../server/start.js");
  const { openLog }: typeof import("../machine/system/log.js") = require("../machine/system/log.js");
  // Tests often kill their nodes, which then write no cache at their exit.
  flushCompileCache();
  const { id, config } = start;
  const log = openLog(id, "line");
  let transport: FaultTransport | undefined;
  const options = { ...start, newCluster: false, log, ownsProcess: true };
  startNode(
    {
      ...options,
      offerReset: (offered) => {
        emptyBucket = offered;
      },
      wrapTransport: (inner, clock, random) => {
        transport = new FaultTransport(inner, clock, random, config.limits.peerQueueBytesMax);
        transport.faults = faults;
        return transport;
      },
    },
    (outcome) => {
      if (!outcome.ok) return send({ kind: "failed", message: outcome.message });
      const { running } = outcome;
      running.onFatal((message) => {
        log.warn(`the node stops at once: ${message}`);
        process.exit(1);
      });
      process.on("message", (command) => execute(command as Numbered, running, transport as FaultTransport, token));
      send({ kind: "ready" });
    },
  );
}

function execute(command: Numbered, running: RunningNode, transport: FaultTransport, token?: string): void {
  const { kind, number } = command;
  if (kind === "fault") {
    transport.faults = command.faults;
    send({ kind: "done", number });
  } else if (kind === "look") {
    const withSilence = (view: View): View => ({ ...view, unansweredMs: running.unansweredMs(view.node) });
    void look(running.httpUrl, token).then((views) => send({ kind: "done", number, views: views.map(withSilence) }));
  } else if (kind === "request") {
    jsonRequest(command.request).then(
      (response) => send({ kind: "done", number, response }),
      (error: Error) => send({ kind: "done", number, refusal: error.message }),
    );
  } else if (kind === "empty") {
    void emptyBucket(command.bucket).then((refusal) => send({ kind: "done", number, refusal }));
  } else {
    running.stop(() => process.exit(0));
  }
}

/** Reads the views from the node's own HTTP interface. Without a response, there are none. */
async function look(httpUrl: string, token: string | undefined): Promise<readonly View[]> {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const request = { url: `${httpUrl}/v1/cluster`, method: "GET", headers, timeoutMs: LOOK_MS_MAX };
  const response = await jsonRequest(request).catch(() => undefined);
  return response?.status === 200 ? (response.body as { readonly nodes: readonly View[] }).nodes : [];
}

process.once("disconnect", () => process.exit(0));
// Ctrl-C sends a signal to all processes of the group, but the test decides when its nodes end.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => {});
if (process.connected) process.once("message", (message) => begin(message as StartMessage));
else process.exit(0);
