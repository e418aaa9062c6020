/**
 * The responses to recent writes, so that a retry at the same node counts once and gets the first response.
 *
 * SDKs send the same `amz-sdk-invocation-id` with all attempts of a call. A write that has failed is forgotten, because
 * its retry must be able to succeed. Entries lie in two generations, and the older one is dropped as a whole.
 */
import { crc32 } from "node:zlib";

const GENERATION_MS = 60_000;
const GENERATION_BYTES_MAX = 8 * 1024 * 1024;
/** What an entry takes beside its texts. */
const ENTRY_BYTES = 160;

/** The name of a call. It covers the request and its token, so a client that reuses an id gets no foreign response. */
export function callKey(invocationId: string, operation: string, tokenId: string, body: Uint8Array): string {
  return [invocationId, operation, tokenId, body.length, crc32(body)].join(" ");
}

export class Retries {
  private young = new Map<string, string | Promise<string>>();
  private old = new Map<string, string | Promise<string>>();
  private youngBytes = 0;
  private youngMs = 0;

  /** The response of the call with this key. `run` is called unless that call is running or has succeeded. */
  async once(key: string, run: () => Promise<string>): Promise<string> {
    const known = this.young.get(key) ?? this.old.get(key);
    if (known !== undefined) return known;
    const generation = this.young;
    const running = run();
    generation.set(key, running);
    try {
      const response = await running;
      this.young.set(key, response);
      this.youngBytes += ENTRY_BYTES + key.length + 2 * response.length;
      if (this.youngBytes > GENERATION_BYTES_MAX) this.dropOld();
      return response;
    } catch (error) {
      generation.delete(key);
      throw error;
    }
  }

  age(elapsedMs: number): void {
    this.youngMs += elapsedMs;
    if (this.youngMs >= GENERATION_MS) this.dropOld();
  }

  private dropOld(): void {
    this.old = this.young;
    this.young = new Map();
    this.youngBytes = 0;
    this.youngMs = 0;
  }
}
