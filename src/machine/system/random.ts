/**
 * The port Random, on the random numbers of the kernel: unpredictable, so fit for nonces and incarnations too. One
 * system call serves 1024 numbers.
 */
import { randomFillSync } from "node:crypto";
import type { Random } from "../../core/ports.js";

const WORDS = 1024;

export class RealRandom implements Random {
  private readonly words = new Uint32Array(WORDS);
  private used = WORDS;

  u32(): number {
    if (this.used === WORDS) {
      randomFillSync(this.words);
      this.used = 0;
    }
    const word = this.words[this.used] as number;
    // Erased, so that a nonce cannot be found in memory later.
    this.words[this.used++] = 0;
    return word;
  }
}
