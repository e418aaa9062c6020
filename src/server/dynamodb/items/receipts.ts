/**
 * The receipt of a `ClientRequestToken`: a cell with the hash of the request, which the transaction writes together with
 * its items. So a transaction that is sent again counts once, through any node, and also after an unknown outcome.
 */

import { createHash } from "node:crypto";
import { isObject } from "../../../util/json-value.js";
import { DynamoError } from "../errors.js";
import type { OperationCall } from "../operation.js";
import { putOf, unedited } from "./actions.js";
import type { Edit, ItemChange } from "./changes.js";
import { addressIn } from "./keys.js";

const KEPT_MS = 10 * 60 * 1000;

/** The change with the receipt as its last target. */
export function withReceipt(change: ItemChange, token: string, request: object, call: OperationCall): ItemChange {
  const hash = createHash("sha256").update(JSON.stringify(request, inOrder)).digest("base64");
  const receipt = { request: { B: hash } };
  return {
    targets: [...change.targets, { address: addressIn(call.catalogBucket, `receipt:${token}`), isBlind: false }],
    bytes: change.bytes,
    evaluate(items) {
      const before = items.at(-1);
      if (before?.request?.B === hash) return items.map(unedited);
      if (before !== undefined) {
        const message = "The ClientRequestToken was used within the last ten minutes, with other parameters";
        throw new DynamoError("IdempotentParameterMismatchException", message);
      }
      const op = putOf(receipt, Math.floor(call.edge.wallMs()) + KEPT_MS);
      return [...change.evaluate(items.slice(0, -1)), { before, after: receipt, op }];
    },
  };
}

/** Whether a change with a receipt has found that it was made before. */
export function wasRepeated(edits: readonly Edit[]): boolean {
  return edits.at(-1)?.op === undefined;
}

/** Some clients send the members of a map in another order each time. */
function inOrder(_name: string, json: unknown): unknown {
  if (!isObject(json) || Object.keys(json).length < 2) return json;
  return Object.fromEntries(Object.entries(json).sort(([a], [b]) => (a < b ? -1 : 1)));
}
