/** The options of `npm run bench -- networks`. */

/** The word of `--builds` for the working tree. */
export const THIS = "this";

/** For `parseArgs`. */
export const NETWORKS_FLAGS = { builds: { type: "string" } } as const;

export const NETWORKS_HELP = `networks also takes:
  --rows A,B    only these conditions; an unknown name lists them
  --builds A,B  commits, or ${THIS} for the working tree; each is judged against all that follow it (${THIS} and the last release)`;
