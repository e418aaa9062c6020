/**
 * Contents whose `fields` are made when somebody asks for them (packed/partial-decoding.ts). A spread would ask.
 */

import type { Content } from "./lattice.js";

export function withLazyFields({ contentType, value }: Content, fieldsOf: () => unknown): Content {
  return {
    contentType,
    value,
    get fields() {
      return fieldsOf();
    },
  };
}

/** A copy of a content with this expiry. */
export function withExpiry(content: Content, expiresAtMs: number): Content {
  if (!("fields" in content)) return { ...content, expiresAtMs };
  return Object.assign(
    withLazyFields(content, () => content.fields),
    { expiresAtMs },
  );
}
