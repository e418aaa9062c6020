/**
 * The type of a request that is built field by field. With `satisfies Complete<…>`, the literal must name the optional
 * fields too, except those in `LeftOut`. So a new option cannot be dropped in silence on its way to the node.
 */
import type { EveryField } from "../../util/every-field.js";

export type Complete<Request, LeftOut extends keyof Request = never> = Request &
  EveryField<Request, LeftOut | (SetByCore & keyof Request)>;

/** The node fills these fields for itself, so no client can ask for them. */
type SetByCore =
  "restarts" | "known" | "isRescue" | "found" | "raise" | "follows" | "further" | "arrival" | "sender" | "followers";

/** budgeted-reads.ts adds these fields to every read. */
export type SetByBudget = "allowance" | "checkedAtVersion";
