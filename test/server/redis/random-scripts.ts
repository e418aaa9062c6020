/** Scripts for the random commands. Each gets the words of a command as its arguments. */

const CALL = "redis.call(unpack(ARGV))";

/** These answer what the command answers, so `ordered` can sort their replies. */
export const RELAYS: readonly string[] = [
  `return ${CALL}`,
  "return redis.pcall(unpack(ARGV))",
  `redis.setresp(3) return ${CALL}`,
  `redis.pcall(unpack(ARGV))\nlocal reply = ${CALL}\nreturn reply`,
  `if redis.call('EXISTS', KEYS[1]) == 0 then return false end return ${CALL}`,
  `return cjson.decode(cjson.encode(${CALL}))`,
  `return cmsgpack.unpack(cmsgpack.pack(${CALL}))`,
  `return type(${CALL})`,
  `local ok, problem = pcall(redis.call, unpack(ARGV)) return ok or problem`,
  `${CALL} error('after the command')`,
  `${CALL} error({ err = 'OWN error' })`,
];

/** These compute with two numbers, where 32 bits would not do. */
export const COMPUTATIONS: readonly string[] = [
  "local n = ARGV[1] * ARGV[2] return { n, tostring(n), cjson.encode({ n }), bit.tohex(n) }",
  "local n = ARGV[1] * ARGV[2] return ('%d|%+i|%020d|%-20d|%.16d|%%|%5.1f|%s'):format(n, n, n, n, n, n, n)",
  "local n = ARGV[1] * ARGV[2] return string.format('%x|%#X|%o|%u|%018x', n, n, n, n, n)",
  "return redis.call('ECHO', math.floor(math.abs(ARGV[1] * ARGV[2])))",
  "return tonumber(string.format('%x', math.abs(ARGV[1])), 16)",
  "local n = ARGV[1] * ARGV[2] return struct.pack('>lLi6<!bTI', n, n, n, n, n, n)",
  "return { struct.unpack('dLc0>i8s', struct.pack('dLc0>i8s', ARGV[2], #ARGV[1], ARGV[1], ARGV[1], ARGV[2])) }",
  "return { true, false, { ok = ARGV[1] }, { double = ARGV[2] + 0 }, { map = { a = ARGV[1] } }, { set = { b = 1 } }, nil, 1 }",
];
