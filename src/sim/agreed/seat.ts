/**
 * The checks of an agreed key whose values expire. Nobody deletes it, and a renewal never shortens its time.
 *
 * - A value that was seen expired stays so, whatever the clocks do.
 * - A value is gone no sooner than the fastest clock allows, and no later than the slowest one does. Its expiry "can be
 *   early or late by as much as the nodes' clocks differ" (docs/agreement.md).
 */
import type { ClientHost } from "../client-host.js";

export const SEAT_PROBES = {
  held: "an agreed value was read before its expiry",
  expired: "an agreed value expired",
  stayedGone: "an expired agreed value was asked for again",
} as const;

export interface Reservation {
  readonly versionUs: number;
  readonly expiresAtMs: number;
}

interface SeatHost extends Pick<ClientHost, "violations" | "checks" | "noted" | "clocksOffMs"> {
  /** The true time. */
  nowMs(): number;
}

export class Seat {
  /** The latest value that a response has shown. */
  private latest: Reservation | undefined;
  /** The version of the latest value that is known to be gone. */
  private goneUs = 0;

  constructor(private readonly host: SeatHost) {}

  /** Begins a request. The result checks what a read has found, or what a write's condition has proved to be there. */
  begin(name: string): (found: Reservation | undefined) => void {
    const { host, latest, goneUs } = this;
    const beganMs = host.nowMs();
    const fail = (wrong: string) => host.violations.push(`${name}: ${wrong}`);
    return (found) => {
      if (latest?.versionUs === goneUs) {
        host.noted.add(SEAT_PROBES.stayedGone);
        host.checks.count("agreedStaysExpired");
      }
      if (found !== undefined) {
        host.noted.add(SEAT_PROBES.held);
        host.checks.count("agreedExpiry", found.expiresAtMs < beganMs);
        if (found.versionUs <= goneUs) fail("an expired agreed value came back");
        else if (found.versionUs < (latest?.versionUs ?? 0)) fail("an agreed change was lost");
        else if (found.expiresAtMs < beganMs - host.clocksOffMs(beganMs)) fail("an agreed value outlived its time");
        this.onMade(found);
      } else if (latest !== undefined) {
        host.noted.add(SEAT_PROBES.expired);
        host.checks.count("agreedExpiry", latest.expiresAtMs > host.nowMs());
        // Agreed values "expire early and for good" (docs/guarantees.md), so a clock that was ahead long ago counts.
        if (latest.expiresAtMs > host.nowMs() + host.clocksOffMs(0)) fail("an agreed value was gone before its time");
        this.goneUs = Math.max(this.goneUs, latest.versionUs);
      }
    };
  }

  onMade(reservation: Reservation): void {
    if (reservation.versionUs > (this.latest?.versionUs ?? 0)) this.latest = reservation;
  }
}
