/**
 * Errors as DynamoDB's clients know them. Programs match on the type and often on the message, so the messages in this
 * folder keep DynamoDB's wording, slips included.
 */

export class DynamoError extends Error {
  constructor(
    /** The name without its namespace, such as `ValidationException`. */
    readonly type: string,
    message: string,
    /** More members of the response, such as `CancellationReasons`. */
    readonly fields: Readonly<Record<string, unknown>> = {},
    readonly status: number = 400,
  ) {
    super(message);
  }
}

export function invalid(message: string): DynamoError {
  return new DynamoError("ValidationException", message);
}

export function invalidParameter(message: string): DynamoError {
  return invalid(`One or more parameter values were invalid: ${message}`);
}

/** The request is not JSON, or one of its members has the wrong JSON type. */
export function malformed(message: string): DynamoError {
  return new DynamoError("SerializationException", message);
}

const EXCERPT_LENGTH_MAX = 1024;

/** Shortens a part of the request for a message, so that a large request gets a small refusal. */
export function excerpt(text: string): string {
  return text.length <= EXCERPT_LENGTH_MAX ? text : `${text.slice(0, EXCERPT_LENGTH_MAX)}...`;
}
