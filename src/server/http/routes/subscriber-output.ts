/**
 * The events that wait for one subscriber over HTTP. They count as an unread response (`BackPressure`), so that all
 * subscribers together have a limit. A long message counts toward only one of those that wait for it.
 */

import type { ServerResponse } from "node:http";
import type { BackPressure, BufferedOutput } from "../../edge/back-pressure.js";
import { JoinedWrites } from "../../edge/joined-writes.js";
import type { MessageHolder, SharedMessage } from "../../edge/shared-message.js";

/** About the heap that a shared message takes for each subscriber that waits for it. A shorter message is copied. */
export const SHARING_BYTES = 1024;

export class SubscriberOutput implements BufferedOutput {
  private readonly writes: JoinedWrites;
  /** The bytes of the unsent messages that count toward other subscribers. */
  private borrowedBytes = 0;
  /** The function that gives up each unsent long message. */
  private readonly releases = new Set<() => void>();

  constructor(
    private readonly response: ServerResponse,
    private readonly backPressure: Pick<BackPressure, "add">,
  ) {
    this.writes = new JoinedWrites(response);
    response.on("drain", () => response.writableEnded || this.writes.flush());
    response.once("close", () => {
      for (const release of this.releases) release();
    });
  }

  get req(): BufferedOutput["req"] {
    return this.response.req;
  }

  get unreadBytes(): number {
    return this.response.writableLength + this.writes.heldBytes;
  }

  /** The memory that counts toward this subscriber. */
  get writableLength(): number {
    return Math.max(0, this.unreadBytes - this.borrowedBytes) + SHARING_BYTES * this.releases.size;
  }

  /** Writes a binary string. */
  write(text: string): void {
    this.writes.write(text);
    this.backPressure.add(this);
  }

  end(): void {
    this.writes.flush();
    this.response.end();
  }

  writeShared(shared: SharedMessage): void {
    const { length } = shared.bytes;
    const holder: MessageHolder = {
      inherit: () => {
        this.borrowedBytes -= length;
        this.backPressure.add(this);
      },
    };
    const release = () => {
      if (this.releases.delete(release) && !shared.release(holder)) this.borrowedBytes -= length;
    };
    this.releases.add(release);
    if (!shared.hold(holder)) this.borrowedBytes += length;
    this.writes.write(shared.bytes, release);
    this.backPressure.add(this);
  }
}
