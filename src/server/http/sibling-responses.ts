/**
 * Siblings in responses: several concurrent values of one key.
 *
 * They are sent as 300 Multiple Choices: as multipart/mixed (RFC 2046), where each part has its own type and bytes, or
 * as JSON with base64 if Accept names that. Their order is the same at every node, so that "the second one" means
 * something.
 */

import type { SiblingsResponse } from "../../api/responses.js";
import { contentTypeToSend } from "../../api/value-json.js";
import type { Content } from "../../core/crdt/lattice.js";
import { asBuffer } from "../../util/bytes.js";
import { JSON_TYPE } from "../../util/json-value.js";
import { prefers } from "./headers.js";
import { WRITTEN_HEADER, type WrittenContent, writtenValueJson } from "./written.js";

export interface TypedBody {
  readonly contentType: string;
  readonly body: Uint8Array;
}

const MULTIPART_TYPE = "multipart/mixed";

/**
 * The body of a 300. `context` is as in Murmur-Context. The boundary is made from `tag`, so that equal responses have
 * equal bytes.
 */
export function siblingsBody(
  contents: readonly WrittenContent[],
  context: string,
  tag: string,
  accept: string | undefined,
): TypedBody {
  if (siblingsType(accept) === MULTIPART_TYPE) return multipart(contents, tag);
  const json = JSON.stringify({ siblings: contents.map(writtenValueJson), context } satisfies SiblingsResponse);
  return { contentType: JSON_TYPE, body: Buffer.from(json) };
}

/** The type of a response with siblings. */
export function siblingsType(accept: string | undefined): string {
  return prefers(accept, JSON_TYPE, MULTIPART_TYPE) ? JSON_TYPE : MULTIPART_TYPE;
}

function multipart(contents: readonly WrittenContent[], tag: string): TypedBody {
  const boundary = boundaryFor(contents, tag);
  const parts = contents.flatMap((content) => [
    Buffer.from(`--${boundary}\r\n${partHeaders(content)}\r\n`),
    content.value,
    LINE_END,
  ]);
  const body = Buffer.concat([...parts, Buffer.from(`--${boundary}--\r\n`)]);
  return { contentType: `${MULTIPART_TYPE}; boundary="${boundary}"`, body };
}

function partHeaders({ contentType, written }: WrittenContent): string {
  const type = `Content-Type: ${contentTypeToSend(contentType)}\r\n`;
  return written === undefined ? type : `${type}${WRITTEN_HEADER}: ${JSON.stringify(written)}\r\n`;
}

/** A boundary that is in none of the values. The author of a value may have tried to guess it. */
function boundaryFor(contents: readonly Content[], tag: string): string {
  for (let attempt = 0; ; attempt++) {
    const boundary = `murmur-${attempt}-${tag.replace(/\W/g, "_")}`;
    if (!contents.some(({ value }) => asBuffer(value).includes(boundary))) return boundary;
  }
}

const LINE_END = Buffer.from("\r\n");
