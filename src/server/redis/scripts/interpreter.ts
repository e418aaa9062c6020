/**
 * Lua 5.1, from the optional package lua-redis-wasm. It runs in WebAssembly with a fixed memory of 64 MiB, and has no
 * access to files, sockets or the process.
 *
 * This file works on that memory in ways for which the package has no API, so package.json names one exact version.
 * It unlocks the read-only libraries while the prelude runs, and it restores the memory before each script, so that
 * nothing that one script has done reaches the next. After each script it checks for an overflow of the stack.
 */
import type { LuaEngine } from "lua-redis-wasm";
import { bytesOfText } from "../../../core/crdt/redis/redis-value.js";
import type { Protocol } from "../reply.js";
import { CHANGED_TABLES, PRELUDE } from "./prelude.js";

/** One call of a script. All texts are binary strings. */
export interface Invocation {
  readonly source: string;
  readonly sha: string;
  /** `compile` only checks the syntax, and returns the SHA-1. `read` allows no writes. */
  readonly mode: "compile" | "read" | "write";
  readonly keys: readonly string[];
  readonly args: readonly string[];
  /** The protocol of the script's reply. */
  readonly protocol: Protocol;
  readonly db: number;
  /** The seed of `math.random`. All runs of one call share it, so that they choose the same keys and channels. */
  readonly seed: number;
  /** Whether the script may use *derived keys*: undeclared ones whose names begin with that of a declared key. */
  readonly derivesKeys: boolean;
}

/** What a script can reach. */
export interface ScriptHost {
  /** Runs a command, and returns its reply in RESP. */
  call(words: readonly string[], protocol: Protocol): string;
  log(level: number, message: string): void;
}

/** The position of the field `readonly` in Lua's `struct Table`. */
const READONLY_OFFSET = 8;
/** The interpreter's data, stack and heap lie within so many bytes when the prelude has run. */
const SNAPSHOT_BYTES = 384 * 1024;
/** The C stack grows down to this address, and then overwrites other data without an error. */
const STACK_END = 31_264;
/** The last bytes of the stack, as they are while unused. They are more than any one frame has. */
const UNUSED_STACK = Buffer.alloc(4096);
/** The package counts instructions too. This is its highest limit: the deadline of the thread ends a script. */
const INSTRUCTIONS_MAX = 2 ** 32 - 1;

/** Runs a script, and returns its reply in RESP. If it throws, the interpreter is broken and must not be used again. */
export type Interpreter = (invocation: Invocation, host: ScriptHost) => string;

export async function loadInterpreter(): Promise<Interpreter> {
  const { load } = await import("lua-redis-wasm");
  let current: ScriptHost;
  const redisCall = (buffers: Buffer[]): Buffer => {
    const [protocol, ...words] = buffers.map((buffer) => buffer.toString("latin1"));
    return Buffer.from(current.call(words, protocol === "3" ? 3 : 2), "latin1");
  };
  const log = (level: number, message: Buffer): void => current.log(level, message.toString());
  const module = await load({ limits: { maxFuel: INSTRUCTIONS_MAX } });
  const engine = module.create({ redisCall, redisPcall: redisCall, log });
  const memory = (engine as unknown as { exports: { HEAPU8: Uint8Array } }).exports.HEAPU8;
  runPrelude(engine, memory);
  const snapshot = memory.slice(0, SNAPSHOT_BYTES);
  return ({ source, sha, mode, keys, args, protocol, seed }, host) => {
    current = host;
    memory.set(snapshot);
    const words = [...args, source, sha, mode, String(protocol), String(seed)];
    const reply = engine.evalWithArgs("return redis.murmur_run()", keys.map(bytesOfText), words.map(bytesOfText));
    if (!UNUSED_STACK.equals(memory.subarray(STACK_END, STACK_END + UNUSED_STACK.length)))
      throw new Error("its calls or its data are nested too deeply");
    if (!Buffer.isBuffer(reply)) throw new Error("the interpreter gave no reply");
    return reply.toString("latin1");
  };
}

function runPrelude(engine: LuaEngine, memory: Uint8Array): void {
  const addressOf = (table: string): number =>
    Number(engine.eval(`return tonumber(tostring(${table}):match('0x%x+'))`));
  const locks = CHANGED_TABLES.map((table) => addressOf(table) + READONLY_OFFSET);
  const wereLocked = locks.every((lock) => memory[lock] === 1);
  for (const lock of locks) memory[lock] = 0;
  const failure = engine.evalWithArgs("loadstring(ARGV[1], '=redis')() collectgarbage()", [], [PRELUDE]);
  for (const lock of locks) memory[lock] = 1;
  const fits = memory.subarray(SNAPSHOT_BYTES, 2 * SNAPSHOT_BYTES).every((byte) => byte === 0);
  if (!wereLocked || failure !== null || !fits) throw new Error("another version of it is installed");
}
