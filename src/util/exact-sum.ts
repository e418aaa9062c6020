/**
 * Sums of numbers.
 */

export function sumOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0);
}

/** A sum of increments that is never rounded, in whatever order they are added up. */
export class ExactSum {
  total = 0;
  /** The sum of the amounts without their signs. While this is a safe integer, every partial sum is exact. */
  private size = 0;

  /** Whether the sum stays exact with this amount. If not, the amount begins a new sum. */
  fits(by: number): boolean {
    return Number.isSafeInteger(this.size + Math.abs(by));
  }

  add(by: number): void {
    this.total += by;
    this.size += Math.abs(by);
  }
}
