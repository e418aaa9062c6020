/** The options of `npm run bench -- size`. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { DEFAULT_LIMITS } from "../../src/core/config/limits.js";

export interface SizeOptions {
  readonly from?: number | undefined;
  readonly keys?: number | undefined;
  readonly bytes?: number | undefined;
  readonly nodes?: number | undefined;
  readonly beside?: string | undefined;
  readonly synced?: boolean | undefined;
  readonly alone?: boolean | undefined;
}

/** For `parseArgs`. */
export const SIZE_FLAGS = {
  from: { type: "string" },
  keys: { type: "string" },
  bytes: { type: "string" },
  nodes: { type: "string" },
  beside: { type: "string" },
  synced: { type: "boolean" },
  alone: { type: "boolean" },
} as const;

export const SIZE_HELP = `size also takes:
  --from N      the keys of the first step; each further one has ten times as many (10000)
  --keys N      the last step (1000000)
  --bytes N     of a value (1000)
  --nodes N     1 to 3, and each holds every key (3)
  --beside DIR  a built checkout of another commit takes turns with this one
  --synced      durability: group, in place of os
  --alone       without Cassandra, as with --synced or fewer nodes`;

/** The module `murmurdb/testing` within a built checkout. */
export const TESTING_FILE = join("dist", "src", "testing", "start-cluster.js");

type Given = Pick<SizeOptions, "beside" | "synced" | "alone"> & {
  [Name in "from" | "keys" | "bytes" | "nodes"]?: string;
};

/** Throws a TypeError, as `parseArgs` does. */
export function sizeOptionsOf({ from, keys, bytes, nodes, beside, synced, alone }: Given): SizeOptions {
  // npm runs a script in the folder of its package, and tells where it was called.
  const checkout = beside === undefined ? undefined : resolve(process.env.INIT_CWD ?? "", beside);
  if (checkout !== undefined && !existsSync(join(checkout, TESTING_FILE))) {
    throw new TypeError(
      `--beside: ${checkout} is no built checkout of MurmurDB: run \`npm ci && npm run build\` there`,
    );
  }
  return {
    from: wholeNumber("from", from, 100, 1e9),
    keys: wholeNumber("keys", keys, 100, 1e9),
    bytes: wholeNumber("bytes", bytes, 1, DEFAULT_LIMITS.valueBytesMax),
    nodes: wholeNumber("nodes", nodes, 1, 3),
    beside: checkout,
    synced,
    alone,
  };
}

export function wholeNumber(name: string, text: string | undefined, least: number, most: number): number | undefined {
  if (text === undefined) return undefined;
  const number = Number(text);
  if (Number.isInteger(number) && number >= least && number <= most) return number;
  throw new TypeError(`--${name}: expected a whole number from ${least} to ${most}, found ${JSON.stringify(text)}`);
}
