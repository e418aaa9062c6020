/**
 * Estimates the memory of plain data, by the sizes that V8 gives its objects on 64-bit machines.
 */

const WORD_BYTES = 8;
const HEADER_BYTES = 3 * WORD_BYTES;
/** An array that has grown by `push` has room for 17 elements at first, and then for half as many again as it has. */
const SPARE_ELEMENTS = 16;

/** The bytes of a tree of objects, arrays, strings and numbers. A part that is shared counts each time. */
export function memorySizeOf(value: unknown): number {
  if (typeof value === "string") return HEADER_BYTES + value.length;
  if (typeof value === "number" || typeof value === "bigint") return 2 * WORD_BYTES;
  if (typeof value !== "object" || value === null) return 0;
  if (ArrayBuffer.isView(value)) return 4 * HEADER_BYTES + value.byteLength;

  let bytes = HEADER_BYTES + (Array.isArray(value) ? WORD_BYTES * SPARE_ELEMENTS : 0);
  for (const part of Object.values(value)) bytes += WORD_BYTES + memorySizeOf(part);
  return bytes;
}
