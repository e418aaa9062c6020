/**
 * The folded part of a Yjs document: one deflated update, in a row of an agreed bucket.
 *
 * The cell `head` has the generation and the first piece. Further pieces are cells named `generation/id/number`. They are
 * written before the head that names them, and deleted by a later generation.
 */
import { randomUUID } from "node:crypto";
import { promisify } from "node:util";
import { deflateRaw, inflateRaw } from "node:zlib";
import { asBuffer } from "../../util/bytes.js";
import type { Bucket } from "../client.js";
import { MurmurError } from "../errors.js";
import { CALL } from "./retry.js";

/** The size of a piece. It leaves room for the first line of a head within the default `valueBytesMax`. */
const PIECE_BYTES = 1_000_000;
const HEAD = { ...CALL, sort: "head" } as const;
const FORMAT = 1;
const GENERATION_DIGITS = 12;

/** The first line of a head, as JSON. */
interface Label {
  readonly format: number;
  readonly generation: number;
  readonly id: string;
  /** The number of pieces beside the one in the head. */
  readonly pieces: number;
}

export interface Head {
  /** The generation of the head; 0 if there is none yet. */
  readonly generation: number;
  readonly version: string | undefined;
  /** The content of the head; undefined if there is no head, or it has lost pieces. */
  readonly update: Uint8Array | undefined;
}

export function foreignValue(bucket: string): MurmurError {
  const detail = `the bucket ${bucket} has a value under this name that is no Yjs document, or is one of a later release`;
  return new MurmurError({ code: "not-a-document", detail });
}

export async function readHead(bucket: Bucket, name: string): Promise<Head> {
  for (let lacking: string | undefined; ;) {
    const { found, value, version } = await bucket.get(name, HEAD);
    if (!found) return { generation: 0, version: undefined, update: undefined };
    const { label, first } = parsed(value, bucket.name);
    const { generation } = label;
    if (version === lacking) return { generation, version, update: undefined };
    const pieces = [first];
    for (let index = 0; index < label.pieces; index++) {
      const piece = await bucket.get<Uint8Array>(name, { ...CALL, sort: pieceName(label, index) });
      if (piece.value === undefined) break;
      pieces.push(piece.value);
    }
    if (pieces.length > label.pieces)
      return { generation, version, update: await promisify(inflateRaw)(Buffer.concat(pieces)) };
    // A later generation has deleted a piece, unless the head is still the same.
    lacking = version;
  }
}

/** Replaces the head of this version. False: somebody else was faster. */
export async function writeHead(
  bucket: Bucket,
  name: string,
  next: Head & { readonly update: Uint8Array },
): Promise<boolean> {
  const { generation, version, update } = next;
  const bytes = await promisify(deflateRaw)(update);
  const label = { format: FORMAT, generation, id: randomUUID(), pieces: Math.ceil(bytes.length / PIECE_BYTES) - 1 };
  const piece = (index: number) => bytes.subarray(index * PIECE_BYTES, (index + 1) * PIECE_BYTES);
  for (let index = 0; index < label.pieces; index++) {
    await bucket.put(name, piece(index + 1), { ...CALL, sort: pieceName(label, index) });
  }
  const head = Buffer.concat([Buffer.from(`${JSON.stringify(label)}\n`), piece(0)]);
  return (await bucket.compareAndSet(name, head, { ...HEAD, version })).ok;
}

/** Deletes the pieces of earlier generations, also those of writers that lost or died: no head can name them again. */
export function deletePieces(bucket: Bucket, name: string, before: number): Promise<void> {
  return deleteCells(bucket, name, { to: padded(before) });
}

export async function deleteHead(bucket: Bucket, name: string): Promise<void> {
  // By its name first, because a range may lack the last changes.
  await bucket.delete(name, HEAD);
  await deleteCells(bucket, name, {});
}

async function deleteCells(bucket: Bucket, name: string, end: { readonly to?: string }): Promise<void> {
  let from: string | undefined = "0";
  while (from !== undefined) from = (await bucket.deleteCells(name, { ...CALL, ...end, from })).next;
}

function parsed(value: unknown, bucket: string): { readonly label: Label; readonly first: Uint8Array } {
  const bytes = value instanceof Uint8Array ? asBuffer(value) : undefined;
  if (!bytes?.toString("latin1", 0, 20).startsWith(`{"format":${FORMAT},`)) throw foreignValue(bucket);
  const end = bytes.indexOf("\n");
  return { label: JSON.parse(bytes.toString("utf8", 0, end)), first: bytes.subarray(end + 1) };
}

function pieceName({ generation, id }: Label, index: number): string {
  return `${padded(generation)}/${id}/${index}`;
}

function padded(generation: number): string {
  return String(generation).padStart(GENERATION_DIGITS, "0");
}
