/**
 * Edits that depend on the value: what they change, or what they return, depends on it.
 *
 * A merged key may change between a read and a write. So the replica that makes such an edit looks at the value itself,
 * and turns it into a plain edit in the same step.
 */
import { rankingOf } from "./redis-entries.js";
import { inRange, type Range } from "./redis-range.js";
import { type Edit, type EditResponse, scoreText, type Value } from "./redis-value.js";

export type DependentEdit =
  /** GETEX. Returns the string, and gives it this expiry or none, unless it keeps its own. */
  | { readonly kind: "get-expire"; readonly atMs: number | undefined; readonly keepsExpiry: boolean }
  /** ZREMRANGEBYRANK and its like. Returns how many members it has removed. */
  | ({ readonly kind: "remove-range" } & Range)
  /** ZADD CH. Returns how many members are new, or have got another score. */
  | { readonly kind: "put-scores"; readonly entries: readonly (readonly [member: string, score: string])[] };

export type AnyEdit = Edit | DependentEdit;

export function dependsOnValue(edit: AnyEdit): edit is DependentEdit {
  return edit.kind === "get-expire" || edit.kind === "remove-range" || edit.kind === "put-scores";
}

export interface ResolvedEdit {
  /** The plain edit that has the same effect on the present value, or undefined if nothing is to change. */
  readonly plain: Edit | undefined;
  /** The response for the client, which holds unless the plain edit is refused. */
  readonly response: EditResponse;
}

export function resolveEdit(value: Value | undefined, edit: DependentEdit): ResolvedEdit {
  if (value !== undefined && value.type !== (edit.kind === "get-expire" ? "string" : "zset")) {
    return { plain: undefined, response: { status: "wrong-type", text: undefined } };
  }
  const present = value?.entries ?? new Map<string, string>();
  if (edit.kind === "get-expire") {
    const { atMs, keepsExpiry } = edit;
    if (keepsExpiry) return resolved(undefined, present.get(""));
    return resolved(value && { kind: "expire", atMs, when: atMs === undefined ? "some" : "always" }, present.get(""));
  }
  if (edit.kind === "remove-range") {
    const entries = inRange(rankingOf(present), edit).map(([name, score]) => [name, scoreText(score)] as const);
    return resolved(entries.length === 0 ? undefined : { kind: "remove", type: "zset", entries }, `${entries.length}`);
  }
  const scores = new Map<string, string>();
  let changed = 0;
  for (const [member, score] of edit.entries) {
    if (score !== (scores.get(member) ?? present.get(member))) changed++;
    scores.set(member, score);
  }
  return resolved({ kind: "put", type: "zset", entries: [...scores] }, `${changed}`);
}

function resolved(plain: Edit | undefined, text: string | undefined): ResolvedEdit {
  return { plain, response: { status: "done", text } };
}

/**
 * Replaces each response that repeats the previous string by a mark. A pipeline may ask for one large string hundreds
 * of times, and the replica's message would not fit with all the copies.
 */
export function withoutRepeats(edits: readonly AnyEdit[], responses: readonly EditResponse[]): EditResponse[] {
  let last: string | undefined;
  return responses.map((response, index) => {
    if (edits[index]?.kind !== "get-expire" || response.text === undefined) return response;
    if (response.text === last) return { status: "repeated", text: undefined };
    last = response.text;
    return response;
  });
}

/** The reverse of `withoutRepeats`. */
export function withRepeats(edits: readonly AnyEdit[], responses: readonly EditResponse[]): EditResponse[] {
  let last: string | undefined;
  return responses.map((response, index) => {
    if (response.status === "repeated") return { status: "done", text: last };
    if (edits[index]?.kind === "get-expire") last = response.text ?? last;
    return response;
  });
}
