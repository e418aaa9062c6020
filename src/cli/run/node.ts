/**
 * `murmur node`: runs one node in the foreground, until a signal, a fatal error, or the
 * end of the `murmur up` that started it.
 */

import { flushCompileCache } from "node:module";
import { join, resolve } from "node:path";
import type { ClusterConfig } from "../../core/config/cluster.js";
import type { Log } from "../../core/ports.js";
import { loadSqlite } from "../../machine/storage/sqlite-library.js";
import { type LogFormat, openLog } from "../../machine/system/log.js";
import { type RunningNode, type StartOptions, type StartOutcome, startNode } from "../../server/start.js";
import { FaultTransport } from "../../testing/fault-transport.js";
import type { NodeMessage, Numbered } from "../../testing/node-messages.js";
import { checkNodeIds } from "../arguments.js";
import { configPath, loadConfig, sourceOf } from "../connection/cluster.js";
import { expectNoDataInPackage, ignoreDataInGit } from "../connection/project.js";
import { CommandFailure, EXIT, type ExitCode, failure, onStopSignals } from "../exit.js";
import { printJson, sayFailure } from "../output/terminal.js";
import { startTrouble } from "../setup/check-security-files.js";
import { keepDataReadable } from "./default-cluster.js";
import { endsNode } from "./hangup.js";
import { asDecided } from "./merged-keys.js";
import { STARTED_BY_UP, type StartupReport } from "./startup-report.js";

interface NodeOptions {
  readonly config?: string;
  readonly data?: string;
  readonly newCluster?: boolean;
  readonly json?: boolean;
}

/** A node that needs this much longer than `drainMsMax` to stop is hanging. */
const STOP_GRACE_MS = 2000;
/** The nodes of a new cluster wait for each other at first. Only a longer wait is worth a warning. */
const READY_EXPECTED_MS = 10_000;

/** Never returns: the process ends with its node, even if something still keeps the event loop busy. */
export async function node(id: string, options: NodeOptions): Promise<never> {
  try {
    process.exit(await runNode(id, options));
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error;
    await report({ type: "failed", message: error.message }, options);
    // A program reads a JSON log, so the error becomes its last line. A wrong command is reported to the user as text.
    if (formatOf(options) === "json" && error.exitCode !== EXIT.usage) openLog(id, "json").error?.(error.message);
    else if (process.env[STARTED_BY_UP] === undefined) sayFailure(error.message);
    process.exit(error.exitCode);
  }
}

async function runNode(id: string, options: NodeOptions): Promise<ExitCode> {
  const isStartedByUp = process.env[STARTED_BY_UP] !== undefined;
  const { promise: stopRequested, resolve: onStopRequested } = Promise.withResolvers<undefined>();
  const stop = () => onStopRequested(undefined);
  onStopSignals(stop, () => process.exit(EXIT.failure), ignoredSignals(isStartedByUp));
  process.once("disconnect", stop);
  // `murmur up` may have died while this process was still loading.
  if (isStartedByUp && !process.connected) stop();

  const log = openLog(id, formatOf(options));
  const config = await checkedConfig(id, options);
  // Node.js writes the cache when the process exits, which a node that is killed never does.
  flushCompileCache();
  const dataDir = join(options.data ?? config.data, id);
  const newCluster = options.newCluster === true;
  const start = { config, id, dataDir, newCluster, log, ownsProcess: true, file: sourceOf(configPath(options.config)) };
  const faults = isStartedByUp ? { wrapTransport: takingFaults(config) } : {};
  const started = new Promise<StartOutcome>((resolve) => startNode({ ...start, ...faults }, resolve));
  const outcome = await Promise.race([started, stopRequested]);
  if (outcome === undefined) return EXIT.ok;
  if (!outcome.ok) throw failure(`${id} cannot start: ${outcome.message}`);
  ignoreDataInGit(dataDir);
  const { running } = outcome;
  running.onFatal((message) => {
    log.warn(`the node stops at once: ${message}`);
    process.exit(EXIT.failure);
  });
  running.onStopRequest(() => {
    log.info("an operator asks this node to stop (POST /v1/drain)");
    stop();
  });
  const { httpUrl: http, peerPort: peer } = running;
  const facts = { node: id, http, peer, pid: process.pid, data: resolve(dataDir) };
  const sayReady = () => {
    if (!isStartedByUp) log.info(`ready at ${http}`, { peerPort: peer, pid: process.pid });
    return report({ type: "ready", ...facts }, options);
  };
  const waitsFor = running.waitsFor();
  if (waitsFor === undefined) {
    await sayReady();
  } else {
    log.info(`started at ${http}, and not ready yet: ${waitsFor}`);
    setTimeout(() => warnIfWaiting(running, log), READY_EXPECTED_MS).unref();
    if (isStartedByUp) await report({ type: "started", ...facts, waitsFor }, options);
    running.onReady(() => void sayReady());
  }
  await stopRequested;
  log.info("stopping: finishing the running requests");
  const isDrained = await stopped(running, config.limits.drainMsMax + STOP_GRACE_MS);
  if (isDrained) log.info("stopped");
  else log.warn("stopped without finishing all requests: they took too long");
  return isDrained ? EXIT.ok : EXIT.failure;
}

function ignoredSignals(isStartedByUp: boolean): NodeJS.Signals[] {
  // The signals of the terminal reach `murmur up` too, which decides when its nodes stop.
  if (isStartedByUp) return ["SIGINT", "SIGHUP"];
  return endsNode() ? [] : ["SIGHUP"];
}

/** The playground of `murmur up` slows its nodes down and cuts them off, with the commands of `murmurdb/testing`. */
function takingFaults({ limits }: ClusterConfig): NonNullable<StartOptions["wrapTransport"]> {
  return (inner, clock, random) => {
    const transport = new FaultTransport(inner, clock, random, limits.peerQueueBytesMax);
    process.on("message", (command: Numbered) => {
      if (command.kind !== "fault") return;
      transport.faults = command.faults;
      process.send?.({ kind: "done", number: command.number } satisfies NodeMessage, undefined, undefined, () => {});
    });
    return transport;
  };
}

function warnIfWaiting(running: RunningNode, log: Log): void {
  const waitsFor = running.waitsFor();
  if (waitsFor !== undefined) log.warn(`started at ${running.httpUrl}, but not ready yet: ${waitsFor}`);
}

/** The log is JSON with `--json`, and also when it goes into a file or a pipe, because a program reads it there. */
function formatOf({ json }: NodeOptions): LogFormat {
  const isRead = process.env[STARTED_BY_UP] !== undefined || process.stderr.isTTY;
  return json || !isRead ? "json" : "line";
}

async function checkedConfig(id: string, options: NodeOptions): Promise<ClusterConfig> {
  if (process.env[STARTED_BY_UP] === undefined) keepDataReadable(options);
  const path = configPath(options.config);
  const config = asDecided(loadConfig(path), path, options.data);
  const ids = config.nodes.map((candidate) => candidate.id);
  checkNodeIds([id], ids, sourceOf(path));
  if (options.data === undefined) expectNoDataInPackage(path, config.data);
  const trouble = (path === undefined ? undefined : startTrouble(config, id, path)) ?? runtimeTrouble();
  if (trouble !== undefined) throw failure(trouble);
  return config;
}

/** Sends a message to the process that started this one, and waits until it is sent. */
function report(message: StartupReport, options: NodeOptions): Promise<void> {
  const hasChannel = process.send !== undefined && process.connected;
  // The channel of `node --watch` leads to nobody who reads the report.
  if (options.json && (!hasChannel || process.env.WATCH_REPORT_DEPENDENCIES !== undefined)) printJson(message);
  if (!hasChannel) return Promise.resolve();
  return new Promise((resolve) => process.send?.(message, undefined, undefined, () => resolve()));
}

/** Stops the node. Resolves to false if it was not drained within `timeoutMs`. */
function stopped(running: RunningNode, timeoutMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    setTimeout(resolve, timeoutMs, false);
    running.stop(() => resolve(true));
  });
}

/** Why a node cannot run here, or undefined. One sentence is clearer than the stack that would follow. */
function runtimeTrouble(): string | undefined {
  try {
    loadSqlite();
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}
