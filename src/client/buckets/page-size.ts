/**
 * The loops over all pages take `pageSize` as a clearer name for `limit`, which is easily mistaken for a total.
 */
import type { Paged } from "../types/options.js";

/**
 * Renames `pageSize` to `limit`. Beside a `limit`, or in an instance of a class, whose getters a copy would lose, it
 * stays, and is then reported as any option that does nothing.
 */
export function withPageSize<Options extends { readonly limit?: number | undefined }>(
  options: Options & Paged,
): Options {
  const isPlain = options?.constructor?.name === "Object";
  if (!isPlain || !("pageSize" in options) || options.limit !== undefined) return options;
  const { pageSize, ...others } = options;
  return { ...others, limit: pageSize } as Options;
}
