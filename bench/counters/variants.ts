/**
 * The ways to increment counters that the bench "counter" compares, from one request per increment to batches.
 *
 * The application makes single increments: by 1, of a counter that it names. A caller waits for its answer before it
 * makes the next call.
 */

export type CallKind =
  /** `add`: one promise per increment. */
  | "add"
  /** `batch`: one row per increment in the request, each with its own result. */
  | "rows"
  /** `addMany`: one promise for many increments, which are added up before they are sent. */
  | "many"
  /** `addMany` with an idempotency key, retried until every increment is known to count. */
  | "named";

export interface Arm {
  readonly name: string;
  readonly bucket: string;
  readonly kind: CallKind;
  /** The bucket's `coalesce`: how long coordinators wait for more increments. */
  readonly coalesce: string | undefined;
  /** How long the client waits for more increments. */
  readonly coalesceMs: number;
  readonly callers: "singles" | "batches" | "large" | "named";
}

const WINDOW = "5ms";

export const ARMS: readonly Arm[] = [
  arm("a request each", "single", "add", { coalesce: undefined }),
  arm("+ coordinators coalesce", "coalesced", "add", {}),
  arm("+ clients coalesce", "promised", "add", { coalesceMs: 5 }),
  arm("batches of rows", "rows", "rows", {}),
  arm("addMany", "many", "many", {}),
  arm("addMany, larger calls", "large", "many", { callers: "large" }),
  arm("addMany, Idempotency-Key", "named", "named", { callers: "named" }),
];

function arm(name: string, bucket: string, kind: CallKind, more: Partial<Arm>): Arm {
  return {
    name,
    bucket,
    kind,
    coalesce: WINDOW,
    coalesceMs: 0,
    callers: kind === "add" ? "singles" : "batches",
    ...more,
  };
}
