/**
 * Glob patterns as Redis has them: `*`, `?`, `[abc]`, `[^a-c]`, and `\` before a character that means itself.
 *
 * A text is read once, without going back (shift-and: Baeza-Yates and Gonnet 1992). Bit `n` of the state says that the
 * first `n` parts of the pattern match what was read, so a character costs one step for every 32 parts.
 */

/** A part that matches one character. */
interface Part {
  /** The lowest and the highest character of each range, in turns. */
  readonly ranges: readonly number[];
  readonly isNegated: boolean;
}

const ANY: Part = { ranges: [], isNegated: true };
/** The masks of so many characters are kept. All others share one more row. */
const KEPT_CODES = 256;

export class Glob {
  /** The work of all matches so far, for callers that must pause between long ones. */
  steps = 0;
  private readonly parts: Part[] = [];
  private readonly state: Int32Array;
  /** The bits that a star follows. They stay set, whatever is read. */
  private readonly stars: Int32Array;
  /** A row for each character, with the bits of the parts that match it. Bit 0 says that the row is filled. */
  private readonly masks: Int32Array;

  constructor(private readonly pattern: string) {
    const starred: number[] = [];
    for (let at = 0; at < pattern.length;) {
      if (pattern[at] !== "*") at = this.parsePart(at);
      else {
        starred.push(this.parts.length);
        at++;
      }
    }
    const words = (this.parts.length >>> 5) + 1;
    this.state = new Int32Array(words);
    this.stars = new Int32Array(words);
    this.masks = new Int32Array((KEPT_CODES + 1) * words);
    for (const bit of starred) setBit(this.stars, bit);
  }

  /** Whether the whole text matches. */
  matches(text: string): boolean {
    const { state, stars, masks } = this;
    const last = this.parts.length;
    const endsWithStar = hasBit(stars, last);
    for (let word = 0; word < state.length; word++) state[word] = word === 0 ? 1 : 0;
    for (let index = 0; index < text.length; index++) {
      if (endsWithStar && hasBit(state, last)) return true;
      const row = this.rowOf(text.charCodeAt(index));
      let carry = 0;
      let alive = 0;
      for (let word = 0; word < state.length; word++) {
        const before = state[word] as number;
        const after = (((before << 1) | carry) & (masks[row + word] as number)) | (before & (stars[word] as number));
        state[word] = after;
        alive |= after;
        carry = before >>> 31;
      }
      this.steps += state.length;
      if (alive === 0) return false;
    }
    return hasBit(state, last);
  }

  /** Where the mask of a character begins. It is filled when the character first comes. */
  private rowOf(code: number): number {
    const { masks, state, parts } = this;
    const row = Math.min(code, KEPT_CODES) * state.length;
    if (code < KEPT_CODES && masks[row] !== 0) return row;
    masks.fill(0, row, row + state.length)[row] = 1;
    for (let index = 0; index < parts.length; index++) {
      if (takes(parts[index] as Part, code)) setBit(masks, 32 * row + index + 1);
    }
    this.steps += this.pattern.length;
    return row;
  }

  /** Adds the part that begins at `at`, and returns where the pattern goes on. */
  private parsePart(at: number): number {
    const { pattern, parts } = this;
    if (pattern[at] === "[") return this.parseSet(at + 1);
    const literal = pattern[at] === "\\" && at + 1 < pattern.length ? at + 1 : at;
    const code = pattern.charCodeAt(literal);
    parts.push(pattern[at] === "?" ? ANY : { ranges: [code, code], isNegated: false });
    return literal + 1;
  }

  /** Like `parsePart`, for a set whose content begins at `first`. A set without `]` ends with the pattern. */
  private parseSet(first: number): number {
    const { pattern } = this;
    const isNegated = pattern[first] === "^";
    const ranges: number[] = [];
    let at = isNegated ? first + 1 : first;
    for (; at < pattern.length && pattern[at] !== "]"; at++) {
      if (pattern[at] === "\\" && at + 1 < pattern.length) at++;
      const from = pattern.charCodeAt(at);
      if (pattern[at + 1] === "-" && at + 2 < pattern.length) at += 2;
      const to = pattern.charCodeAt(at);
      ranges.push(Math.min(from, to), Math.max(from, to));
    }
    this.parts.push({ ranges, isNegated });
    return at + 1;
  }
}

function takes({ ranges, isNegated }: Part, code: number): boolean {
  for (let at = 0; at < ranges.length; at += 2) {
    if ((ranges[at] as number) <= code && code <= (ranges[at + 1] as number)) return !isNegated;
  }
  return isNegated;
}

function hasBit(bits: Int32Array, bit: number): boolean {
  return ((bits[bit >>> 5] as number) & (1 << bit)) !== 0;
}

function setBit(bits: Int32Array, bit: number): void {
  bits[bit >>> 5] = (bits[bit >>> 5] as number) | (1 << bit);
}
