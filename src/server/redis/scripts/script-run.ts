/**
 * One run of a script in its thread: its commands work on copies of its keys, through the ordinary table of commands.
 */
import type { Value } from "../../../core/crdt/redis/redis-value.js";
import { integer } from "../arguments.js";
import { TOO_LARGE } from "../atomic-changes.js";
import {
  type Args,
  type Command,
  type CommandStep,
  joinRepliesAtOnce,
  type VaryingCommand,
  withReplyLimit,
} from "../command.js";
import { checkMessage } from "../commands/pubsub.js";
import { commandOf } from "../commands/table.js";
import { Draft } from "../draft.js";
import { ATOMIC_KEYS_MAX } from "../node-requests.js";
import {
  asRefusal,
  encodeReply,
  OK,
  type Protocol,
  quoted,
  Refusal,
  type Reply,
  status,
  UNSUPPORTED,
  unsupported,
} from "../reply.js";
import type { ScriptHost } from "./interpreter.js";
import {
  fromSent,
  type ScriptMessage,
  type ScriptRequest,
  type SentKey,
  type ThreadMessage,
  toSent,
} from "./messages.js";

/** The values lie outside Lua's memory, so what a script may add to them has a limit of its own. */
const WRITTEN_BYTES_MAX = 64 * 1024 * 1024;
/** About what the entry of a map takes beside its text. */
const WORD_BYTES = 32;
/** The node delivers all messages of a script at once. Their bytes are limited to those of so many of the largest values. */
const MESSAGES_MAX = 10_000;
const PUBLISHED_VALUES_MAX = 4;
const LOG_WARNING = 3;
const WARNING_LENGTH_MAX = 1000;

interface Key {
  value: Value | undefined;
  isNew: boolean;
  readonly nowMs: number;
  isChanged: boolean;
}

export class ScriptRun implements ScriptHost {
  private readonly keys = new Map<string, Key>();
  private readonly lacking: string[] = [];
  private readonly messages: ScriptMessage[] = [];
  private writtenBytes = 0;
  private publishedBytes = 0;
  private warning: string | undefined;
  /** The first refusal that Redis would not have given. No script expects one, so it fails the script even in a `pcall`. */
  private fatal: Refusal | undefined;

  constructor(private readonly request: ScriptRequest) {
    for (const [name, { value, isNew, nowMs }] of request.values) {
      this.keys.set(name, { value: fromSent(value), isNew, nowMs, isChanged: false });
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

  /** The response to the node, once the script has ended with this reply. */
  outcome(reply: string): ThreadMessage {
    const { lacking, messages, warning } = this;
    if (lacking.length > 0) {
      return { kind: "done", result: { reply: "", changed: new Map(), messages: [], lacking, warning: undefined } };
    }
    if (this.fatal !== undefined) return { kind: "refused", text: this.fatal.text };
    const { valueBytesMax } = this.request;
    const changed = new Map<string, SentKey>();
    for (const [name, { value, isNew, isChanged }] of this.keys) {
      if (!isChanged) continue;
      const sent = toSent(value);
      if (sent !== undefined && "value" in sent && sent.value.length > valueBytesMax) {
        const { text } = unsupported(
          `the key ${quoted(name)} would have more than ${valueBytesMax} bytes (valueBytesMax)`,
        );
        return { kind: "refused", text };
      }
      changed.set(name, { value: sent, isNew });
    }
    return { kind: "done", result: { reply, changed, messages, lacking, warning } };
  }

  private runCommand(words: readonly string[]): Reply {
    const name = words[0]?.toUpperCase();
    if (name === undefined) throw new Refusal("ERR Please specify at least one argument for this redis lib call");
    const command = commandIn(name, words);
    const args = words.slice(1) as unknown as Args;
    if (!("plan" in command)) return this.withoutKeys(name, args);
    const plan = command.plan(args, name);
    if (plan.steps.some(({ use }) => use.writes)) this.checkWrite(words);
    return joinRepliesAtOnce(
      plan,
      withReplyLimit(plan.steps).map((step) => this.runStep(step)),
    );
  }

  private withoutKeys(name: string, args: Args): Reply {
    const { nowUs } = this.request;
    if (name === "PUBLISH") return this.publish(args);
    if (name === "SELECT") return this.select(args);
    if (name === "TIME") return [String(Math.floor(nowUs / 1e6)), String(nowUs % 1e6)];
    if (name === "PING" || name === "ECHO") return args.at(0) ?? status("PONG");
    throw unsupported(
      `${name} is not allowed from scripts, which reach only their keys: send it as a command of its own`,
    );
  }

  private publish([channel, text]: Args): Reply {
    const { valueBytesMax, receivers } = this.request;
    this.checkWrite([channel, text]);
    checkMessage(text, valueBytesMax);
    this.publishedBytes += channel.length + text.length;
    const bytesMax = PUBLISHED_VALUES_MAX * valueBytesMax;
    if (this.messages.length === MESSAGES_MAX || this.publishedBytes > bytesMax)
      throw unsupported(`a script publishes at most ${MESSAGES_MAX} messages, of ${bytesMax} bytes together`);
    this.messages.push([channel, text]);
    return receivers.get(channel) ?? 0;
  }

  private select([text]: Args): Reply {
    const { db } = this.request;
    if (integer(text) === db) return OK;
    throw unsupported(`a script stays in database ${db}, where its keys are: send SELECT ${text} before the script`);
  }

  private checkWrite(words: readonly string[]): void {
    if (this.request.mode !== "write") throw new Refusal("ERR Write commands are not allowed from read-only scripts.");
    for (const word of words) this.writtenBytes += word.length + WORD_BYTES;
    if (this.writtenBytes > WRITTEN_BYTES_MAX)
      throw unsupported(`the writes of a script have at most ${WRITTEN_BYTES_MAX} bytes`);
  }

  /** The script goes on as if a lacking key were empty, so that one run finds many of them. */
  private addLacking(name: string): Key {
    const { derivesKeys, keys, nowUs } = this.request;
    if (!derivesKeys || !keys.some((declared) => name.startsWith(declared)))
      throw unsupported(`the script uses the key ${quoted(name)} without declaring it: pass it in KEYS`);
    if (this.keys.size >= ATOMIC_KEYS_MAX) throw TOO_LARGE;
    const key: Key = { value: undefined, isNew: false, nowMs: Math.floor(nowUs / 1000), isChanged: false };
    this.keys.set(name, key);
    this.lacking.push(name);
    return key;
  }

  private runStep({ key: name, work }: CommandStep): Reply {
    const key = this.keys.get(name) ?? this.addLacking(name);
    // Each command gets a new draft, because a draft keeps all its edits.
    const draft = new Draft(key.value, key.nowMs, this.request.valueBytesMax, false);
    draft.isNew = key.isNew;
    const reply = work(draft);
    key.value = draft.value;
    // PERSIST finds no expiry to remove from a new value, and yet spares it that of its bucket.
    key.isChanged ||= draft.changes.length > 0 || (key.isNew && !draft.isNew);
    key.isNew = draft.isNew;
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
