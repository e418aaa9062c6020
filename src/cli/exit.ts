/**
 * How a command ends: the exit codes, which scripts rely on, the failure that
 * carries one of them to program.ts, and Ctrl-C.
 */
import { setTimeout as sleep } from "node:timers/promises";

export const EXIT = {
  ok: 0,
  failure: 1,
  usage: 2,
  notFound: 3,
  levelNotMet: 4,
  unreachable: 5,
  siblings: 6,
  conditionFailed: 7,
  /**
   * `murmur lock` passes on the exit code of its command, so its own codes are far from those that commands usually
   * have.
   */
  lockHeld: 75,
  lockLost: 76,
} as const;

export type ExitCode = (typeof EXIT)[keyof typeof EXIT];

/** Ends a command with a sentence for people and a code for scripts. It is no bug, so no stack is shown. */
export class CommandFailure extends Error {
  override readonly name = "CommandFailure";

  constructor(
    readonly exitCode: ExitCode,
    sentence: string,
    /** What `--json` prints. */
    readonly data?: unknown,
  ) {
    super(sentence);
  }
}

export function usage(sentence: string): CommandFailure {
  return new CommandFailure(EXIT.usage, sentence);
}

export function failure(sentence: string): CommandFailure {
  return new CommandFailure(EXIT.failure, sentence);
}

/** Whether a request has failed because the cluster cannot serve it at present, so that a retry may succeed. */
export function isOutage(error: unknown): error is CommandFailure {
  if (!(error instanceof CommandFailure)) return false;
  return error.exitCode === EXIT.levelNotMet || error.exitCode === EXIT.unreachable;
}

/** Catches the failure of a request that a command can do without. A bug is thrown on. */
export function ignoreFailure(error: unknown): undefined {
  if (!(error instanceof CommandFailure)) throw error;
}

/**
 * A terminal sends the signal to every process in the foreground, and npm passes it on
 * once more. So a second signal within this time is the same keystroke.
 */
const SAME_KEYSTROKE_MS = 400;
const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/**
 * Calls `onFirst` at the first Ctrl-C, to stop the command, and `onSecond` at the second, to end it at once. Disposing
 * of the result removes the handlers.
 */
export function onStopSignals(
  onFirst: () => void,
  onSecond = (): void => process.exit(EXIT.failure),
  ignored: readonly NodeJS.Signals[] = [],
): Disposable {
  let firstMs: number | undefined;
  let isSecondDone = false;
  const onSignal = (signal: NodeJS.Signals) => {
    if (ignored.includes(signal)) return;
    const nowMs = performance.now();
    if (firstMs === undefined) {
      firstMs = nowMs;
      onFirst();
    } else if (nowMs - firstMs > SAME_KEYSTROKE_MS && !isSecondDone) {
      isSecondDone = true;
      onSecond();
    }
  };
  for (const signal of SIGNALS) process.on(signal, onSignal);
  return {
    [Symbol.dispose]() {
      for (const signal of SIGNALS) process.off(signal, onSignal);
    },
  };
}

/** Pauses that Ctrl-C ends early. */
export class Waits implements Disposable {
  private readonly signals: Disposable;
  private readonly stopping = new AbortController();

  constructor(onSecond: () => void) {
    this.signals = onStopSignals(() => this.stopping.abort(), onSecond);
  }

  [Symbol.dispose](): void {
    this.signals[Symbol.dispose]();
  }

  /** Resolves to false when Ctrl-C came during the wait, or before it. */
  wait(durationMs: number): Promise<boolean> {
    return sleep(durationMs, undefined, { signal: this.stopping.signal }).then(
      () => true,
      () => false,
    );
  }
}
