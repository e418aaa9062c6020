/**
 * `close({ drain: true })`: refuses new calls, and lets those under way end, with all the requests that they still need.
 */
import { checkFlag } from "../admin/requests.js";
import { checkedTimeout } from "../checks/arguments.js";
import { warnOnce } from "../checks/option-checks.js";
import { FunctionScope } from "../conditional/function-scope.js";
import { closedError } from "../errors.js";
import type { ClientDeps } from "../shared.js";
import { pause } from "../time/waiting.js";
import type { CloseOptions } from "../types/options.js";

/** Docker kills a process ten seconds after it has asked it to stop. */
const TIMEOUT_MS = 8000;
/** The drain polls, so that ordinary calls pay nothing for it. */
const POLL_MS = 5;

export class Drain {
  private isDraining = false;
  private isOver = false;
  /** The calls of `follow` that have not ended. Between two requests, nothing else shows them. */
  private followed = 0;

  /** Throws for a new call. What the function of an `update` or `transaction` calls is a part of that call. */
  check({ isBegun }: ClientDeps): void {
    if (this.isDraining && !isBegun && FunctionScope.around().length === 0) throw closedError();
  }

  /** Runs a call that may need several requests. `call` must send them with parts that have `isBegun`. */
  async follow<Result>(deps: ClientDeps, call: () => Result | Promise<Result>): Promise<Result> {
    this.check(deps);
    this.followed++;
    try {
      return await call();
    } finally {
      this.followed--;
    }
  }

  /** Resolves when no call is under way, or when the time is over. */
  async run({ world, underWay }: ClientDeps, timeoutMs: number): Promise<void> {
    this.isDraining = true;
    const untilMs = world.nowMs() + timeoutMs;
    while (!this.isOver && this.followed + underWay.size > 0 && world.nowMs() < untilMs) await pause(world, POLL_MS);
  }

  end(): void {
    this.isOver = true;
  }
}

/** For how long `close` drains; undefined if it does not. As a listener, `close` gets arguments that are no options. */
export function drainMsOf(options: CloseOptions | undefined): number | undefined {
  const { drain, timeoutMs = TIMEOUT_MS, ...others } = options ?? {};
  for (const name of options?.constructor?.name === "Object" ? Object.keys(others) : []) {
    warnOnce(`close ignores the unknown option ${JSON.stringify(name)}`, () => "; it takes drain and timeoutMs");
  }
  checkFlag("close: drain", drain);
  return drain ? checkedTimeout(timeoutMs) : undefined;
}
