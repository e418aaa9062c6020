/** The keys and values of the bench `size`. */
import { randomBytes } from "node:crypto";

/** So large that neighbouring rows hardly ever have a part in common, which compression would find. */
const POOL = randomBytes(12 * 2 ** 20).toString("base64");

export function keyOf(index: number): string {
  return `user${index}`;
}

export function anyValue(bytes: number): string {
  const start = Math.floor(Math.random() * (POOL.length - bytes));
  return POOL.slice(start, start + bytes);
}
