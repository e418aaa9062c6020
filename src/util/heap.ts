/**
 * A binary heap: the smallest key comes first, in O(log n). Items with equal keys come in the order in which they were
 * added.
 *
 * Keys are in arrays of their own, so that comparisons do not touch the items.
 * Invariant: no entry comes before its parent, which is at (index - 1) >> 1.
 */
import { assert } from "./assert.js";

const CAPACITY_AT_FIRST = 64;

export class Heap<Item> {
  private readonly items: Item[] = [];
  private keys = new Float64Array(CAPACITY_AT_FIRST);
  /** For each item, how many items were added before it. This orders items with equal keys. */
  private sequences = new Float64Array(CAPACITY_AT_FIRST);
  private nextSequence = 0;

  get size(): number {
    return this.items.length;
  }

  /** The first item, without removing it. */
  peek(): Item | undefined {
    return this.items[0];
  }

  push(item: Item, key: number): void {
    assert(!Number.isNaN(key), "a key of a heap is a number");
    const { items } = this;
    let index = items.length;
    if (index === this.keys.length) this.grow();
    const { keys } = this;
    items.push(item);
    while (index > 0) {
      const above = (index - 1) >> 1;
      // A new item comes after those with an equal key.
      if ((keys[above] as number) <= key) break;
      this.move(above, index);
      index = above;
    }
    this.place(index, item, key, this.nextSequence++);
  }

  /** Removes the first item and returns it. */
  pop(): Item | undefined {
    const { items } = this;
    const first = items[0];
    const last = items.pop();
    const { length } = items;
    if (last === undefined || length === 0) return first;
    this.sink(last, this.keys[length] as number, this.sequences[length] as number);
    return first;
  }

  /** Places an item from the root downwards: the smaller child rises until the item fits. */
  private sink(item: Item, key: number, sequence: number): void {
    const { keys, sequences } = this;
    const { length } = this.items;
    let index = 0;
    for (let child = 1; child < length; child = 2 * index + 1) {
      if (child + 1 < length && this.isBefore(child + 1, keys[child] as number, sequences[child] as number)) child++;
      if (!this.isBefore(child, key, sequence)) break;
      this.move(child, index);
      index = child;
    }
    this.place(index, item, key, sequence);
  }

  private isBefore(index: number, key: number, sequence: number): boolean {
    const other = this.keys[index] as number;
    return other < key || (other === key && (this.sequences[index] as number) < sequence);
  }

  private move(from: number, to: number): void {
    this.place(to, this.items[from] as Item, this.keys[from] as number, this.sequences[from] as number);
  }

  private place(index: number, item: Item, key: number, sequence: number): void {
    this.items[index] = item;
    this.keys[index] = key;
    this.sequences[index] = sequence;
  }

  private grow(): void {
    const keys = this.keys;
    const sequences = this.sequences;
    this.keys = new Float64Array(2 * keys.length);
    this.sequences = new Float64Array(2 * sequences.length);
    this.keys.set(keys);
    this.sequences.set(sequences);
  }
}
