/**
 * When values expire, and the words for it. All times are by the clock of the cluster.
 */
import { duration } from "../../util/words.js";
import { html, type VNode } from "../lib/preact.js";

export interface Expiring {
  readonly expiresAt?: string | undefined;
}

export function hasExpired({ expiresAt }: Expiring, nowMs: number): boolean {
  return expiresAt !== undefined && Date.parse(expiresAt) <= nowMs;
}

/** A value that joins siblings lasts as long as the one that would have lasted longest. */
export function lastExpiry(values: readonly Expiring[]): string | undefined {
  // Sorting puts undefined last.
  return values
    .map(({ expiresAt }) => expiresAt)
    .sort()
    .at(-1);
}

export function exactTime(time: string): VNode {
  return html`<time class="one-line" datetime=${time}>${time}</time>`;
}

/** "expires in 3 min, at 2027-01-10T10:00:07.312Z". */
export function expiryWords(expiresAt: string, nowMs: number): VNode {
  if (hasExpired({ expiresAt }, nowMs)) return html`expired at ${exactTime(expiresAt)}`;
  return html`expires in ${duration(Math.ceil((Date.parse(expiresAt) - nowMs) / 1000))}, at ${exactTime(expiresAt)}`;
}
