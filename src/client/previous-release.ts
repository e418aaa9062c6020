/**
 * All that the client does only for the previous release. The next release raises the number, and deletes the rest.
 */

/** The oldest release of nodes that the client and the commands work with. */
export const PREVIOUS_RELEASE = "0.11.0";

/**
 * A Hocuspocus server of 0.11.0 batches its stateless messages only while all other servers have shown that they read
 * batches: by a hello that is not empty, and by a reply of this kind to its own hello.
 */
export const BATCH_READER = { hello: Uint8Array.of(1), replyKind: 3 } as const;

/** Its nodes refuse the timestamps of clients. So beside one of them, a put of a register is sent only once. */
export function takesStamps({ clusterVersion = 11 }: { readonly clusterVersion?: number | undefined }): boolean {
  return clusterVersion >= 12;
}

/** Whether one of its nodes has refused a timestamp. The client sends these until it learns that a member has gone back. */
export function isRefusalOfStamp({ detail }: { readonly detail: string }): boolean {
  return /^(unknown parameter|the body: unknown field) "actor"/.test(detail);
}

const UNKNOWN_EXPIRY =
  /^unknown parameter "(ttl|expiresAt)": a post takes|ttl: an op has none|unknown field "(expiresAt|touch)"/;

/** Its nodes refuse the expiry of a change, and a touch, in words that do not tell why. */
export function withUpgradeAdvice(detail: string, call: string): string {
  const isOld = UNKNOWN_EXPIRY.test(detail) || (call === "touch" && detail.includes("POST changes counters"));
  if (!isOld) return detail;
  return `this node runs ${PREVIOUS_RELEASE}, which has no touch, and in which only registers and siblings expire: upgrade all nodes first`;
}

/** Its nodes refuse `expiresAt` in a batch. So beside one of them, imports and rewinds send the time that is left. */
export const takesInstants: typeof takesStamps = takesStamps;
