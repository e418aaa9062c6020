/** Random commands on few keys, with right and wrong arguments. Their replies depend neither on chance nor on the clock. */
import { SimRandom } from "../../../src/sim/random.js";
import type { Shown } from "./harness.js";
import { COMPUTATIONS, RELAYS } from "./random-scripts.js";

/** In a command, each of these words in lower case stands for one of its texts. */
const WORDS: Readonly<Record<string, readonly string[]>> = {
  text: [
    "",
    "a",
    "hello",
    "7",
    "-12",
    "007",
    " 1",
    "1.5",
    "\x00\xff\r\n",
    "9223372036854775806",
    "-9223372036854775808",
  ],
  name: ["a", "b", "c", "d", "e", "", "\xff", "\xc3\xa4"],
  integer: ["1", "1", "2", "-1", "-5", "100", "0", "9223372036854775807", "-9223372036854775808", "x", "1.0"],
  index: ["0", "0", "1", "2", "-1", "-1", "-2", "5", "-9", "x"],
  offset: ["0", "1", "3", "9", "-1"],
  score: ["0", "1", "1", "2", "3", "-2", "1.5", "0.25", "1e3", "inf", "-inf", "nan", "x"],
  bound: ["-inf", "-inf", "+inf", "+inf", "0", "1", "(1", "2", "(3", "1.5", "x"],
  lex: ["-", "-", "+", "+", "[a", "(a", "[c", "(d", "[", "x"],
  // In the year 2100, or past.
  second: ["4102444800", "4102444801", "4102444900", "4102444900", "1", "0", "-5", "x"],
  millisecond: ["4102444800000", "4102444800499", "4102444900500", "1000"],
  when: ["NX", "XX", "GT", "LT", "nx"],
  flag: ["NX", "XX", "GT", "LT", "CH", "INCR"],
  large: ["0", "7", "-3", "2147483648", "4294967295", "1798000000123", "-1798000000123"],
  factor: ["1", "-1", "0.5", "1001"],
  glob: ["*", "[a-c]", "?", "a*"],
};

const lines = (text: string) => text.trim().split(/\s*[,\n]\s*/);

/** The commands, by the type that their key mostly has. `lexical` is a sorted set whose scores are all 0. */
const MERGED: Readonly<Record<string, readonly string[]>> = {
  string: lines(`
    GET key, GET key, SET key text, SET key integer, SET key text GET, SET key text KEEPTTL, SET key text EXAT second
    SET key text PXAT millisecond, SET key text EXAT second KEEPTTL, SET key text EX, GETSET key text, STRLEN key
    GETEX key, GETEX key PERSIST, GETEX key PXAT millisecond, GETRANGE key index index, MGET key any any
    MSET key text key text, MSET key text key, INCR key, INCR key, DECR key, INCRBY key integer, DECRBY key integer`),
  hash: lines(`
    HSET key name text, HSET key name integer name text, HSET key name text name, HMSET key name text, HGET key name
    HMGET key name name, HGETALL key, HKEYS key, HVALS key, HLEN key, HEXISTS key name, HSTRLEN key name
    HDEL key name, HDEL key name name name, HINCRBY key name integer, HINCRBY key name integer`),
  set: lines(`
    SADD key name, SADD key name name name, SREM key name, SREM key name name name, SMEMBERS key, SCARD key
    SISMEMBER key name, SMISMEMBER key name name, SINTER key key, SUNION key key, SDIFF key key, SSCAN key 0 MATCH glob
    SINTERCARD 2 key key`),
  zset: lines(`
    ZADD key score name, ZADD key score name score name, ZADD key CH score name score name, ZADD key INCR score name
    ZADD key score name score, ZINCRBY key score name, ZREM key name name, ZSCORE key name, ZMSCORE key name name
    ZCARD key, ZCOUNT key bound bound, ZRANK key name, ZREVRANK key name, ZRANGE key index index WITHSCORES
    ZRANGE key index index REV, ZREVRANGE key index index, ZRANGE key bound bound BYSCORE REV WITHSCORES
    ZRANGEBYSCORE key bound bound LIMIT index index, ZREVRANGEBYSCORE key bound bound WITHSCORES
    ZREMRANGEBYRANK key index index, ZREMRANGEBYSCORE key bound bound, ZUNION 2 key key WITHSCORES
    ZINTER 2 key key WEIGHTS 2 -1 AGGREGATE MIN WITHSCORES, ZDIFF 2 key key, ZINTERCARD 2 key key LIMIT 2`),
  lexical: lines(`
    ZADD key 0 name 0 name, ZRANGEBYLEX key lex lex, ZREVRANGEBYLEX key lex lex LIMIT index index
    ZRANGE key lex lex BYLEX, ZLEXCOUNT key lex lex, ZREMRANGEBYLEX key lex lex`),
};

const OF_ALL = lines(`
  DEL key, UNLINK key any, EXISTS key any, TYPE key, EXPIREAT key second, EXPIREAT key second when
  PEXPIREAT key millisecond when when, PERSIST key, EXPIRETIME key, PEXPIRETIME key`);

const WRITES = /^\w*(SET|GETEX|INCR|DECR|DEL|EXPIREAT|PERSIST|ADD|REM)/;

const AGREED: Readonly<Record<string, readonly string[]>> = {
  string: lines(`
    SET key text NX, SET key text XX GET, SET key text NX GET, SET key text NX XX, SETNX key text, GETDEL key
    APPEND key text, SETRANGE key offset text, MSETNX key text key text, RENAME key key, COPY key key REPLACE`),
  hash: lines("HSETNX key name text, RENAMENX key key, COPY key key"),
  set: lines("SMOVE key key name, SINTERSTORE key key key, SUNIONSTORE key key key, SDIFFSTORE key key key"),
  zset: lines(`
    ZADD key flag score name, ZADD key flag flag score name score name, ZPOPMIN key, ZPOPMAX key offset
    ZUNIONSTORE key 2 key key, ZINTERSTORE key 2 key key AGGREGATE MAX, ZDIFFSTORE key 2 key key, RENAME key key`),
};

/** Keys that begin with `x:` must be agreed; all end with `suffix`. Each item is one command, or those of a transaction. */
export function* randomCommands(seed: number, suffix: string): Generator<string[][]> {
  const random = new SimRandom(seed);
  const pick = <Item>(items: readonly Item[]) => items[random.u32() % items.length] as Item;
  const types = Object.keys(MERGED);
  const mixed = types.filter((type) => type !== "lexical");
  for (;;) {
    const type = pick(types);
    const prefix = pick(["", "", "x:"]);
    // Now and then a key of another type. Ranges of members are defined only for equal scores.
    const keyOf = () =>
      `${prefix}${type !== "lexical" && random.u32() % 12 === 0 ? pick(mixed) : type}${pick([1, 2])}${suffix}`;
    const own = [...(MERGED[type] ?? []), ...(prefix === "" ? [] : (AGREED[type] ?? []))];
    const fill = (line: string, key: () => string) =>
      line.split(" ").map((word) => {
        if (word === "key" || word === "any")
          return word === "key" ? key() : `${pick(["", "x:"])}${pick(types)}1${suffix}`;
        return Object.hasOwn(WORDS, word) ? pick(WORDS[word] as string[]) : word;
      });
    const line = () => pick(random.u32() % 6 === 0 ? OF_ALL : own);
    const perhapsInScript = (words: string[]) => {
      const keys = words.filter((word) => word.endsWith(suffix));
      if (!keys.every((key) => key.startsWith("x:")) || random.u32() % 2 === 0) return words;
      return ["EVAL", pick(RELAYS), String(keys.length), ...keys, ...words];
    };
    if (random.u32() % 40 === 0) yield [["EVAL", pick(COMPUTATIONS), ...fill("0 large factor", keyOf)]];
    else if (random.u32() % 20 > 0) yield [perhapsInScript(fill(line(), keyOf))];
    else {
      const key = keyOf();
      const queued = [line(), line(), line()].filter((each) => !each.includes("any"));
      // Only agreed keys take a read before a write.
      if (prefix === "") queued.sort((one, other) => Number(WRITES.test(other)) - Number(WRITES.test(one)));
      yield [["MULTI"], ...queued.map((each) => perhapsInScript(fill(each, () => key))), ["EXEC"]];
    }
  }
}

/** The reply in one of the orders that Redis may choose. */
export function ordered([name, ...args]: readonly string[], reply: Shown): Shown {
  if (name === "EVAL") return ordered(args.slice(2 + Number(args[1])), reply);
  if (!Array.isArray(reply)) return reply;
  // A weight of -1 makes -0 in Redis. Here a score has no such sign.
  if (name === "ZINTER") return JSON.parse(JSON.stringify(reply).replace(/"(,?)-0"/g, (_, sign) => `"${sign}0"`));
  if (name === "SSCAN") return [reply[0] as Shown, ordered(["SMEMBERS"], reply[1] as Shown)];
  const texts = reply.map((item) => JSON.stringify(item));
  // Counted from the end, because RESP3 has its sign first.
  const isField = (index: number) => (texts.length - index) % 2 === 0;
  if (name === "HGETALL") return texts.map((text, index) => (isField(index) ? text + texts[index + 1] : text)).sort();
  return /^(HKEYS|HVALS|SMEMBERS|SINTER|SUNION|SDIFF)$/.test(name ?? "") ? texts.sort() : reply;
}
