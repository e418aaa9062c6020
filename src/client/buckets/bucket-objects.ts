/**
 * Batches and transactions take a bucket itself in place of its name. Its schema then validates what is written to it.
 */
import type { Levels } from "../checks/arguments.js";
import { badRequest } from "../errors.js";
import { SESSION_BUCKET_OBJECTS } from "../sessions/session.js";
import type { ClientDeps } from "../shared.js";
import { unlessAborted } from "../time/waiting.js";
import type { Abort } from "../types/options.js";
import { EDITS_REFUSAL, SchemaBucket } from "../values/schema.js";
import { ClientBucket } from "./bucket.js";

/** An item as a program without types may pass it. Whatever else is wrong with it is found later. */
type Item = { readonly bucket?: unknown; readonly key: string; readonly value?: unknown; readonly op?: unknown };
type List = "reads" | "writes" | "checks";

/** `place` begins the message of a refusal. */
export function bucketNameOf({ knownNodes }: ClientDeps, bucket: unknown, place: string): string {
  if (typeof bucket !== "object" || bucket === null) return bucket as string;
  if (bucket instanceof ClientBucket && bucket.shared.knownNodes === knownNodes) return bucket.name;
  if (SESSION_BUCKET_OBJECTS.has(bucket))
    throw badRequest(
      `${place}: this is the bucket of a session, which covers no batches or transactions; give it db.bucket(name)`,
    );
  // The bucket of another client may lie in another cluster.
  throw badRequest(`${place} takes the name of a bucket, or what db.bucket of the same client has returned`);
}

/**
 * Calls `use` with items that name their buckets, and have the outputs of their schemas as values. That happens at once
 * unless a schema is asynchronous, so the caller may change its objects as soon as the call has returned.
 */
export function withBucketNames<Items, Result>(
  shared: ClientDeps,
  given: object,
  lists: readonly List[],
  signal: Abort | undefined,
  use: (items: Items) => Promise<Result>,
): Promise<Result> {
  const typed = lists.filter((list) => itemsIn(given, list).some((item) => typeof item?.bucket === "object"));
  if (typed.length === 0) return use(given as Items);
  const named = typed.map((list) => itemsIn(given, list).map((item, at) => namedItem(shared, item, `${list}[${at}]`)));
  const goOn = (all: readonly unknown[]): Promise<Result> =>
    use({ ...given, ...Object.fromEntries(typed.map((list, at) => [list, all[at]])) } as Items);
  if (!named.flat().some((item) => item instanceof Promise)) return goOn(named);
  return unlessAborted(signal, Promise.all(named.map((items) => Promise.all(items)))).then(goOn);
}

function itemsIn(given: object, list: List): readonly Item[] {
  const items: unknown = Object(given)[list];
  return Array.isArray(items) ? items : [];
}

function namedItem(shared: ClientDeps, item: Item, place: string): Item | Promise<Item> {
  if (typeof item?.bucket !== "object") return item;
  const { bucket, key, value, op } = item;
  const named = { ...item, bucket: bucketNameOf(shared, bucket, place) };
  if (!(bucket instanceof SchemaBucket)) return named;
  if (op !== undefined && op !== null) throw badRequest(`${place}: ${EDITS_REFUSAL}`);
  const valid = value === undefined ? named : bucket.withValid(key, value, (output) => ({ ...named, value: output }));
  // Nobody awaits it if a later item is refused at once.
  if (valid instanceof Promise) valid.catch(() => {});
  return valid;
}

/** A batch has one level for its reads and one for its writes. It must not pass over that of a bucket in silence. */
export function checkOwnLevels(shared: ClientDeps, items: object, given: Levels): void {
  for (const kind of ["read", "write"] as const) {
    for (const { bucket } of given[kind] === undefined ? itemsIn(items, `${kind}s`) : []) {
      if (!(bucket instanceof ClientBucket) || bucket.shared.levels[kind] === shared.levels[kind]) continue;
      throw badRequest(
        `batch: the bucket ${bucket.name} has its own level of ${kind}s; give the batch a consistency, which counts for all its items`,
      );
    }
  }
}
