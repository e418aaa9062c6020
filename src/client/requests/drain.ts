/**
 * `close({ drain: true })`: refuses new calls, and lets those under way end, with all the requests that they still need.
 */
import { FunctionScope } from "../conditional/function-scope.js";
import { closedError, type Explainer } from "../errors.js";
import { pause } from "../time/waiting.js";
import type { ClientWorld } from "../time/world.js";

/** The drain polls, so that ordinary calls pay nothing for it. */
const POLL_MS = 5;

interface DrainDeps {
  readonly world: ClientWorld;
  readonly underWay: { readonly size: number };
  readonly isBegun?: boolean;
}

export class Drain {
  private isDraining = false;
  private isOver = false;
  /** The calls of `follow` that have not ended. Between two requests, nothing else shows them. */
  private followed = 0;

  /** Throws for a new call. What the function of an `update` or `transaction` calls is a part of that call. */
  check({ isBegun }: DrainDeps): void {
    if (this.isDraining && !isBegun && FunctionScope.around().length === 0) throw closedError();
  }

  /** Runs a call that may need several requests. `call` must send them with parts that have `isBegun`. */
  async follow<Result>(
    deps: DrainDeps,
    errors: Explainer,
    name: string,
    call: () => Result | Promise<Result>,
  ): Promise<Result> {
    this.followed++;
    try {
      this.check(deps);
      return await call();
    } catch (error) {
      throw errors.explain(error, name);
    } finally {
      this.followed--;
    }
  }

  /** Resolves when no call is under way, or when the time is over. */
  async run({ world, underWay }: DrainDeps, timeoutMs: number): Promise<void> {
    this.isDraining = true;
    const untilMs = world.nowMs() + timeoutMs;
    while (!this.isOver && this.followed + underWay.size > 0 && world.nowMs() < untilMs) await pause(world, POLL_MS);
  }

  end(): void {
    this.isOver = true;
  }
}
