/**
 * The buckets that an adapter needs. They are checked before the first request, because a bucket that the cluster does not
 * name takes writes too, as a register: each update would replace the one before.
 */
import type { MurmurClient } from "../client.js";
import { badRequest, MurmurError } from "../errors.js";
import { CALL } from "./retry.js";

export interface NeededBucket {
  readonly name: string;
  readonly type: "register" | "siblings" | "row";
  readonly isAgreed: boolean;
}

/** Throws unless the options of an adapter have a client. */
export function checkClient(adapter: string, options: { readonly client?: MurmurClient } | undefined): void {
  if (typeof options?.client?.describeBucket === "function") return;
  throw badRequest(`${adapter} needs a client, as in new ${adapter}({ client: new MurmurClient({ nodes }) })`);
}

/** Returns a function that rejects unless the buckets are right. Once they were, it asks no more. */
export function bucketCheck(client: MurmurClient, needed: readonly NeededBucket[]): () => Promise<void> {
  let checked: Promise<void> | undefined;
  return () => {
    checked ??= check(client, needed).catch((error: unknown) => {
      checked = undefined;
      throw error;
    });
    return checked;
  };
}

async function check(client: MurmurClient, needed: readonly NeededBucket[]): Promise<void> {
  const wrong: NeededBucket[] = [];
  for (const bucket of needed) {
    const {
      type,
      cells = "register",
      writes,
      ttlMs,
    } = await client.describeBucket(bucket.name, { timeoutMs: CALL.timeoutMs });
    const fits = type === bucket.type && cells === "register" && (writes === "agreed") === bucket.isAgreed;
    if (!fits || ttlMs !== undefined) wrong.push(bucket);
  }
  if (wrong.length === 0) return;
  const detail = [
    "the cluster lacks buckets for documents, or has them with another type or a ttl. Add to cluster.yaml:",
    "buckets:",
    ...wrong.map(({ name, type, isAgreed }) => `  ${name}: { type: ${type}${isAgreed ? ", writes: agreed" : ""} }`),
    "or, while it runs:",
    ...wrong.map(
      ({ name, type, isAgreed }) =>
        `  await db.createBucket('${name}', { type: '${type}'${isAgreed ? ", writes: 'agreed'" : ""} })`,
    ),
    "That works only for new names: a bucket that was created or has held a key keeps its type. The option `buckets` chooses other names.",
  ].join("\n");
  throw new MurmurError({ code: "wrong-buckets", detail });
}
