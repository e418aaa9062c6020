/**
 * The Lua scripts of a node. A script passes these files:
 *
 *   commands.ts        EVAL plans a step for each key, like any other command
 *   scripts.ts         when the keys are read, copies of their drafts go to the thread, and the changed ones come back
 *   script-thread.ts   it waits for the thread, which has a deadline
 *   interpreter.ts     it runs, and script-run.ts replies to its commands
 *   outbox.ts          its messages wait until the drafts are written
 *
 * The drafts are written only if the keys are still as they were read. Otherwise the script runs again on new drafts.
 */

import type { Edge } from "../../edge/edge.js";
import type { Account } from "../../edge/read-budget.js";
import type { Draft } from "../draft.js";
import { alreadyEncoded, Refusal, type Reply, UNSUPPORTED } from "../reply.js";
import { withRoomForReply } from "../reply-room.js";
import type { Invocation } from "./interpreter.js";
import { fromSent, type ScriptRequest, type ScriptResult, toSent } from "./messages.js";
import type { Outbox } from "./outbox.js";
import { ScriptCache } from "./script-cache.js";
import { ScriptThread, undone } from "./script-thread.js";

/** A script runs at most so often to learn its channels, and as often to learn its derived keys. */
export const RUNS_MAX = 16;

/** Ends a run that has used derived keys for which it had no drafts. */
export class LackingKeys {
  constructor(readonly keys: readonly string[]) {}
}

export class Scripts {
  readonly cache: ScriptCache;
  private readonly thread: ScriptThread;
  private lastUs = 0;

  constructor(private readonly edge: Pick<Edge, "limits" | "log" | "wallMs">) {
    this.cache = new ScriptCache(edge.limits);
    this.thread = new ScriptThread(edge);
  }

  /** Runs a script on the drafts of its keys. If it rejects, the drafts are unchanged. */
  async run(
    invocation: Invocation,
    drafts: ReadonlyMap<string, Draft>,
    outbox: Outbox,
    account: Account,
  ): Promise<Reply> {
    const values = new Map(
      Array.from(drafts, ([key, { value, isNew, nowMs }]) => [key, { value: toSent(value), isNew, nowMs }]),
    );
    const { valueBytesMax } = this.edge.limits;
    const request = { ...invocation, values, nowUs: this.nowUs(), receivers: outbox.receivers, valueBytesMax };
    const { reply, changed, lacking } = await withRoomForReply(account, this.edge.limits, () =>
      this.runWithReceivers(request, outbox),
    );
    if (lacking.length > 0) throw new LackingKeys(lacking);
    for (const [key, { value, isNew }] of changed) drafts.get(key)?.replace(fromSent(value), isNew);
    if (reply.startsWith("-ERR Error compiling")) this.cache.delete(invocation.sha);
    return reply.startsWith("-") ? new Refusal(reply.slice(1, -2)) : alreadyEncoded(reply);
  }

  close(): void {
    this.thread.close();
  }

  /**
   * Scripts act on the response of PUBLISH: Redisson's stop at the first message without a receiver. The thread cannot
   * wait for other nodes, so it returns 0, and the script runs again if that was wrong.
   */
  private async runWithReceivers(request: ScriptRequest, outbox: Outbox): Promise<ScriptResult> {
    for (let runs = 0; runs < RUNS_MAX; runs++) {
      const result = await this.thread.run(request);
      outbox.hold(result.messages);
      if (!(await outbox.findsReceivers())) return result;
    }
    throw undone(`${UNSUPPORTED} the script chooses ever new channels by the answers of PUBLISH`);
  }

  /** Sliding windows use TIME as the name of an entry, so scripts in the same millisecond must get different times. */
  private nowUs(): number {
    const wallUs = Math.floor(this.edge.wallMs() * 1000);
    this.lastUs = wallUs <= this.lastUs && this.lastUs - wallUs < 1000 ? this.lastUs + 1 : wallUs;
    return this.lastUs;
  }
}
