/** One of several values that were written concurrently. */
export interface Sibling<Value = unknown> {
  readonly value: Value;
  readonly contentType: string;
}
