/**
 * The options and results of `deleteAll`. Like the types of options.ts, they use no library's types.
 */

import type { CallOptions } from "./options.js";

/** Options of `deleteAll`. `timeoutMs` is for each of its requests. */
export interface DeleteAllOptions extends CallOptions {
  /** Delete the keys that begin with this, such as `acme/`. It must not be empty. */
  readonly prefix: string;
  /** Called after each page of keys. If it returns a promise, the call waits for it. */
  readonly onProgress?: ((progress: DeleteAllProgress) => unknown) | undefined;
}

/** The result of `deleteAll`. */
export interface DeletedKeys {
  /** How many keys were deleted. A row counts as one key, however many cells it had. */
  readonly deleted: number;
}

/** How far `deleteAll` has come. */
export interface DeleteAllProgress extends DeletedKeys {
  /** The share of the bucket that has been searched, from 0 to 1. */
  readonly share: number;
}
