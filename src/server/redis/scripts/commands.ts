/**
 * EVAL, EVALSHA, their read-only forms, and SCRIPT.
 */
import { createHash, randomInt } from "node:crypto";
import { integer, wrongCount } from "../arguments.js";
import {
  type Args,
  type Command,
  type CommandStep,
  DECIDES,
  type KeyUse,
  NewPlan,
  type Plan,
  READS,
  type VaryingCommand,
} from "../command.js";
import type { Draft } from "../draft.js";
import { asRefusal, OK, quoted, Refusal, type Reply, unsupported } from "../reply.js";
import type { Session } from "../session.js";
import type { Invocation } from "./interpreter.js";
import { Outbox } from "./outbox.js";
import { undone } from "./script-thread.js";
import { LackingKeys, RUNS_MAX } from "./scripts.js";

const READS_EXACTLY: KeyUse = { ...READS, needs: "agreement" };
/** The flags of a script's first line. Only `no-writes` has a meaning here. */
const FLAG = /^(no-writes|allow-oom|allow-stale|no-cluster|allow-cross-slot-keys|)$/;
/** Finds where a script appends to the name of a key, as in `KEYS[1] .. ':count'`. */
const APPENDS_TO_KEY = /KEYS\[[^\]]{1,40}\]\s*\.\./;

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

/** Which keys a call can reach. */
type Reach = Pick<Invocation, "db" | "derivesKeys">;

function invocationOf(
  { node, protocol }: Session,
  { db, derivesKeys }: Reach,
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
  const keys = rest.slice(0, keyCount);
  return { source, sha, mode, keys, args: rest.slice(keyCount), protocol, db, derivesKeys, seed: randomInt(2 ** 31) };
}

/**
 * Plans a step for each key. The steps collect their drafts, and the last one runs the script on all of them. `derived`
 * has the keys that each earlier plan of this call has lacked.
 */
function planOf(session: Session, invocation: Invocation, derived: readonly (readonly string[])[] = []): Plan {
  const keys = [...new Set([...invocation.keys, ...derived.flat()])];
  const outbox = new Outbox(session);
  const use = invocation.mode === "write" ? DECIDES : READS_EXACTLY;
  // A script in MULTI is paid for by its EXEC.
  const account = session.transaction === undefined ? session.account : undefined;
  const drafts = new Map<string, Draft>();
  let reply: Reply = null;
  let failure: Refusal | undefined;
  const run = async (): Promise<void> => {
    // A script that was stopped is not tried again when the commands beside it are.
    if (failure !== undefined) throw failure;
    reply = await session.node.scripts
      .run(invocation, drafts, outbox, account ?? session.account)
      .catch((thrown: unknown) => {
        if (!(thrown instanceof LackingKeys)) failure = asRefusal(thrown);
        else if (derived.length < RUNS_MAX)
          failure = new NewPlan(planOf(session, invocation, [...derived, thrown.keys]));
        else failure = undone("TRYAGAIN the script has used other undeclared keys in each run: pass them in KEYS");
        throw failure;
      });
  };
  const stepOf = (key: string): CommandStep => {
    const isLast = key === keys.at(-1);
    const prepare = async (draft: Draft): Promise<void> => {
      drafts.set(key, draft);
      if (isLast) await run();
    };
    // The step's reply only counts toward the limit of replies. An error must reach `join` too, since its messages stay.
    return { key, use, prepare, work: () => (isLast ? [reply] : null) };
  };
  const join = (): Reply => {
    outbox.publish();
    return reply;
  };
  return { steps: keys.map(stepOf), isAtomic: true, join };
}

async function runWithoutKeys(session: Session, invocation: Invocation): Promise<Reply> {
  const outbox = new Outbox(session);
  const reply = await session.node.scripts.run(invocation, new Map(), outbox, session.account);
  outbox.publish();
  return reply;
}

/** Returns the command for one call of a script, which needs the session's cache and protocol. */
function forCall(session: Session, name: string, args: Args): Command {
  const arity = -3;
  const { transaction, node } = session;
  const source = name.startsWith("EVALSHA") ? node.scripts.cache.get(args[0].toLowerCase()) : args[0];
  const derivesKeys = transaction === undefined && APPENDS_TO_KEY.test(source ?? "");
  const reach: Reach = { db: transaction?.db ?? session.db, derivesKeys };
  const invocation = (): Invocation => invocationOf(session, reach, name, args);
  if (args[1] === "0")
    return { arity, run: () => runWithoutKeys(session, invocation()), lane: "alone", inMulti: "queued" };
  const plan = (): Plan => planOf(session, invocation());
  // A pipeline keeps its order by the queues of keys, so a script whose keys are not known yet has to run alone.
  return derivesKeys ? { arity, plan, lane: "alone" } : { arity, plan };
}

function script(session: Session, [subcommand, ...args]: Args): Reply | Promise<Reply> {
  const { scripts } = session.node;
  switch (subcommand.toUpperCase()) {
    case "LOAD": {
      if (args.length !== 1) throw wrongCount("script|load");
      const invocation = invocationOf(session, { db: session.db, derivesKeys: false }, "EVAL", [args[0], "0"]);
      return runWithoutKeys(session, { ...invocation, mode: "compile" });
    }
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
