/**
 * Reads the times that people and other programs give to the nodes and the CLI. The client does not use this file,
 * because it also runs where `Temporal` is missing.
 */

const DAY = /(?:\d{4}|[+-]\d{6})-\d\d-\d\d/.source;
/** `Temporal` would take the second 60 for 59, and refuses more than nine digits of a fraction. */
const CLOCK = /(\d\d:\d\d(?::[0-5]\d(?:\.\d{1,9})?)?)(?:(?<=\.\d{9})\d+)?/.source;
const ZONE = /Z|UTC|GMT|[+-]\d\d(?::?\d\d)?/.source;
const TIME = new RegExp(`^(${DAY})(?:[T ]${CLOCK} ?(${ZONE}))?$`);
/** The time in the name of a backup, which has no colons. */
const BACKUP_TIME = /T(\d\d)-(\d\d)-(\d\d(?:\.\d+)?)Z$/;

/**
 * The milliseconds since 1970 of a time with its zone, such as `2030-01-01T12:00Z` or `2030-01-01 13:00:00 +01`. With
 * `takesDay`, a date alone means its beginning in UTC. The result is undefined if the text is ambiguous, as a time
 * without a zone is, or names no time, as 30 February does.
 */
export function parseTimeMs(text: string, { takesDay = true } = {}): number | undefined {
  const [, day, clock, zone = "Z"] = TIME.exec(text.toUpperCase().replace(BACKUP_TIME, "T$1:$2:$3Z")) ?? [];
  if (day === undefined || (clock === undefined && !takesDay)) return undefined;
  try {
    return Temporal.Instant.from(`${day}T${clock ?? "00:00"}${/^[A-Z]/.test(zone) ? "Z" : zone}`).epochMilliseconds;
  } catch {
    return undefined;
  }
}
