/**
 * Siblings in responses: several concurrent values of one key.
 *
 * They are sent as 300 Multiple Choices: as multipart/mixed (RFC 2046), where each part has its own type and bytes, or
 * as JSON with base64 if Accept names that. Their order is the same at every node, so that "the second one" means
 * something.
 *
 * If the bucket has a merge function, it makes one value of them first. The database keeps all versions, and the program
 * that knows what they mean reconciles them (Dynamo 4.4).
 */

import type { Address } from "../../api/address.js";
import type { SiblingsResponse } from "../../api/responses.js";
import { contentTypeToSend, lastExpiryMs, valueJson } from "../../api/value-json.js";
import type { ReadOutcome } from "../../core/coordinator/coordinator.js";
import type { Content } from "../../core/crdt/lattice.js";
import { asBuffer, textOf } from "../../util/bytes.js";
import { JSON_TYPE } from "../../util/json-value.js";
import type { Mergers } from "../edge/budgeted-reads.js";
import type { Edge } from "../edge/edge.js";
import { prefers } from "./headers.js";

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
  contents: readonly Content[],
  context: string,
  tag: string,
  accept: string | undefined,
): TypedBody {
  if (siblingsType(accept) === MULTIPART_TYPE) return multipart(contents, tag);
  const json = JSON.stringify({ siblings: contents.map(valueJson), context } satisfies SiblingsResponse);
  return { contentType: JSON_TYPE, body: Buffer.from(json) };
}

/** The type of a response with siblings. */
export function siblingsType(accept: string | undefined): string {
  return prefers(accept, JSON_TYPE, MULTIPART_TYPE) ? JSON_TYPE : MULTIPART_TYPE;
}

function multipart(contents: readonly Content[], tag: string): TypedBody {
  const boundary = boundaryFor(contents, tag);
  const parts = contents.flatMap(({ contentType, value }) => [
    Buffer.from(`--${boundary}\r\nContent-Type: ${contentTypeToSend(contentType)}\r\n\r\n`),
    value,
    LINE_END,
  ]);
  const body = Buffer.concat([...parts, Buffer.from(`--${boundary}--\r\n`)]);
  return { contentType: `${MULTIPART_TYPE}; boundary="${boundary}"`, body };
}

/** A boundary that is in none of the values. The author of a value may have tried to guess it. */
function boundaryFor(contents: readonly Content[], tag: string): string {
  for (let attempt = 0; ; attempt++) {
    const boundary = `murmur-${attempt}-${tag.replace(/\W/g, "_")}`;
    if (!contents.some(({ value }) => asBuffer(value).includes(boundary))) return boundary;
  }
}

const LINE_END = Buffer.from("\r\n");

/** The outcome of a read. `isMerged` is set if a merge function made its value from siblings. */
export type MergedOutcome = ReadOutcome & { readonly isMerged?: boolean };

/**
 * Lets the bucket's merge function make one value of siblings. `done` is called once, with the same outcome if it did
 * not.
 *
 * The merged value has the context of all siblings, so that the client's next PUT supersedes them. It is not written
 * back: that would be one more concurrent write, at each node that is read through.
 */
export function mergeSiblings(
  mergers: Mergers,
  { bucket, key }: Pick<Address, "bucket" | "key">,
  outcome: ReadOutcome,
  done: (answered: MergedOutcome) => void,
): void {
  if (!outcome.ok || outcome.view.contents.length < 2) return done(outcome);
  const { contents, context } = outcome.view;
  mergers.merge(bucket, textOf(key) ?? "", contents, (content) => {
    if (content === undefined) return done(outcome);
    const merged = { ...content, expiresAtMs: lastExpiryMs(contents) };
    done({ ...outcome, view: { contents: [merged], context }, isMerged: true });
  });
}

/**
 * `mergeSiblings` for each read of a batch. Siblings stay as they are if the response has no room for their merged
 * value.
 */
export function mergeReads(
  { mergers, limits }: Pick<Edge, "mergers" | "limits">,
  requests: readonly Pick<Address, "bucket" | "key">[],
  outcomes: readonly ReadOutcome[],
  done: (answered: readonly MergedOutcome[]) => void,
): void {
  const answered: MergedOutcome[] = [...outcomes];
  let bytes = outcomes.reduce((sum, outcome) => sum + bytesOf(outcome), 0);
  let pending = outcomes.length;
  if (pending === 0) return done(answered);
  for (const [index, outcome] of outcomes.entries()) {
    mergeSiblings(mergers, requests[index] as Address, outcome, (merged) => {
      const addedBytes = bytesOf(merged) - bytesOf(outcome);
      if (bytes + addedBytes <= limits.batchAnswerBytesMax) {
        answered[index] = merged;
        bytes += addedBytes;
      }
      pending--;
      if (pending === 0) done(answered);
    });
  }
}

function bytesOf(outcome: ReadOutcome): number {
  return outcome.ok ? outcome.view.contents.reduce((sum, { value }) => sum + value.length, 0) : 0;
}
