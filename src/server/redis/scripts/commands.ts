/**
 * EVAL, EVALSHA, their read-only forms, and SCRIPT.
 */
import { createHash } from "node:crypto";
import { integer, wrongCount } from "../arguments.js";
import {
  type Args,
  type Command,
  DECIDES,
  type KeyUse,
  type Plan,
  READS,
  type Step,
  type VaryingCommand,
} from "../command.js";
import type { Draft } from "../draft.js";
import { asRefusal, OK, quoted, Refusal, type Reply, unsupported } from "../reply.js";
import type { Session } from "../session.js";
import type { Invocation } from "./interpreter.js";

const READS_EXACTLY: KeyUse = { ...READS, needs: "agreement" };
/** The flags of a script's first line. Only `no-writes` has a meaning here. */
const FLAG = /^(no-writes|allow-oom|allow-stale|no-cluster|allow-cross-slot-keys|)$/;

/** Takes off a first line such as `#!lua flags=no-writes`. */
function parseShebang(text: string): { source: string; isReadOnly: boolean } {
  const [line] = /^#![^\n]*/.exec(text) ?? [];
  if (line === undefined) return { source: text, isReadOnly: false };
  const [engine = "", ...options] = line.trim().split(/ +/);
  if (engine !== "#!lua") throw new Refusal(`ERR Unexpected engine in script shebang: ${quoted(engine)}`);
  const option = options.find((each) => !each.startsWith("flags="));
  if (option !== undefined) throw new Refusal(`ERR Unknown lua shebang option: ${quoted(option)}`);
  const flags = options.flatMap((each) => each.slice("flags=".length).split(","));
  const flag = flags.find((each) => !FLAG.test(each));
  if (flag !== undefined) throw new Refusal(`ERR Unexpected flag in script shebang: ${quoted(flag)}`);
  return { source: text.slice(line.length), isReadOnly: flags.includes("no-writes") };
}

function invocationOf(
  { node, protocol }: Session,
  name: string,
  [script, count, ...rest]: readonly [string, string, ...string[]],
): Invocation {
  const keyCount = integer(count);
  if (keyCount < 0) throw new Refusal("ERR Number of keys can't be negative");
  if (keyCount > rest.length) throw new Refusal("ERR Number of keys can't be greater than number of args");
  const isBySha = name.startsWith("EVALSHA");
  const sha = isBySha ? script.toLowerCase() : createHash("sha1").update(script, "latin1").digest("hex");
  const text = isBySha ? node.scripts.cache.get(sha) : script;
  if (text === undefined) throw new Refusal("NOSCRIPT No matching script. Please use EVAL.");
  const { source, isReadOnly } = parseShebang(text);
  // The script is cached before it has run, because the next command of a pipeline may name it by its SHA-1.
  if (!isBySha) node.scripts.cache.add(sha, text);
  const mode = isReadOnly || name.endsWith("_RO") ? "read" : "write";
  return { source, sha, mode, keys: rest.slice(0, keyCount), args: rest.slice(keyCount), protocol };
}

/** Plans a step for each key. The steps collect their drafts, and the last one runs the script on all of them. */
function planOf({ node }: Session, invocation: Invocation): Plan {
  const keys = [...new Set(invocation.keys)];
  const use = invocation.mode === "write" ? DECIDES : READS_EXACTLY;
  const drafts = new Map<string, Draft>();
  let reply: Reply = null;
  let failure: Refusal | undefined;
  const run = async (): Promise<void> => {
    // A script that was stopped is not tried again when the commands beside it are.
    if (failure !== undefined) throw failure;
    reply = await node.scripts.run(invocation, drafts).catch((thrown: unknown) => {
      failure = asRefusal(thrown);
      throw failure;
    });
  };
  const stepOf = (key: string): Step => {
    const isLast = key === keys.at(-1);
    const prepare = async (draft: Draft): Promise<void> => {
      drafts.set(key, draft);
      if (isLast) await run();
    };
    return { key, use, prepare, work: () => (isLast ? reply : null) };
  };
  return { steps: keys.map(stepOf), isAtomic: true, join: () => reply };
}

/** Returns the command for one call of a script, which needs the session's cache and protocol. */
function forCall(session: Session, name: string, args: Args): Command {
  const arity = -3;
  if (args[1] !== "0") return { arity, plan: () => planOf(session, invocationOf(session, name, args)) };
  const run = (): Promise<Reply> => session.node.scripts.run(invocationOf(session, name, args), new Map());
  return { arity, run, lane: "alone", inMulti: "queued" };
}

function script(session: Session, [subcommand, ...args]: Args): Reply | Promise<Reply> {
  const { scripts } = session.node;
  switch (subcommand.toUpperCase()) {
    case "LOAD":
      if (args.length !== 1) throw wrongCount("script|load");
      return scripts.run({ ...invocationOf(session, "EVAL", [args[0], "0"]), mode: "compile" }, new Map());
    case "EXISTS":
      if (args.length === 0) throw wrongCount("script|exists");
      return args.map((sha) => Number(scripts.cache.get(sha.toLowerCase()) !== undefined));
    case "FLUSH":
      if (!/^(A?SYNC)?$/i.test(args.join(" "))) throw new Refusal("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
      session.allow("admin");
      scripts.cache.clear();
      return OK;
    case "KILL":
      throw unsupported("SCRIPT KILL is not supported: the node itself stops a script after scriptMsMax");
    default:
      throw unsupported(`SCRIPT has LOAD, EXISTS and FLUSH here, not ${quoted(subcommand)}`);
  }
}

const EVAL: VaryingCommand = { arity: -3, forCall };

export const SCRIPT_COMMANDS: Readonly<Record<string, Command | VaryingCommand>> = {
  EVAL,
  EVALSHA: EVAL,
  EVAL_RO: EVAL,
  EVALSHA_RO: EVAL,
  SCRIPT: { arity: -2, run: script, lane: "alone", inMulti: "queued" },
};
