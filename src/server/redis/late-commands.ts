/**
 * What becomes of the commands that may have waited through a standstill of this node (core/node/late-writes.ts).
 *
 * No error makes the usual clients send a write again, but many do so when its connection ends without a reply. So the
 * connection ends before the first late write, once the commands that have begun have their replies. ioredis resends
 * a pipeline only if none of it has a reply, so the reads in front of that write do not begin either.
 */

import { mayWrite } from "./atomic-changes.js";
import type { CommandCall } from "./command.js";
import { commandOf } from "./commands/table.js";
import { levelsIn } from "./levels.js";
import type { Parser } from "./parser.js";
import type { Session } from "./session.js";

export type LateAction =
  | "begin"
  /** End the connection without a reply. */
  | "close"
  /** A new connection would lack the WATCH, so the write gets an error. */
  | "refuse"
  /** Reply as if a watched key had changed, after which applications begin their transaction again. */
  | "fail-watch";

/** The commands that name no keys, and may change something. MULTI stands for its EXEC. */
const WRITES_WITHOUT_KEYS: ReadonlySet<string> = new Set(["MULTI", "EXEC", "PUBLISH", "FLUSHDB", "FLUSHALL"]);

export class LateCommands {
  /** Whether all whole commands that wait in the parser were found to be reads. */
  private areReadsAhead = false;

  constructor(
    private readonly session: Session,
    private readonly parser: Parser,
  ) {}

  onInput(): void {
    this.areReadsAhead = false;
  }

  actionFor(call: CommandCall): LateAction {
    const { session } = this;
    const { name } = call;
    if (session.watch === undefined)
      return this.isWrite([name, ...call.args]) || this.isWriteAhead() ? "close" : "begin";
    if (name === "MULTI" || session.queues(call)) return "begin";
    if (name === "EXEC") return session.transaction === undefined ? "begin" : "fail-watch";
    return this.isWrite([name, ...call.args]) ? "refuse" : "begin";
  }

  private isWriteAhead(): boolean {
    if (this.areReadsAhead) return false;
    for (const words of this.parser.peek(this.session.requestBytesMax)) if (this.isWrite(words)) return true;
    this.areReadsAhead = true;
    return false;
  }

  private isWrite(all: readonly string[]): boolean {
    try {
      const words = all[0]?.toUpperCase() === "MURMUR.WITH" ? levelsIn(all.slice(1), this.session.levels).rest : all;
      const name = words[0]?.toUpperCase() ?? "";
      const command = commandOf(name, words);
      if ("forCall" in command) return !name.endsWith("_RO");
      return "plan" in command ? mayWrite(command.plan(words.slice(1) as never, name)) : WRITES_WITHOUT_KEYS.has(name);
    } catch {
      // The command will fail for the same reason when it runs.
      return false;
    }
  }
}
