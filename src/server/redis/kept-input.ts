/**
 * The input that one connection keeps within the node's budget (input-budget.ts), and the time for which it may wait for
 * room or keep it.
 */
import type { Limits } from "../../core/config/limits.js";
import { FREE_BYTES, type Holding, type InputBudget } from "./input-budget.js";
import { Refusal } from "./reply.js";

const NO_ROOM = new Refusal(
  "TRYAGAIN this node has no memory for more commands that are queued or still arriving (bodyBytesPendingMax); nothing was done",
);
const TOO_SLOW = new Refusal(
  "TRYAGAIN a large command or transaction has taken too long to arrive (bodyDeadlineMs); nothing was done",
);

export class KeptInput {
  private readonly holding: Holding = { bytes: 0 };
  private waitingSinceMs: number | undefined;
  /** Runs while the connection keeps more than is free. */
  private deadline: NodeJS.Timeout | undefined;

  /** `giveUp` drops the input, and refuses the commands that it belongs to. */
  constructor(
    private readonly budget: InputBudget,
    private readonly limits: Pick<Limits, "requestDeadlineMs" | "bodyDeadlineMs">,
    private readonly giveUp: (refusal: Refusal) => void,
  ) {}

  /** Sets the memory that the connection keeps. If it returns false, the connection must stop reading and ask again. */
  resize(bytes: number): boolean {
    if (bytes <= FREE_BYTES && this.deadline === undefined) return true;
    if (bytes > FREE_BYTES) this.deadline ??= setTimeout(() => this.onDeadline(), this.limits.bodyDeadlineMs).unref();
    else {
      clearTimeout(this.deadline);
      this.deadline = undefined;
    }
    if (this.budget.resize(this.holding, bytes)) {
      this.waitingSinceMs = undefined;
      return true;
    }
    // Few clients repeat a refused command, so a command waits for as long as a request may take.
    this.waitingSinceMs ??= performance.now();
    if (performance.now() - this.waitingSinceMs > this.limits.requestDeadlineMs) this.giveUp(NO_ROOM);
    return false;
  }

  /** Gives the next command or transaction the whole time. */
  onCommandBegun(): void {
    this.deadline?.refresh();
  }

  private onDeadline(): void {
    this.deadline?.refresh();
    this.giveUp(TOO_SLOW);
  }
}
