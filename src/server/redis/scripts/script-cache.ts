/**
 * The sources of the scripts that this node has seen, by their SHA-1. When the cache is full, the least recently used are
 * forgotten. Clients then get NOSCRIPT and send the source again, as they do after a restart of Redis.
 */

import type { Limits } from "../../../core/config/limits.js";
import { lastingCopy } from "../../../util/bytes.js";

/** About what an entry takes beside its source. */
const ENTRY_BYTES = 200;

export class ScriptCache {
  /** The least recently used comes first. */
  private readonly sources = new Map<string, string>();
  private bytes = 0;

  constructor(private readonly limits: Pick<Limits, "scriptCacheBytesMax">) {}

  get(sha: string): string | undefined {
    const source = this.sources.get(sha);
    if (source === undefined) return undefined;
    this.sources.delete(sha);
    this.sources.set(sha, source);
    return source;
  }

  add(sha: string, source: string): void {
    if (this.get(sha) !== undefined) return;
    this.bytes += source.length + ENTRY_BYTES;
    for (const oldest of this.sources.keys()) {
      if (this.bytes <= this.limits.scriptCacheBytesMax) break;
      this.delete(oldest);
    }
    this.sources.set(sha, lastingCopy(source));
  }

  delete(sha: string): void {
    const source = this.sources.get(sha);
    if (source !== undefined) this.bytes -= source.length + ENTRY_BYTES;
    this.sources.delete(sha);
  }

  clear(): void {
    this.sources.clear();
    this.bytes = 0;
  }
}
