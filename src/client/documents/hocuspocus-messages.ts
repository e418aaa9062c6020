/**
 * Reads the messages of Hocuspocus' protocol. Each has the document's name, its kind, and then its content.
 */

/** The kinds of messages that are a sync, or the reply to one. */
const SYNC_MESSAGES = [0, 4];
/** The kind that tells a client whether the server has taken its update. */
const SYNC_STATUS = 8;

class Message {
  readonly kind: number;
  private at = 0;

  constructor(private readonly all: Uint8Array) {
    this.bytes();
    this.kind = this.number();
  }

  /** Each byte has seven bits of a number, the lowest first. */
  number(): number {
    let value = 0;
    for (let factor = 1, byte = 0x80; byte >= 0x80; factor *= 0x80) {
      byte = this.all[this.at++] ?? 0;
      value += (byte & 0x7f) * factor;
    }
    return value;
  }

  bytes(): Uint8Array {
    const length = this.number();
    this.at += length;
    return this.all.subarray(this.at - length, this.at);
  }
}

/** The step and the content of a message, if it belongs to a sync. */
export function syncOf(bytes: Uint8Array): { readonly type: number; readonly payload: Uint8Array } | undefined {
  const message = new Message(bytes);
  return SYNC_MESSAGES.includes(message.kind) ? { type: message.number(), payload: message.bytes() } : undefined;
}

export function isSyncStatus(bytes: Uint8Array): boolean {
  return new Message(bytes).kind === SYNC_STATUS;
}
