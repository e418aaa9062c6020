/**
 * The parts of which reports and events are declared. One zod schema gives both the type and the JSON Schema in
 * /openapi.json. Nothing is parsed with it: the compiler checks what a node sends.
 */
import { z } from "zod";

export const text = (description: string) => z.string().describe(description);
export const flag = (description: string) => z.boolean().describe(description);
// The formats make generated clients of some languages use types that are large enough.
export const number = (description: string) => z.number().meta({ format: "double", minimum: 0, description });
export const count = (description: string) =>
  z.number().meta({ type: "integer", format: "int64", minimum: 0, description });
export const texts = (description: string) => z.array(z.string()).describe(description);

/** An object in a response. Later versions may add fields. Generated clients name its type after the title. */
export function report<Fields extends z.ZodRawShape>(title: string, fields: Fields): z.ZodObject<Fields> {
  return z.object(fields).meta({ title });
}

/** A field whose JSON Schema is written out, because openapi-generator needs another form than zod makes. */
export function withJsonSchema<Type>(jsonSchema: Readonly<Record<string, unknown>>): z.ZodType<Type> {
  return z.custom<Type>().meta(jsonSchema);
}

/** The type of what a schema describes. */
export type TypeOf<Schema extends z.ZodType> = Frozen<z.infer<Schema>>;

type Frozen<Type> = Type extends object ? { readonly [Key in keyof Type]: Frozen<Type[Key]> } : Type;

export function jsonSchemaOf(schema: z.ZodType): Readonly<Record<string, unknown>> {
  // As an input, an object allows other fields. Otherwise strict clients would refuse those of later versions.
  const { $schema: _, ...jsonSchema } = z.toJSONSchema(schema, { io: "input", unrepresentable: "any" });
  return jsonSchema;
}
