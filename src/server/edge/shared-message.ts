/**
 * A long published message. It is encoded once for each protocol, and its memory counts once, however many subscribers
 * wait for it.
 */

/** The unread output of a subscriber. */
export interface MessageHolder {
  /** Called when a message that counted toward another holder counts toward this one from now on. */
  inherit(bytes: number): void;
}

export class SharedMessage {
  /** Those that have not sent all of the message yet. It counts toward the first of them. */
  private readonly holders = new Set<MessageHolder>();
  private payer: MessageHolder | undefined;

  constructor(readonly bytes: Buffer) {}

  /** Returns whether the message counts toward this holder. `release` must follow. */
  hold(holder: MessageHolder): boolean {
    this.holders.add(holder);
    this.payer ??= holder;
    return this.payer === holder;
  }

  /** Returns whether the message has counted toward this holder. */
  release(holder: MessageHolder): boolean {
    this.holders.delete(holder);
    if (this.payer !== holder) return false;
    [this.payer] = this.holders;
    this.payer?.inherit(this.bytes.length);
    return true;
  }
}
