/**
 * What a request for data is about.
 */

/** A key, or a cell of a key. Each has its own context. */
export interface Address {
  readonly bucket: string;
  readonly key: string;
  readonly sort?: string | undefined;
}
