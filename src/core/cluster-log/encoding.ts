/**
 * The bytes of the cluster log's records and messages: a checksum, then JSON. They are few and rare, and a later
 * release can add fields that an earlier one ignores.
 */
import { equalBytes, MalformedBytes, textOf, utf8 } from "../../util/bytes.js";
import { DIGEST_BYTES, hash128 } from "../../util/hash.js";

const CHECKSUM_SEED = 0x72616674;
/** The key under which the entries of a `Map` are written. No name of a node or a datacenter has a `$`. */
const MAP = "$map";

export function encode(value: unknown): Uint8Array {
  const json = utf8(JSON.stringify(value, (_, each) => (each instanceof Map ? { [MAP]: [...each] } : each)));
  return Buffer.concat([hash128(CHECKSUM_SEED, json), json]);
}

/** Throws MalformedBytes for bytes that `encode` did not write. */
export function decode<Value>(bytes: Uint8Array): Value {
  const json = bytes.subarray(DIGEST_BYTES);
  const isSound = equalBytes(bytes.subarray(0, DIGEST_BYTES), hash128(CHECKSUM_SEED, json));
  if (!isSound || json.length === 0) throw new MalformedBytes("a damaged part of the cluster log");
  return JSON.parse(textOf(json) as string, (_, each) => (each?.[MAP] === undefined ? each : new Map(each[MAP])));
}
