/**
 * The page token behind which a listing goes on: the `next` of one page is the `after` of the next request.
 *
 *     version | checksum | token | length of the key | key | sort key
 *     1         8          8       2                   …     the rest
 *
 * The checksum covers the bucket and all fields after it, so that the token of another bucket is refused. A token
 * reveals nothing but the key that was listed last.
 */
import { asBuffer, equalBytes, Reader, utf8, Writer } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";

const VERSION = 2;
const SEED = 0x6e657874;
const CHECKSUM_BYTES = 8;
const LEAST_BYTES = 1 + CHECKSUM_BYTES + 8 + 2;

/** The place in a listing at which a page ended: see `ListPosition` in core/coordinator/listing/list.ts. */
interface Position {
  readonly token: bigint;
  readonly key: Uint8Array;
  readonly sort: Uint8Array;
}

export function pageToken(bucket: string, { token, key, sort }: Position): string {
  const position = new Writer().u64(token).u16(key.length).raw(key).raw(sort).finish();
  const writer = new Writer().u8(VERSION).raw(checksum(bucket, position)).raw(position);
  return asBuffer(writer.finish()).toString("base64url");
}

/** The position in the bytes of a page token; undefined if they are not those of this bucket. */
export function positionIn(bucket: string, bytes: Uint8Array): Position | undefined {
  if (bytes.length < LEAST_BYTES || bytes[0] !== VERSION) return undefined;
  const position = bytes.subarray(1 + CHECKSUM_BYTES);
  if (!equalBytes(bytes.subarray(1, 1 + CHECKSUM_BYTES), checksum(bucket, position))) return undefined;
  const reader = new Reader(position);
  const token = reader.u64();
  const keyBytes = reader.u16();
  return keyBytes > reader.remaining ? undefined : { token, key: reader.raw(keyBytes), sort: reader.rest() };
}

function checksum(bucket: string, position: Uint8Array): Uint8Array {
  const name = utf8(bucket);
  const bytes = new Writer(1 + name.length + position.length).short(name).raw(position).finish();
  return hash128(SEED, bytes).subarray(0, CHECKSUM_BYTES);
}
