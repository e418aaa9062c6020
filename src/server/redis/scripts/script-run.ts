/**
 * One run of a script in its thread: its commands work on copies of its keys, through the ordinary table of commands.
 */
import type { Value } from "../../../core/crdt/redis-value.js";
import { type Args, type Command, joinReplies, type Step, type VaryingCommand, withReplyLimit } from "../command.js";
import { commandOf } from "../commands/table.js";
import { Draft } from "../draft.js";
import {
  asRefusal,
  encodeReply,
  type Protocol,
  quoted,
  Refusal,
  type Reply,
  status,
  UNSUPPORTED,
  unsupported,
} from "../reply.js";
import type { ScriptHost } from "./interpreter.js";
import { fromSent, type ScriptRequest, type SentValue, type ThreadMessage, toSent } from "./messages.js";

/** The values lie outside Lua's memory, so what a script may add to them has a limit of its own. */
const WRITTEN_BYTES_MAX = 64 * 1024 * 1024;
/** About what the entry of a map takes beside its text. */
const WORD_BYTES = 32;
const LOG_WARNING = 3;
const WARNING_LENGTH_MAX = 1000;

interface Key {
  value: Value | undefined;
  readonly nowMs: number;
  isChanged: boolean;
}

export class ScriptRun implements ScriptHost {
  private readonly keys = new Map<string, Key>();
  private writtenBytes = 0;
  private warning: string | undefined;
  /** The first refusal that Redis would not have given. No script expects one, so it fails the script even in a `pcall`. */
  private fatal: Refusal | undefined;

  constructor(private readonly request: ScriptRequest) {
    for (const [name, { value, nowMs }] of request.values) {
      this.keys.set(name, { value: fromSent(value), nowMs, isChanged: false });
    }
  }

  call(words: readonly string[], protocol: Protocol): string {
    try {
      return encodeReply(this.fatal ?? this.runCommand(words), protocol);
    } catch (thrown) {
      const refusal = asRefusal(thrown);
      if (refusal.text.startsWith(UNSUPPORTED)) this.fatal = refusal;
      return encodeReply(refusal, protocol);
    }
  }

  log(level: number, message: string): void {
    if (level === LOG_WARNING) this.warning ??= message.slice(0, WARNING_LENGTH_MAX);
  }

  /** The answer to the node, once the script has ended with this reply. */
  outcome(reply: string): ThreadMessage {
    if (this.fatal !== undefined) return { kind: "refused", text: this.fatal.text };
    const { valueBytesMax } = this.request;
    const changed = new Map<string, SentValue>();
    for (const [name, { value, isChanged }] of this.keys) {
      if (!isChanged) continue;
      const sent = toSent(value);
      if (sent !== undefined && "value" in sent && sent.value.length > valueBytesMax) {
        const { text } = unsupported(
          `the key ${quoted(name)} would have more than ${valueBytesMax} bytes (valueBytesMax)`,
        );
        return { kind: "refused", text };
      }
      changed.set(name, sent);
    }
    return { kind: "done", result: { reply, changed, warning: this.warning } };
  }

  private runCommand(words: readonly string[]): Reply {
    const name = words[0]?.toUpperCase();
    if (name === undefined) throw new Refusal("ERR Please specify at least one argument for this redis lib call");
    const command = commandIn(name, words);
    const args = words.slice(1) as unknown as Args;
    if (!("plan" in command)) return this.withoutKeys(name, args);
    const plan = command.plan(args, name);
    if (plan.steps.some(({ use }) => use.writes)) this.checkWrite(words);
    return joinReplies(
      plan,
      withReplyLimit(plan.steps).map((step) => this.runStep(step)),
    );
  }

  private withoutKeys(name: string, [text]: readonly string[]): Reply {
    const { nowUs } = this.request;
    if (name === "TIME") return [String(Math.floor(nowUs / 1e6)), String(nowUs % 1e6)];
    if (name === "PING" || name === "ECHO") return text ?? status("PONG");
    throw unsupported(
      `${name} is not allowed from scripts, which reach only their keys: send it as a command of its own`,
    );
  }

  private checkWrite(words: readonly string[]): void {
    if (this.request.mode !== "write") throw new Refusal("ERR Write commands are not allowed from read-only scripts.");
    for (const word of words) this.writtenBytes += word.length + WORD_BYTES;
    if (this.writtenBytes > WRITTEN_BYTES_MAX)
      throw unsupported(`the writes of a script have at most ${WRITTEN_BYTES_MAX} bytes`);
  }

  private runStep({ key: name, work }: Step): Reply {
    const key = this.keys.get(name);
    if (key === undefined)
      throw unsupported(`the script uses the key ${quoted(name)} without declaring it: pass it in KEYS`);
    // Each command gets a new draft, because a draft keeps all its edits.
    const draft = new Draft(key.value, key.nowMs, this.request.valueBytesMax, false);
    const reply = work(draft);
    key.value = draft.value;
    key.isChanged ||= draft.changes.length > 0;
    return typeof reply === "function" ? reply() : reply;
  }
}

/** Finds a command. Redis has other words for a script's mistakes than for a client's. */
function commandIn(name: string, words: readonly string[]): Command | VaryingCommand {
  try {
    return commandOf(name, words);
  } catch (thrown) {
    const { text } = asRefusal(thrown);
    if (text.startsWith("ERR unknown")) throw new Refusal("ERR Unknown Redis command called from script");
    if (text.startsWith("ERR wrong")) throw new Refusal("ERR Wrong number of args calling Redis command from script");
    throw thrown;
  }
}
