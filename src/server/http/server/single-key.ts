/**
 * Decodes and encodes the gets and puts that name a path, over HTTP or in a frame, for `Edge.get` and `Edge.put`.
 */

import { type Address, keyAddress, splitTarget } from "../../../api/address.js";
import { Problem } from "../../../api/problem.js";
import type { ReadOutcome, WriteOutcome, WriteRequest } from "../../../core/coordinator/requests.js";
import type { DecodedGet, DecodedPut, KeyCodec } from "../../edge/exchange.js";
import { decodeGet, type KeyHead, respondToRead } from "../routes/read-key.js";
import { decodePut, respondToWrite } from "../routes/write-key.js";
import { HttpExchange } from "./http-exchange.js";

export class SingleKeyExchange extends HttpExchange implements KeyCodec {
  mayHaveSiblings(): boolean {
    return true;
  }

  decodeGet(): DecodedGet | Problem {
    const head = this.decodeHead();
    return head instanceof Problem ? head : decodeGet(this.edge, head);
  }

  encodeGet(get: DecodedGet, outcome: ReadOutcome): void {
    respondToRead(this, get, outcome);
  }

  decodePut(): DecodedPut | Problem {
    const head = this.decodeHead();
    return head instanceof Problem ? head : decodePut(this.edge, head);
  }

  encodePut(request: WriteRequest, outcome: WriteOutcome): void {
    respondToWrite(this, request, outcome);
  }

  private decodeHead(): KeyHead | Problem {
    const { edge } = this;
    const { method = "", url = "", headers } = this.request;
    const { path, queryText } = splitTarget(url);
    const address = edge.serverRefusal(this) ?? (keyAddress(path, edge.limits.keyBytesMax) as Address | Problem);
    if (address instanceof Problem) return address;

    return edge.addressRefusal(address) ?? { method, bucket: address.bucket, key: address.key, queryText, headers };
  }
}
