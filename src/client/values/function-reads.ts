/**
 * The values that one run of the function of an `update` or a transaction has read. What it writes keeps the digits of
 * their long fractions, and is refused if it is the spread of their bytes or text.
 */

import { utf8 } from "../../util/bytes.js";
import { essenceOf, JSON_TYPE } from "../../util/json-value.js";
import { LongFractions, UncertainFraction } from "../../util/long-fractions.js";
import { type ReadValue, spreadRefusal } from "../../util/spread.js";
import { badRequest } from "../errors.js";
import { jsonOf } from "./json.js";
import { comparableOf } from "./stored-parts.js";
import { decodeValue, type Encoded, encodeValue, inUtf8, isBytes } from "./values.js";

export class FunctionReads {
  private readonly fractions: LongFractions;
  /** The values that were read as bytes or text, by their keys. */
  private readonly unparsed = new Map<string, ReadValue>();
  /** All values that were read, by their keys. */
  private readonly encoded = new Map<string, Encoded[]>();

  /** `call` begins the messages. */
  constructor(
    private readonly call: "update" | "tx.put",
    private readonly useBigInt: boolean,
  ) {
    this.fractions = new LongFractions(useBigInt);
  }

  /** Decodes a value for the function. `key` is any text that tells its key from the others of the run. */
  decode(bytes: Uint8Array, contentType: string, key = ""): unknown {
    const value = decodeValue(bytes, contentType, this.useBigInt, (json, parsed) =>
      this.fractions.onRead(json, parsed, key),
    );
    if (typeof value === "string" || isBytes(value)) this.unparsed.set(key, { value, contentType });
    this.encoded.getOrInsert(key, []).push({ bytes, contentType });
    return value;
  }

  /** What the function has read of a key, as it was before the function could change it. */
  formersOf(key: string): string[] {
    const decoded = ({ bytes, contentType }: Encoded) => decodeValue(bytes, contentType, this.useBigInt);
    return (this.encoded.get(key) ?? []).map((each) => comparableOf(decoded(each), this.useBigInt) as string);
  }

  /** Throws a BadRequestError if a value is the spread of bytes or text that were read. */
  checkNoSpread(value: unknown): void {
    const refusal = spreadRefusal(value, this.unparsed.values());
    if (refusal !== undefined) throw badRequest(`${this.call}: ${refusal}`);
  }

  /** As `jsonOf`, with the digits that were read. */
  jsonOf(value: unknown, place: string, bucket: string, key = ""): string {
    try {
      return this.fractions.restore(value, jsonOf(value, place, this.useBigInt), key);
    } catch (error) {
      if (!(error instanceof UncertainFraction)) throw error;
      throw badRequest(`${this.call} in the bucket ${bucket}: ${error.message}`);
    }
  }

  /** Encodes what an `update` writes. Without a `given` content type, a value of the same kind keeps the former one. */
  encodeSuccessor(value: unknown, former: ReadValue, bucket: string, given: string | undefined): Encoded {
    this.checkNoSpread(value);
    const kept = given === undefined && isBytes(value) === isBytes(former.value) ? former.contentType : undefined;
    if (isBytes(value)) return encodeValue(value, given ?? kept);
    // A string is written as JSON too, or the next read would not parse it.
    const staysJson = kept !== undefined && essenceOf(kept) === JSON_TYPE;
    if (typeof value === "string" && !staysJson) return encodeValue(value, given ?? (kept && inUtf8(kept)));
    const json = utf8(this.jsonOf(value, "value", bucket));
    return encodeValue(json, staysJson ? inUtf8(kept) : (given ?? JSON_TYPE));
  }
}
