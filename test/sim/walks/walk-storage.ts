/**
 * The port Storage for walks (agreement-walk.ts). It has no clock: the walk decides when each commit ends.
 */
import type { Storage, StorageError, StoreEntry, Write } from "../../../src/core/ports.js";
import { bytesToMapKey, compareBytes } from "../../../src/util/bytes.js";

/** A store whose commits become durable when the walk says so. */
export class WalkStorage implements Storage {
  private entries = new Map<string, StoreEntry>();
  private pending: { readonly batch: readonly Write[]; readonly onDone: (error?: StorageError) => void }[] = [];

  get isBusy(): boolean {
    return this.pending.length > 0;
  }

  latest(key: Uint8Array): Uint8Array | undefined {
    for (let index = this.pending.length - 1; index >= 0; index--) {
      const write = this.pending[index]?.batch.findLast((each) => compareBytes(each.key, key) === 0);
      if (write !== undefined) return write.value;
    }
    return this.durable(key);
  }

  durable(key: Uint8Array): Uint8Array | undefined {
    return this.entries.get(bytesToMapKey(key))?.value;
  }

  scan(from: Uint8Array, to: Uint8Array, rowsMax: number): StoreEntry[] {
    const inside = ({ key }: StoreEntry) => compareBytes(from, key) <= 0 && compareBytes(key, to) < 0;
    return [...this.entries.values()]
      .filter(inside)
      .sort((a, b) => compareBytes(a.key, b.key))
      .slice(0, rowsMax);
  }

  commit(batch: readonly Write[], onDone: (error?: StorageError) => void): void {
    this.pending.push({ batch, onDone });
  }

  /** Makes the first `count` commits durable. */
  flush(count: number): void {
    const done = this.pending.splice(0, count);
    for (const { key, value } of done.flatMap(({ batch }) => batch)) {
      if (value === undefined) this.entries.delete(bytesToMapKey(key));
      else this.entries.set(bytesToMapKey(key), { key, value });
    }
    for (const { onDone } of done) onDone();
  }

  /** The process dies: what was not durable is lost. */
  crash(): void {
    this.pending = [];
  }

  claimRoom(): boolean {
    return true;
  }

  release(): void {}
  rebuild(): void {}

  identity(): string {
    return "files";
  }
}
