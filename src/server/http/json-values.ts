/**
 * JSON values inside the JSON of requests and responses: the field `json`, in place of `value` in base64.
 *
 * A value travels as text in both directions, because JavaScript would round a number such as another language's 64-bit id.
 */
import { textOf, utf8 } from "../../util/bytes.js";
import { isJsonWithin } from "../../util/json-levels.js";
import { essenceOf, JSON_TYPE } from "../../util/json-value.js";
import { sentText } from "../../util/sent-json.js";
import { type Fields, refusal } from "./operations.js";

/** How a response carries JSON values. All other values are in base64 either way. */
export type ValueForm = "base64" | "json";

/** Some parsers stop at 64 levels. A deeper value would make the whole page around it unreadable for them. */
const LEVELS_MAX = 50;

/** The form for which the body of a batch or a transaction asks. */
export function valueFormIn({ values = "base64" }: Fields): ValueForm {
  if (values === "base64" || values === "json") return values;
  throw refusal("values", "takes json or base64");
}

export function isJsonType(contentType: string): boolean {
  const essence = essenceOf(contentType);
  return essence === JSON_TYPE || essence.endsWith("+json");
}

/** Whether a write has `json`. Generated clients send null for a field that is not set, so null counts only alone. */
export function hasJson(write: Fields): boolean {
  if (write.json !== null) return write.json !== undefined;
  return write.value === undefined && write.op === undefined && write.delete !== true;
}

/** The write with its `json` as bytes, so that it may be copied. Only the parsed object itself knows the sent digits. */
export function withJsonBytes(write: Fields, place: string): Fields {
  return hasJson(write) ? { ...write, json: bytesOfJson(write, place) } : write;
}

/** The bytes to store for a write's `json`. */
export function bytesOfJson(write: Fields, place: string): Uint8Array {
  if (write.json instanceof Uint8Array) return write.json;
  if (!isDeeperThan(LEVELS_MAX, write.json)) return utf8(sentText(write, "json"));
  throw refusal(`${place}.json`, `nested deeper than ${LEVELS_MAX} levels; send it as value, in base64`);
}

/** The text of a response. Its values are the objects with a `contentType` and a `value` in base64, at any depth. */
export function responseText(response: unknown, form: ValueForm): string {
  if (form === "base64" || typeof response !== "object" || response === null) return JSON.stringify(response);
  if (Array.isArray(response)) return `[${response.map((item) => responseText(item, form)).join(",")}]`;
  const members: string[] = [];
  for (const [name, member] of Object.entries(response)) {
    const json = name === "value" ? embeddedJson(response as Fields) : undefined;
    if (json !== undefined) members.push(`"json":${json}`);
    else if (member !== undefined) members.push(`${JSON.stringify(name)}:${responseText(member, form)}`);
  }
  return `{${members.join(",")}}`;
}

/**
 * The text of a value that can stand in a response. It is checked first, because a PUT stores any bytes under any type.
 */
function embeddedJson({ contentType, value }: Fields): string | undefined {
  if (typeof contentType !== "string" || typeof value !== "string" || !isJsonType(contentType)) return undefined;
  const text = textOf(Buffer.from(value, "base64"));
  return text !== undefined && isJsonWithin(text, LEVELS_MAX) ? text : undefined;
}

function isDeeperThan(levels: number, json: unknown): boolean {
  if (typeof json !== "object" || json === null) return false;
  return levels === 0 || Object.values(json).some((member) => isDeeperThan(levels - 1, member));
}
