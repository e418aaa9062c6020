/**
 * `murmur lock`: runs a command while it holds a lock, so that a job of cron on several machines runs on one at a time.
 *
 * The lock is renewed while the command runs. If that fails, the command is stopped before anybody else can take the
 * lock. A process that is paused can still go on too late: only the fencing token protects against that.
 */
import { convertProcessSignalToExitCode } from "node:util";
import { type Leader, MurmurError } from "../../client/client.js";
import { parseDurationMs, TIMER_MS_MAX } from "../../util/text.js";
import { checkBucket, checkKey } from "../arguments.js";
import { type Cluster, type ClusterOptions, openCluster } from "../connection/cluster.js";
import { EXPECTATION_FAILED } from "../connection/expected-cluster.js";
import { clientOf, commandFailureOf } from "../connection/library.js";
import { CommandFailure, EXIT, usage } from "../exit.js";
import { sayFailure } from "../output/terminal.js";
import { Job } from "./job.js";

interface LockOptions extends ClusterOptions {
  readonly ttl: string;
  readonly wait?: string;
  readonly heldExitCode?: string;
}

/** A shorter lock would be lost at each slow response. */
const TTL_MS_MIN = 1000;
/** The client reports a lost lock when this share of its ttl is left. That is how long the command may take to exit. */
const GRACE_SHARE = 0.1;
/** SIGUSR1 is left out, because it would open the debugger of a command that runs on Node.js. */
const PASSED_ON = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGUSR2"] as const;

/** Runs the command under the lock, and returns its exit code. */
export async function lock(
  bucket: string,
  name: string,
  words: readonly string[],
  options: LockOptions,
): Promise<number> {
  checkBucket(bucket);
  checkKey(name);
  const { ttl, waitMs, heldCode } = settingsOf(options);
  const cluster = await openCluster(options);
  const db = clientOf(cluster);
  const waiting = new AbortController();
  let job: Job | undefined;
  const onSignal = (signal: NodeJS.Signals) => (job === undefined ? waiting.abort(signal) : job.send(signal));
  for (const signal of PASSED_ON) process.on(signal, onSignal);
  const task = async ({ token, signal: lost }: Leader) => {
    if (lost.aborted) throw lost.reason;
    const started = new Job(words, { MURMUR_FENCE: String(token) }, ttl * GRACE_SHARE);
    job = started;
    lost.addEventListener("abort", () => {
      sayFailure(`${(lost.reason as MurmurError).detail}: stopping the command`);
      started.stop();
    });
    const ending = await started.ended;
    return lost.aborted ? EXIT.lockLost : exitCodeAfter(ending);
  };
  try {
    return await db.bucket(bucket).lead(name, { ttl, waitMs, signal: waiting.signal }, task);
  } catch (error) {
    if (waiting.signal.aborted) return exitCodeAfter(waiting.signal.reason);
    if (!(error instanceof MurmurError)) throw error;
    if (error.code !== "locked") throw await lockFailureOf(error, cluster);
    // cron mails all output. Who chooses 0 expects the lock to be held at times.
    if (heldCode !== EXIT.ok) sayFailure(`${error.detail}; the command was not run`);
    return heldCode;
  } finally {
    for (const signal of PASSED_ON) process.off(signal, onSignal);
    await db.close();
  }
}

function exitCodeAfter(ending: number | NodeJS.Signals): number {
  return typeof ending === "number" ? ending : convertProcessSignalToExitCode(ending);
}

async function lockFailureOf(error: MurmurError, { expected }: Cluster): Promise<CommandFailure> {
  if (error.status === EXPECTATION_FAILED && error.node !== undefined) await expected?.confirm(error.node);
  const { exitCode, message } = commandFailureOf(error);
  return new CommandFailure(
    error.code === "lock-lost" ? EXIT.lockLost : exitCode,
    `${message.replace("a conditional write", "murmur lock")}; the command was not run`,
  );
}

function settingsOf({ ttl, wait, heldExitCode = String(EXIT.lockHeld) }: LockOptions) {
  const ttlMs = parseDurationMs(ttl) ?? 0;
  if (ttlMs < TTL_MS_MIN || ttlMs > TIMER_MS_MAX) {
    throw usage(`--ttl: expected a duration from 1s to 596h, such as 30s, found ${JSON.stringify(ttl)}`);
  }
  const waitMs =
    wait === "forever" ? Number.POSITIVE_INFINITY : (wait ?? "0") === "0" ? 0 : parseDurationMs(wait as string);
  if (waitMs === undefined)
    throw usage(`--wait: expected a duration such as 5m, or forever, found ${JSON.stringify(wait)}`);
  if (!/^\d{1,3}$/.test(heldExitCode) || Number(heldExitCode) > 255) {
    throw usage(`--held-exit-code: expected a number from 0 to 255, found ${JSON.stringify(heldExitCode)}`);
  }
  return { ttl: ttlMs, waitMs, heldCode: Number(heldExitCode) };
}
