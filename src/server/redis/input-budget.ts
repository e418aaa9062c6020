/**
 * The memory of the input that Redis' connections keep: commands that have arrived in part, the queue of a MULTI, watched
 * keys, and the plans of commands with very many arguments. It counts toward `bodyBytesPendingMax`.
 *
 * This input grows piece by piece, so connections that each have a part of the room could wait for each other for ever.
 * Therefore one connection at a time may overdraw. That also lets a MULTI run that costs more than all the room.
 */
import type { Edge } from "../edge/edge.js";
import type { CommandCall } from "./command.js";

/** A connection may keep so much without asking, so that stalled uploads never hold up small commands. */
export const FREE_BYTES: number = 16 * 1024;
/** The rest of `bodyBytesPendingMax` is left to the commands that run, and to other protocols. */
const SHARE = 0.5;
/** The heap that the plan of a command takes, and the step and the target of an argument that is a key. */
const COMMAND_BYTES = 500;
const ARGUMENT_BYTES = 300;
/** A key is kept in two more forms. A longer argument is no key. */
const KEY_BYTES_MAX = 1024;

export function memoryOfKey(length: number): number {
  return ARGUMENT_BYTES + (length <= KEY_BYTES_MAX ? 2 * length : 0);
}

/** The memory that a planned command takes beside its words. */
export function memoryOfPlan({ args }: CommandCall): number {
  return args.reduce((bytes, { length }) => bytes + memoryOfKey(length), COMMAND_BYTES);
}

/** What one connection has taken from the budget. */
export interface Holding {
  bytes: number;
}

export class InputBudget {
  private bytes = 0;
  private overdrawer: Holding | undefined;

  constructor(private readonly edge: Pick<Edge, "enter" | "leave" | "limits">) {}

  /** Sets the memory that a connection keeps. Returns false, and changes nothing, if there is no room for it. */
  resize(holding: Holding, keptBytes: number): boolean {
    const { edge } = this;
    const more = Math.max(0, keptBytes - FREE_BYTES) - holding.bytes;
    if (more > 0) {
      const fits = this.bytes + more <= SHARE * edge.limits.bodyBytesPendingMax && edge.enter(more, 0) === undefined;
      if (!fits) {
        this.overdrawer ??= holding;
        return this.overdrawer === holding;
      }
    } else edge.leave(-more, 0);
    this.bytes += more;
    holding.bytes += more;
    if (this.overdrawer === holding) this.overdrawer = undefined;
    return true;
  }
}
