/**
 * `ExpressionAttributeNames` and `ExpressionAttributeValues`. All expressions of a request share them, and must use each.
 */
import { DynamoError, excerpt, invalid } from "../errors.js";
import { checkedValue, checkName } from "../values/check.js";
import { valueBytes } from "../values/size.js";
import type { AttributeValue } from "../values/value.js";

const KEY_BYTES_MAX = 255;
const TOTAL_BYTES_MAX = 2 * 1024 * 1024;

export class Placeholders {
  private readonly names: Map<string, string>;
  private readonly values: Map<string, AttributeValue>;
  private readonly used = new Set<string>();
  private bytes = 0;

  constructor(names: Record<string, string> | undefined, values: Record<string, unknown> | undefined) {
    this.names = this.read("ExpressionAttributeNames", /^#\w+$/, names, (name) => {
      checkName(name);
      this.bytes += Buffer.byteLength(name);
      return name;
    });
    this.values = this.read("ExpressionAttributeValues", /^:\w+$/, values, (json) => {
      const value = checkedValue(json);
      this.bytes += valueBytes(value);
      return value;
    });
  }

  name(key: string): string | undefined {
    this.used.add(key);
    return this.names.get(key);
  }

  value(key: string): AttributeValue | undefined {
    this.used.add(key);
    return this.values.get(key);
  }

  checkAllUsed(): void {
    this.checkUsed("ExpressionAttributeNames", this.names.keys());
    this.checkUsed("ExpressionAttributeValues", this.values.keys());
  }

  private checkUsed(parameter: string, keys: Iterable<string>): void {
    const unused = [...keys].filter((key) => !this.used.has(key));
    if (unused.length === 0) return;
    throw invalid(`Value provided in ${parameter} unused in expressions: keys: {${excerpt(unused.join(", "))}}`);
  }

  private read<Given, T>(
    parameter: string,
    syntax: RegExp,
    given: Record<string, Given> | undefined,
    check: (each: Given) => T,
  ): Map<string, T> {
    const result = new Map<string, T>();
    if (given === undefined) return result;
    for (const key of Object.keys(given)) {
      if (!syntax.test(key)) throw invalid(`${parameter} contains invalid key: Syntax error; key: "${excerpt(key)}"`);
      if (key.length > KEY_BYTES_MAX) {
        throw invalid(
          `${parameter} contains invalid key: The expression attribute map contains a key that is too long; size of key: ${key.length}`,
        );
      }
      try {
        result.set(key, check(given[key] as Given));
      } catch (error) {
        if (!(error instanceof DynamoError) || error.type !== "ValidationException") throw error;
        throw invalid(`${parameter} contains invalid value: ${error.message} for key ${key}`);
      }
      this.bytes += key.length;
      if (this.bytes > TOTAL_BYTES_MAX) {
        throw invalid(
          "Combined size of ExpressionAttributeNames and ExpressionAttributeValues exceeds max size of 2 MB",
        );
      }
    }
    if (result.size === 0) throw invalid(`${parameter} must not be empty`);
    return result;
  }
}
