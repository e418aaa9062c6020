/**
 * Joins the short writes to a client that is behind. A socket keeps each write by itself, in several objects on the heap,
 * so the small messages for a subscriber that does not read would take many times the bytes by which they are limited.
 */

interface Output {
  readonly writableNeedDrain: boolean;
  readonly writableCorked: number;
  write(data: string | Buffer, encoding: BufferEncoding, onSent?: () => void): unknown;
}

const JOINED_BYTES = 8192;

/** The owner calls `flush` when the output has drained, and before it ends the output. Texts are binary strings. */
export class JoinedWrites {
  /** The bytes that the output has not got yet. */
  heldBytes = 0;
  private held: Buffer | undefined;

  constructor(private readonly output: Output) {}

  /** Whether the client has yet to take what earlier passes of the event loop have written. */
  get isBehind(): boolean {
    return this.output.writableNeedDrain && this.output.writableCorked === 0;
  }

  write(data: string | Buffer, onSent?: () => void): void {
    const mayHold = typeof data === "string" && onSent === undefined && data.length <= JOINED_BYTES && this.isBehind;
    if (!mayHold || this.heldBytes + data.length > JOINED_BYTES) this.flush();
    if (!mayHold) return void this.output.write(data, "latin1", onSent);
    this.held ??= Buffer.allocUnsafeSlow(JOINED_BYTES);
    this.heldBytes += this.held.write(data, this.heldBytes, "latin1");
  }

  flush(): void {
    const { held, heldBytes } = this;
    if (held === undefined) return;
    this.held = undefined;
    this.heldBytes = 0;
    // A part of the buffer would keep all of it.
    this.output.write(
      2 * heldBytes < JOINED_BYTES ? held.toString("latin1", 0, heldBytes) : held.subarray(0, heldBytes),
      "latin1",
    );
  }
}
