/**
 * The table of all commands, and of those that are refused by name.
 */
import { wrongCount } from "../arguments.js";
import type { Args, Command, VaryingCommand } from "../command.js";
import { mapOf, quoted, Refusal, type Reply, unsupported } from "../reply.js";
import { SCRIPT_COMMANDS } from "../scripts/commands.js";
import { COMBINATIONS } from "./combinations.js";
import { CONNECTION_COMMANDS } from "./connection.js";
import { DATABASE_COMMANDS } from "./databases.js";
import { HASH_COMMANDS } from "./hashes.js";
import { INFO_COMMANDS } from "./info.js";
import { KEY_COMMANDS } from "./keys.js";
import { MOVES } from "./moves.js";
import { PUBSUB_COMMANDS } from "./pubsub.js";
import { SCAN } from "./scan.js";
import { SENTINEL } from "./sentinel.js";
import { SET_COMMANDS } from "./sets.js";
import { SORTED_SET_COMMANDS } from "./sorted-sets.js";
import { STRING_COMMANDS } from "./strings.js";
import { TRANSACTION_COMMANDS } from "./transactions.js";

/** The commands, grouped as in docs/reference/redis-commands.md. */
export const COMMAND_GROUPS: Readonly<Record<string, Readonly<Record<string, Command | VaryingCommand>>>> = {
  strings: STRING_COMMANDS,
  keys: KEY_COMMANDS,
  "moves and copies": MOVES,
  "whole databases": { SCAN, ...DATABASE_COMMANDS },
  hashes: HASH_COMMANDS,
  sets: SET_COMMANDS,
  "sorted sets": SORTED_SET_COMMANDS,
  "combinations of sets": COMBINATIONS,
  "publish and subscribe": PUBSUB_COMMANDS,
  scripts: SCRIPT_COMMANDS,
  transactions: TRANSACTION_COMMANDS,
  "connection and server": {
    ...CONNECTION_COMMANDS,
    ...INFO_COMMANDS,
    SENTINEL,
    COMMAND: { arity: -1, run: (_session: unknown, args: Args) => describe(args) },
  },
};

const COMMANDS: ReadonlyMap<string, Command | VaryingCommand> = new Map(
  Object.values(COMMAND_GROUPS).flatMap((group) => Object.entries(group)),
);

/** Replies to COMMAND. Clients take an empty reply for "no descriptions", and go on. */
function describe([subcommand = ""]: readonly string[]): Reply {
  const name = subcommand.toUpperCase();
  if (name.startsWith("GETKEYS")) throw unsupported("COMMAND GETKEYS is not supported: commands have no descriptions");
  if (name === "COUNT") return COMMANDS.size;
  return name === "DOCS" ? mapOf([]) : [];
}

/**
 * Names of commands, by the reason why they are refused. WAITAOF stays unknown, as in Redis 7.0: Redisson tries it before
 * its first lock, and goes on only after that error.
 */
export const REFUSED: Readonly<Record<string, string>> = {
  "there are no stored functions; send the code with EVAL": "FCALL FCALL_RO FUNCTION",
  "lists are not built yet":
    "LPUSH RPUSH LPUSHX RPUSHX LRANGE LLEN LINDEX LINSERT LSET LREM LTRIM LPOS LPOP RPOP LMPOP LMOVE RPOPLPUSH SORT SORT_RO",
  "no command waits for an element, and an element could be taken twice":
    "BLPOP BRPOP BLMPOP BLMOVE BRPOPLPUSH BZPOPMIN BZPOPMAX BZMPOP",
  "a command works within one database": "MOVE SWAPDB",
  "use SET with EX for each key, in a MULTI": "MSETEX",
  "use ZRANGE and ZADD, or ZPOPMIN and ZPOPMAX": "ZRANGESTORE ZMPOP",
  "read both strings, and compare them in your program": "LCS",
  "no node has all keys; use SCAN": "RANDOMKEY",
  "only whole keys expire":
    "HEXPIRE HPEXPIRE HEXPIREAT HPEXPIREAT HPERSIST HTTL HPTTL HEXPIRETIME HPEXPIRETIME HGETEX HSETEX",
  "read the fields, and then delete them with HDEL": "HGETDEL",
  "there are no streams":
    "XADD XREAD XREADGROUP XRANGE XREVRANGE XLEN XDEL XTRIM XACK XGROUP XINFO XPENDING XCLAIM XAUTOCLAIM XSETID XDELEX XACKDEL",
  "there are no bitmaps": "SETBIT GETBIT BITCOUNT BITPOS BITOP BITFIELD BITFIELD_RO",
  "there is no HyperLogLog": "PFADD PFCOUNT PFMERGE PFDEBUG PFSELFTEST",
  "there are no geospatial indexes":
    "GEOADD GEODIST GEOHASH GEOPOS GEOSEARCH GEOSEARCHSTORE GEORADIUS GEORADIUS_RO GEORADIUSBYMEMBER GEORADIUSBYMEMBER_RO",
  "every channel reaches all nodes; use PUBLISH and SUBSCRIBE": "SPUBLISH SSUBSCRIBE SUNSUBSCRIBE",
  "values are stored in another form; see `murmur export`": "DUMP RESTORE RESTORE-ASKING MIGRATE OBJECT MEMORY",
  "nodes are run with the command `murmur`":
    "ACL MONITOR DEBUG SLOWLOG LATENCY MODULE SAVE BGSAVE BGREWRITEAOF LASTSAVE SHUTDOWN REPLICAOF SLAVEOF FAILOVER SYNC PSYNC REPLCONF LOLWUT",
};

const REASONS = new Map(Object.entries(REFUSED).flatMap(([why, names]) => names.split(" ").map((name) => [name, why])));

/**
 * The commands of Redis Cluster. A single Redis refuses them too, and clients that try them while they
 * connect expect its error code.
 */
const OF_OTHER_MODES: ReadonlySet<string> = new Set(["CLUSTER", "ASKING"]);
/** The commands of the modules that Redis 8 comes with. */
const OF_MODULE = /^(JSON|FT|TS|BF|CF|CMS|TOPK|TDIGEST)\.[A-Z_]{1,20}$/;

/**
 * Finds the command for these words, whose first is `name` in upper case. Throws a refusal if there is none, or if the
 * number of words is wrong.
 */
export function commandOf(name: string, words: readonly string[]): Command | VaryingCommand {
  const command = COMMANDS.get(name);
  if (command !== undefined) {
    if (command.arity < 0 ? words.length < -command.arity : words.length !== command.arity) throw wrongCount(name);
    return command;
  }
  const reason = OF_MODULE.test(name) ? "there are no modules" : REASONS.get(name);
  if (reason !== undefined) throw unsupported(`${name} is not supported: ${reason}`);
  if (OF_OTHER_MODES.has(name)) {
    throw new Refusal(`ERR ${name} is not supported: any node serves any key, so connect as to a single Redis`);
  }
  // Redis goes on with the arguments, which may be secrets.
  throw new Refusal(`ERR unknown command ${quoted(words[0] as string)}`);
}
