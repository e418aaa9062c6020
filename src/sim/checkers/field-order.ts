/**
 * Which of two values of a map's plain field is the later one, as far as clients can know.
 *
 * A value that is set after another one was acknowledged is later. docs/guarantees.md has the exception for levels below a
 * majority: "without a context or an idempotency key, within less time than their clocks differ, the first value may be
 * shown". Among other values, the first read that meets both decides, because reads are monotonic.
 */

import type { AddedValue, ModelWorld } from "./model.js";

interface Rank {
  /** The true time of the first try. */
  readonly sentMs: number;
  /** The highest time that the value's stamp may have; infinite until the value is acknowledged. */
  latestStampMs: number;
  /** The values that are earlier whatever the clocks say. */
  readonly earlier: Set<AddedValue>;
}

export class FieldOrder {
  private readonly ranks = new Map<AddedValue, Rank>();

  constructor(private readonly world: ModelWorld) {}

  /** Called for each try. The change knows of the values `known`, by its context or by its level. */
  onSent(adding: AddedValue, known: readonly AddedValue[]): void {
    const sentMs = this.ranks.get(adding)?.sentMs ?? this.world.nowMs();
    this.ranks.set(adding, { sentMs, latestStampMs: Number.POSITIVE_INFINITY, earlier: new Set(known) });
  }

  onAcknowledged(adding: AddedValue): void {
    this.rankOf(adding).latestStampMs = this.world.latestStampMs(this.world.nowMs());
  }

  /** A read had to meet the `rivals`, and has shown this value instead. */
  onShown(shown: AddedValue, rivals: readonly AddedValue[]): void {
    // A value with an id may have two stamps, and then "falls back to the time of its first attempt" (docs/guarantees.md).
    if (shown.isNamed) return;
    for (const rival of rivals) this.rankOf(shown).earlier.add(rival);
  }

  isLater(value: AddedValue, than: AddedValue): boolean {
    const { sentMs, earlier } = this.rankOf(value);
    if (earlier.has(than)) return true;
    const { latestStampMs } = this.rankOf(than);
    return latestStampMs < sentMs && latestStampMs < sentMs - this.world.clocksOffMs(sentMs);
  }

  private rankOf(adding: AddedValue): Rank {
    return this.ranks.get(adding) as Rank;
  }
}
