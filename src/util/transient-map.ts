/**
 * A map whose entries come and go quickly, such as the requests under way.
 *
 * V8 builds the table of a `Map` again from time to time, and the old table then points to the new one. Once the garbage
 * collector has moved one such table to the old generation, it keeps the next one alive, and that the one after it, each
 * with the entries that it had: nearly all entries are then copied, twice each, and stay until the next full collection.
 * That took a fifth of a busy node's reads at QUORUM. So this class moves its entries to a new `Map` before long.
 */
export class TransientMap<Key, Value> {
  private entries = new Map<Key, Value>();
  private addedLeft = ADDED_MIN;
  /** The keys from the oldest on. A new iterator would have to step over the places of all that were deleted before. */
  private fromOldest: Iterator<Key> | undefined;

  get size(): number {
    return this.entries.size;
  }

  get(key: Key): Value | undefined {
    return this.entries.get(key);
  }

  has(key: Key): boolean {
    return this.entries.has(key);
  }

  set(key: Key, value: Value): void {
    if (this.addedLeft-- === 0) this.renew();
    this.entries.set(key, value);
  }

  delete(key: Key): boolean {
    return this.entries.delete(key);
  }

  /** Deletes the entry whose key was added first, in constant time. */
  deleteOldest(): void {
    if (this.entries.size === 0) return;
    this.fromOldest ??= this.entries.keys();
    this.entries.delete(this.fromOldest.next().value);
  }

  /** The keys, in the order in which they were added. Do not add any while iterating. */
  keys(): IterableIterator<Key> {
    return this.entries.keys();
  }

  /** The values, in the order in which their keys were added. Do not add any while iterating. */
  values(): IterableIterator<Value> {
    return this.entries.values();
  }

  clear(): void {
    this.entries = new Map();
    this.fromOldest = undefined;
    this.addedLeft = ADDED_MIN;
  }

  private renew(): void {
    this.entries = new Map(this.entries);
    this.fromOldest = undefined;
    this.addedLeft = Math.max(ADDED_MIN, COPY_FACTOR * this.entries.size);
  }
}

/**
 * The least number of additions after which the entries move to a new `Map`: before the table has survived two
 * collections and is moved itself. Large maps wait longer, so that copying costs little for each addition.
 */
const ADDED_MIN = 64;
const COPY_FACTOR = 2;

/** A set whose members come and go quickly. `TransientMap` explains why a plain `Set` is slow for that. */
export class TransientSet<Value> {
  private readonly entries = new TransientMap<Value, true>();

  get size(): number {
    return this.entries.size;
  }

  has(value: Value): boolean {
    return this.entries.has(value);
  }

  add(value: Value): void {
    this.entries.set(value, true);
  }

  delete(value: Value): boolean {
    return this.entries.delete(value);
  }

  [Symbol.iterator](): IterableIterator<Value> {
    return this.entries.keys();
  }
}
