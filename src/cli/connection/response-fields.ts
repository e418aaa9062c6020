/**
 * The fields that a node's success has, by the description of the API.
 */
import { DEFAULT_LIMITS } from "../../core/config/limits.js";
import { openApi } from "../../server/http/openapi.js";
import { patternOf } from "../../server/http/routes/route.js";

interface Schema {
  readonly $ref?: string;
  readonly required?: readonly string[];
}

interface Operation {
  readonly responses: Record<string, { readonly content?: Record<string, { readonly schema: Schema }> }>;
}

interface Description {
  readonly paths: Record<string, Record<string, Operation>>;
  readonly components: { readonly schemas: Record<string, Schema> };
}

const { paths, components } = openApi("", DEFAULT_LIMITS) as unknown as Description;

/** The required fields of the response with the status 200; undefined if the description names none. */
export function requiredFields(method: string, path: string): readonly string[] | undefined {
  const [, operations] = Object.entries(paths).find(([each]) => patternOf(each).test(path)) ?? [];
  const schema = operations?.[method.toLowerCase()]?.responses[200]?.content?.["application/json"]?.schema;
  const name = schema?.$ref?.split("/").at(-1);
  return (name === undefined ? schema : components.schemas[name])?.required;
}
