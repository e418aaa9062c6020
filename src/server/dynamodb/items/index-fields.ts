/**
 * How the key attributes of a table's secondary index become the fields of an index of its bucket.
 */
import { type FieldType, typedField } from "../../../core/config/index-definition.js";
import type { KeyAttribute } from "../tables/table.js";

export const FIELD_TYPES: Readonly<Record<KeyAttribute["type"], FieldType>> = { S: "text", N: "decimal", B: "base64" };

/** The path ends in the attribute's type, so an item with a value of another type has no entry. */
export function indexFieldsOf(attributes: readonly KeyAttribute[]): string[] {
  return attributes.map(({ name, type }) => typedField(FIELD_TYPES[type], [name, type]));
}
