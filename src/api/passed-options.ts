/**
 * The options that the client and the CLI pass on to a node unchanged, as query parameters of the same names.
 *
 * The client's checks and queries, the CLI's flags and the parameters that a node accepts follow from this table. The
 * compiler asks for the rest: a parser in parameters.ts, and a field in the client's public types. An option that the
 * client converts or acts on, such as `ttl` or `stamp`, has code of its own there instead.
 *
 * The client's package contains this file, so it imports nothing.
 */

interface PassedOption {
  /** What the CLI's help calls the value, as in `--fence <token>`. */
  readonly placeholder: string;
  readonly help: string;
}

const merge = {
  placeholder: "when",
  help: "never: print siblings as they are, even if the bucket has a merge function",
};
const fence = { placeholder: "token", help: "only if the key has seen no higher fencing token, in such a bucket" };

/** The options of each operation on one key. */
export const PASSED_OPTIONS = {
  read: { merge },
  put: { fence },
  delete: { fence },
} satisfies Record<string, Record<string, PassedOption>>;

/** The names of the options of one operation, with their exact type. */
export function passedNames<Name extends string>(options: Record<Name, PassedOption>): readonly Name[] {
  return Object.keys(options) as Name[];
}
