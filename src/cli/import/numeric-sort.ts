/**
 * Numbers as the sort keys of an import. Sort keys are compared as bytes, so 10 comes before 9. The import says when
 * that happens, and `--pad-sort` prevents it. Padding is never the default: a padded key names another cell, so an
 * import that is repeated would store each cell twice.
 */
import { maxOf } from "../../util/long-lists.js";
import { usage } from "../exit.js";
import { shown } from "../output/terminal.js";
import type { ImportRecord } from "./records.js";

type Records = AsyncIterable<ImportRecord>;

export const PAD_DIGITS_MAX = 64;

interface SortNumber {
  readonly text: string;
  readonly value: number;
  readonly isNegative: boolean;
  /** The digits before the decimal mark, without leading zeros. */
  readonly whole: string;
  /** The decimal mark and the digits behind it, or nothing. */
  readonly fraction: string;
}

/** Reads plain digits only. With a thousands mark or an exponent, zeros in front would not give the order. */
function numberIn(text: string, decimal = "."): SortNumber | undefined {
  const [, sign, digits, fraction = ""] = /^(-?)(\d+)([.,]\d+)?$/.exec(text) ?? [];
  if (digits === undefined || (fraction !== "" && fraction[0] !== decimal)) return undefined;
  const whole = digits.replace(/^0+(?=\d)/, "");
  return { text, value: Number(text.replace(",", ".")), isNegative: sign === "-", whole, fraction };
}

export type Padding =
  | { readonly kind: "padded"; readonly sort: string }
  | { readonly kind: "too-wide"; readonly digits: number }
  | { readonly kind: "negative" | "no-number" };

export function paddingOf(text: string, digits: number, decimal?: string): Padding {
  const number = numberIn(text, decimal);
  if (number === undefined) return { kind: "no-number" };
  if (number.isNegative) return { kind: "negative" };
  if (number.whole.length > digits) return { kind: "too-wide", digits: number.whole.length };
  return { kind: "padded", sort: number.whole.padStart(digits, "0") + number.fraction };
}

const NEGATIVE_REMEDY = "add a constant to the numbers in the file, so that none is negative";

function troubleOf(padding: Exclude<Padding, { kind: "padded" }>, sort: string): string {
  const subject = `--pad-sort: the sort key ${shown(sort)}`;
  if (padding.kind === "too-wide") return `${subject} needs --pad-sort ${padding.digits} or more`;
  if (padding.kind === "negative")
    return `${subject} is negative, and zeros cannot put it in order; ${NEGATIVE_REMEDY}`;
  return `${subject} is not a number in plain digits, such as 12 or 12.5`;
}

function sortOf(record: ImportRecord): string | undefined {
  return "write" in record ? record.write.sort : undefined;
}

/** Pads the sort keys. A record whose sort key would be out of order all the same is rejected. */
export async function* padded(records: Records, digits: number, decimal?: string): AsyncGenerator<ImportRecord> {
  for await (const record of records) {
    const sort = sortOf(record);
    if (sort === undefined || !("write" in record)) {
      yield record;
      continue;
    }
    const padding = paddingOf(sort, digits, decimal);
    if (padding.kind === "padded") yield { ...record, write: { ...record.write, sort: padding.sort } };
    else yield { place: record.place, raw: record.raw, trouble: troubleOf(padding, sort) };
  }
}

/**
 * Throws if a number is wider than the padding. Its record could not be added later, because a wider padding changes
 * all sort keys.
 */
export async function refuseTooWide(records: Records, digits: number, decimal?: string): Promise<void> {
  let widest = { digits, sort: "" };
  for await (const record of records) {
    const sort = sortOf(record) ?? "";
    const padding = paddingOf(sort, widest.digits, decimal);
    if (padding.kind === "too-wide") widest = { digits: padding.digits, sort };
  }
  if (widest.digits === digits) return;
  throw usage(`${troubleOf({ kind: "too-wide", digits: widest.digits }, widest.sort)}; nothing is stored`);
}

/** Watches the sort keys of an import that does not pad them. */
export class SortOrder {
  /**
   * The first and the last number, in the order of bytes, for each sign and each count of written digits. If any two
   * numbers of the file are out of order, two of these are.
   */
  private readonly ends = new Map<number, { first: SortNumber; last: SortNumber }>();
  private numbers = 0;
  private others = 0;

  constructor(private readonly decimal?: string) {}

  async *watching(records: Records): AsyncGenerator<ImportRecord> {
    for await (const record of records) {
      const sort = sortOf(record);
      if (sort !== undefined) this.see(sort);
      yield record;
    }
  }

  see(sort: string): void {
    const number = numberIn(sort, this.decimal);
    if (number === undefined) {
      this.others++;
      return;
    }
    this.numbers++;
    const group = (sort.length - number.fraction.length) * (number.isNegative ? -1 : 1);
    const ends = this.ends.get(group);
    if (ends === undefined) this.ends.set(group, { first: number, last: number });
    else if (sort < ends.first.text) ends.first = number;
    else if (sort > ends.last.text) ends.last = number;
  }

  notices(): string[] {
    // Among hashes or codes, a few consist of digits by chance.
    if (this.numbers <= this.others) return [];
    const numbers = [...this.ends.values()].flatMap(({ first, last }) => [first, last]);
    numbers.sort((a, b) => Number(a.text > b.text) - Number(a.text < b.text));
    const at = numbers.findLastIndex(({ value }, index) => value > (numbers[index + 1]?.value ?? value));
    if (at === -1) return [];

    const digits = maxOf(numbers.map(({ whole }) => whole.length));
    const padding = `import with --pad-sort ${digits}, or more if larger numbers will follow`;
    const remedy = numbers.some(({ isNegative }) => isNegative) ? `${NEGATIVE_REMEDY}, and ${padding}` : padding;
    return [
      `warning: sort keys are compared as texts, so ${numbers[at]?.text} comes before ${numbers[at + 1]?.text}. ` +
        `For the order of numbers, ${remedy}. Delete the imported cells first, or each is there twice`,
    ];
  }
}
