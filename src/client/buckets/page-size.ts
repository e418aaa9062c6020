/**
 * The loops over all pages take `pageSize` as a clearer name for `limit`, which is easily mistaken for a total.
 */
import { snapshotOfOptions } from "../checks/option-checks.js";
import type { Paged } from "../types/options.js";

/** Renames `pageSize` to `limit`. Beside a `limit` it stays, and is then refused. */
export function withPageSize<Options extends { readonly limit?: number | undefined }>(
  call: "keys" | "entries" | "range" | "find",
  options: Options & Paged,
): Options {
  const limit = options?.pageSize;
  if (limit === undefined || options.limit !== undefined) return options;
  const { pageSize: _, ...others } = snapshotOfOptions(call, options);
  return { ...others, limit } as Options;
}
