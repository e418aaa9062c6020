/**
 * The JSON Schemas that several parameters and bodies share.
 *
 * People make clients from them with openapi-generator, which knows little of what JSON Schema can say. So where several
 * types are possible, a schema says in words which ones, and a title names what would else have a long made-up name.
 */
import { DURATION_PATTERN } from "../util/text.js";

export type Json = Readonly<Record<string, unknown>>;

export const COUNT_SCHEMA = { type: "integer", format: "int64", minimum: 1 };

/** The name of a bucket or of a token. */
export const NAME_SCHEMA = { type: "string", pattern: "^[A-Za-z0-9_.-]{1,64}$" };

export const DURATION_SCHEMA = { type: "string", pattern: DURATION_PATTERN, examples: ["500ms"] };

/** The only value of some options. */
export const NEVER_SCHEMA = { type: "string", enum: ["never"] };

/** The level of a request, in a response or in a batch. */
export const LEVEL_SCHEMA = { description: "A consistency level: a name such as QUORUM, or a number of replicas." };
