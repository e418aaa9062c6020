/**
 * Values that are well-formed, but extreme. Garbage is refused by the first check; these get past it, and reach timers,
 * encoders and arithmetic.
 */

/** The ends of what bytes, timers, dates, stamps and doubles hold. */
const ENDS = [2 ** 8, 2 ** 16, 2 ** 31, 2 ** 32, 2 ** 52, 8.64e15, 2 ** 53];

export const NUMBERS: readonly string[] = [
  ...["0", "-0", "1", "-1", "0.5", "1.0001", "3", "100", "1000", "5e-324", "1e21", "1e400", String(2n ** 64n)],
  ...ENDS.flatMap((end) => [end - 1, end]).map(String),
  String(-Number.MAX_SAFE_INTEGER),
];

export const DURATIONS: readonly string[] = [
  ...[
    "0ms",
    "1ms",
    "100ms",
    "30s",
    `${2 ** 31 - 1}ms`,
    `${2 ** 31}ms`,
    "600h",
    "8784000h",
    "2501999792h",
    "0.0001ms",
    "4w1.5d",
  ],
  ...["ms", "h"].map((unit) => `${"9".repeat(15)}${unit}`),
];

const POLICIES = ["p50", "p999", "tied", "always", "never", "min(1ms,1ms)", "max(p999,2501999792h)"];

export const TEXTS: readonly string[] = [
  ...["", " ", "*", ".", "..", "/", "\0", "\r\n", "\u00ff", "\u{10ffff}", "__proto__", "constructor", '""'],
  ...[64, 255, 256, 1024, 1025, 4096].map((length) => "a".repeat(length)),
  ...["ANY", "ALL", "LOCAL_ONE", "EACH_QUORUM"],
  ...POLICIES,
];

/** More items than a call takes as arguments, and more levels than the stack has. */
const VERY_MANY = 140_000;

/** JSON that only a body has room for. */
export const HUGE: readonly string[] = [
  JSON.stringify("a".repeat(1_000_000)),
  JSON.stringify(`min(${Array(VERY_MANY).fill("1ms")})`),
  JSON.stringify(Array.from({ length: VERY_MANY }, (_, index) => index.toString(36))),
  `{${Array.from({ length: VERY_MANY / 2 }, (_, index) => `"${index.toString(36)}":1`)}}`,
  "[".repeat(VERY_MANY) + "]".repeat(VERY_MANY),
];
