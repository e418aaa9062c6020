/**
 * Temporal's types, as far as the client needs to name them. A program compiles without Temporal's declarations, too.
 */

/** A `Temporal.Duration` without months and years. A day counts as 24 hours. */
export type Duration = { readonly [Symbol.toStringTag]: "Temporal.Duration" };

/** A `Temporal.Instant`. */
export type Instant = { readonly [Symbol.toStringTag]: "Temporal.Instant" };

/** A `Temporal.ZonedDateTime`. */
export type ZonedDateTime = { readonly [Symbol.toStringTag]: "Temporal.ZonedDateTime" };
