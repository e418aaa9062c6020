/**
 * The shared table of access tokens. Every node stores all of it, and it works without a majority.
 *
 * It is a two-phase set (Shapiro et al. 2011): a set of tokens and a set of revoked ids, and both only grow. A merge is
 * the union of both, so a revocation wins over every copy of its token, and its id can never be used again.
 *
 * A token is a line of text that this module does not interpret (server/edge/tokens.ts does). So nodes also keep and pass on
 * tokens with roles that only a later version knows.
 */

import { equalBytes, MalformedBytes, NO_BYTES, Reader, Writer } from "../../../util/bytes.js";
import type { Log, Storage, Write } from "../../ports.js";
import { ownKey, ownRecord, readOwnRecord } from "../storage-keys.js";

const RECORD_KEY = ownKey("tokens");
const RECORD_FORMAT = 1;
/** A larger table takes no more tokens, because it is sent as one message. Revocations always have room. */
const TOKEN_BYTES_MAX = 512 * 1024;

type OnStored = (isStored: boolean) => void;

interface TokenTableDeps {
  readonly storage: Storage;
  readonly log: Log;
  /** Called when a token was added or revoked, before that is durable. */
  readonly onChanged: () => void;
}

export class TokenTable {
  /** The tokens, as lines that begin with their id and a space. */
  private readonly tokens = new Set<string>();
  private readonly revoked = new Set<string>();
  /** The table as it is sent and stored; no bytes while it is empty. Equal tables have equal bytes. */
  encoded: Uint8Array = NO_BYTES;
  private isStored = true;

  constructor(private readonly deps: TokenTableDeps) {
    const record = readOwnRecord(deps.storage, RECORD_KEY);
    if (record !== undefined) this.take(record);
    this.encoded = this.encode();
  }

  get lines(): readonly string[] {
    return [...this.tokens];
  }

  get revokedIds(): readonly string[] {
    return [...this.revoked];
  }

  /** Adds a token. Returns false if the table is full. `onDone` gets whether it is on disk now. */
  add(line: string, onDone: OnStored): boolean {
    if (this.encoded.length + line.length > TOKEN_BYTES_MAX) return false;
    this.tokens.add(line);
    this.save(onDone);
    return true;
  }

  revoke(id: string, onDone: OnStored): void {
    this.revoked.add(id);
    this.save(onDone);
  }

  /** Merges the table of a peer. An unknown format is ignored, so that nodes of two versions can exchange tables. */
  merge(bytes: Uint8Array, onDone: () => void): void {
    if (bytes[0] !== RECORD_FORMAT || equalBytes(bytes, this.encoded)) return onDone();
    this.take(bytes);
    this.save(onDone);
  }

  private take(bytes: Uint8Array): void {
    const { lines, revokedIds } = decode(bytes);
    for (const line of lines) this.tokens.add(line);
    for (const id of revokedIds) this.revoked.add(id);
  }

  private save(onDone: OnStored): void {
    const before = this.encoded;
    this.encoded = this.encode();
    const isNew = !equalBytes(before, this.encoded);
    // A change that could not be stored is tried again with the next one, which may be the same.
    if (!isNew && this.isStored) return onDone(true);
    this.isStored = false;
    this.deps.storage.commit([ownRecord(RECORD_KEY, this.encoded)], (error) => {
      this.isStored = error === undefined;
      if (error !== undefined) this.deps.log.warn("the tokens could not be stored", { error: error.detail });
      onDone(this.isStored);
    });
    if (isNew) this.deps.onChanged();
  }

  private encode(): Uint8Array {
    for (const line of this.tokens) if (this.revoked.has(idOf(line))) this.tokens.delete(line);
    return encode(this);
  }
}

/** The content of a table. */
export interface Tokens {
  readonly lines: readonly string[];
  readonly revokedIds: readonly string[];
}

/** The table in a store that no node has open. */
export function storedTokens(storage: Pick<Storage, "durable">): Tokens {
  const record = readOwnRecord(storage, RECORD_KEY);
  return record === undefined ? { lines: [], revokedIds: [] } : decode(record);
}

/** The record of a table, for a store that no node has open. The table must not be empty. */
export function tokensRecord(tokens: Tokens): Write {
  return ownRecord(RECORD_KEY, encode(tokens));
}

function decode(bytes: Uint8Array): Tokens {
  const reader = new Reader(bytes);
  if (reader.u8() !== RECORD_FORMAT) throw new MalformedBytes("the stored tokens have an unknown format");
  const readTexts = () => Array.from({ length: reader.u32() }, () => reader.text());
  const tokens = { lines: readTexts(), revokedIds: readTexts() };
  reader.end();
  return tokens;
}

function encode({ lines, revokedIds }: Tokens): Uint8Array {
  if (lines.length + revokedIds.length === 0) return NO_BYTES;
  const writer = new Writer().u8(RECORD_FORMAT);
  for (const texts of [lines, revokedIds]) {
    writer.u32(texts.length);
    for (const text of texts.toSorted()) writer.text(text);
  }
  return writer.finish();
}

export function idOf(line: string): string {
  return line.slice(0, line.indexOf(" "));
}
