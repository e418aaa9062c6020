/**
 * The direct responses of `murmur/2`, which a node may give to a keyed request (request-frames.ts) that has succeeded.
 * They have fields in place of headers, and only those that a client needs.
 *
 *     response  id u32 | 0x8000 + status u16 | step u32 | context token u8 + bytes | replicas | value
 *     replicas  count u16, then for each: node u8 + text | role u8 | state u8 | asked at u32 | responded after u32
 *     value     only with status 200: expiry u8 + text | content type u8 + text | bytes
 *
 * Times are in hundredths of a millisecond. The texts are those of the headers, and an empty one stands for none.
 */

import { MalformedBytes, NO_BYTES, type Reader, Writer } from "../../util/bytes.js";
import { decodeMessage, type MessageReader } from "./request-frames.js";

const DIRECT_BIT = 0x8000;
/** A role or a state is sent as its index, so their order is part of the protocol. */
const ROLES: readonly string[] = ["self", "first", "hedge", "late", "hint"];
const STATES: readonly string[] = ["same", "behind", "failed", "pending"];
const NO_REPLY = 0xffff_ffff;

/** A call to a replica, as `Server-Timing` has it. */
export interface ReplicaTiming {
  readonly node: string;
  readonly askedMs: number;
  /** How long the replica took; undefined if it has not responded. */
  readonly ms: number | undefined;
  readonly role: string;
  readonly state: string;
}

export interface DirectValue {
  readonly expiresAt: string | undefined;
  readonly contentType: string;
  readonly bytes: Uint8Array;
}

export interface DirectResponse {
  readonly id: number;
  /** 200 with a value, 404 for a key that has none, and 204 for a write. */
  readonly status: number;
  readonly step: number;
  readonly contextToken: Uint8Array;
  readonly replicas: readonly ReplicaTiming[];
  readonly value: DirectValue | undefined;
}

const writer = new Writer();

export function encodeDirectResponse({
  id,
  status,
  step: topologyVersion,
  contextToken,
  replicas,
  value,
}: DirectResponse): Uint8Array {
  writer.clear();
  writer.u32(id).u16(DIRECT_BIT + status);
  writer.u32(topologyVersion).short(contextToken).u16(replicas.length);
  for (const { node, role, state, askedMs, ms } of replicas) {
    writer.shortText(node).u8(ROLES.indexOf(role)).u8(STATES.indexOf(state));
    writer.u32(Math.round(100 * askedMs)).u32(ms === undefined ? NO_REPLY : Math.round(100 * ms));
  }
  if (value !== undefined)
    writer
      .shortText(value.expiresAt ?? "")
      .shortText(value.contentType)
      .raw(value.bytes);
  return writer.take();
}

export function isDirectResponse(payload: Uint8Array): boolean {
  return (payload[4] ?? 0) >= DIRECT_BIT >> 8;
}

/** What a client needs of the response to a get or a put. An ordinary response has these fields in its headers. */
export interface KeyResult {
  readonly status: number;
  /** The version of the topology. It is undefined for a cluster that has never changed. */
  readonly step: number | undefined;
  readonly context: string | undefined;
  readonly contentType: string | undefined;
  readonly expiresAt: string | undefined;
  readonly body: Uint8Array;
  /** An ordinary response has none. Its header `Server-Timing` is parsed only if the replicas are needed. */
  readonly replicas: ReplicaTiming[] | undefined;
}

type DecodedDirectResponse = KeyResult & { readonly id: number };

/** Decodes the direct responses of one connection. A text that the previous response had too is not decoded again. */
export class DirectResponseDecoder {
  private readonly nodes: string[] = [];
  private contentType = "";

  /** Returns undefined if the bytes are malformed. The body is a view of `payload`. */
  decode(payload: Uint8Array): DecodedDirectResponse | undefined {
    return decodeMessage(payload, (reader, id) => this.read(reader, id));
  }

  private read(reader: MessageReader, id: number): DecodedDirectResponse {
    const status = reader.u16() - DIRECT_BIT;
    const topologyVersion = reader.u32();
    const context = reader.base64url(reader.u8());

    const replicas: ReplicaTiming[] = [];
    for (let index = 0, count = reader.u16(); index < count; index++) replicas.push(this.readReplica(reader, index));

    const hasValue = status === 200;
    const expiresAt = (hasValue && reader.shortText()) || undefined;
    if (hasValue) this.contentType = asciiText(reader, this.contentType);
    const contentType = hasValue ? this.contentType : undefined;
    const body = hasValue ? reader.rest() : NO_BYTES;
    return {
      id,
      status,
      step: topologyVersion === 1 ? undefined : topologyVersion,
      context,
      contentType,
      expiresAt,
      body,
      replicas,
    };
  }

  private readReplica(reader: Reader, index: number): ReplicaTiming {
    const node = asciiText(reader, this.nodes[index]);
    this.nodes[index] = node;
    // A later release may know further words.
    const role = ROLES[reader.u8()] ?? "";
    const state = STATES[reader.u8()] ?? "";
    const askedMs = reader.u32() / 100;
    const took = reader.u32();
    return { node, askedMs, ms: took === NO_REPLY ? undefined : took / 100, role, state };
  }
}

function asciiText(reader: Reader, likely: string | undefined): string {
  const text = reader.shortText(likely);
  if (text === undefined) throw new MalformedBytes("a text that is not UTF-8");
  return text;
}
