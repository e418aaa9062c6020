/**
 * A request that waits for a connection with frames, and is sent later in a frame or over HTTP.
 */

import type { Download, HttpOutcome, Sent } from "./messages.js";

export class HeldRequest implements Sent {
  private sent: Sent | undefined;
  private isAwaited = true;
  private isDestroyed = false;

  constructor(
    private readonly send: () => Sent,
    private readonly done: (outcome: HttpOutcome) => void,
  ) {}

  get wasSent(): boolean {
    return this.sent?.wasSent ?? false;
  }

  get download(): Download | undefined {
    return this.sent?.download;
  }

  release(): void {
    if (this.isDestroyed) return;
    try {
      this.sent = this.send();
      if (!this.isAwaited) this.sent.unref();
    } catch (error) {
      // The application's function for the token may throw, and no caller is on the stack here.
      this.done({ kind: "broken", wasSent: false, reason: String(error) });
    }
  }

  destroy(): boolean {
    this.isDestroyed = true;
    return this.sent?.destroy() ?? false;
  }

  unref(): void {
    this.isAwaited = false;
    this.sent?.unref();
  }
}
