/** The way to a cluster through `MurmurClient`: it chooses the nodes, and retries by itself where that is safe. */

import { MurmurClient, MurmurError } from "../../../src/client/client.js";
import { isEmptyContext } from "../../../src/core/crdt/causal-context.js";
import { utf8 } from "../../../src/util/bytes.js";
import { type Answer, contextText, type Door, REFUSALS, refusalOf, UNMET, viewOf, type Wish } from "./doors.js";

export function clientDoor(urls: readonly string[]): Door {
  const client = new MurmurClient({ nodes: urls });
  return {
    node: undefined,
    name: "client",
    ask: async (wish) => {
      try {
        return await throughClient(client, wish);
      } catch (error) {
        if (!(error instanceof MurmurError)) throw error;
        const { code, message, status = 0, mayHaveApplied } = error;
        // An earlier attempt may still be made.
        if (code === UNMET && mayHaveApplied) return { kind: "unknown", code };
        const refusal = refusalOf(status, `${code} ${message}`);
        if (refusal !== undefined) return { kind: "refused", code: refusal };
        if (status >= 400 && !REFUSALS.has(status)) return { kind: "wrong", code: `${status} ${message}` };
        return { kind: mayHaveApplied ? "unknown" : "refused", code };
      }
    },
    close: () => client.close(),
  };
}

async function throughClient(client: MurmurClient, wish: Wish): Promise<Answer> {
  const { kind, key, value, edit, level, timeoutMs, condition } = wish;
  const bucket = client.bucket(wish.bucket);
  if (kind === "read") {
    const found = await bucket.get(key, { consistency: level, timeoutMs });
    const one = found.value === undefined ? [] : [found.value];
    const values = found.siblings.length > 0 ? found.siblings.map((sibling) => sibling.value) : one;
    return viewOf(found.context, values.map(bytesOf));
  }
  const options = optionsOf(wish);
  if (edit !== undefined) {
    const changed =
      typeof edit.add === "number"
        ? await bucket.add(key, edit.add, options)
        : await bucket.editSet(key, edit as Exclude<typeof edit, { add: number }>, options);
    return viewOf(changed.context, [bytesOf({ value: changed.value })]);
  }
  if (condition !== undefined) {
    const version = condition === "absent" ? undefined : contextText({ ...wish, context: condition });
    // The client adds an idempotency key by itself.
    const changed = await bucket.compareAndSet(key, value, { consistency: level, timeoutMs, version });
    return changed.ok ? viewOf(changed.version, []) : { kind: "refused", code: UNMET };
  }
  const ttl = wish.ttlMs === undefined ? {} : { ttl: wish.ttlMs };
  const written =
    kind === "delete" ? await bucket.delete(key, options) : await bucket.put(key, value, { ...options, ...ttl });
  return viewOf(written.context, []);
}

function optionsOf(wish: Wish) {
  const { level, timeoutMs, context, idKey } = wish;
  return {
    consistency: level,
    timeoutMs,
    ...(isEmptyContext(context) ? {} : { context: contextText(wish) }),
    ...(idKey === undefined ? {} : { idempotencyKey: idKey }),
  };
}

/** Texts unchanged; values that the client has parsed, as JSON again. */
function bytesOf(value: unknown): Uint8Array {
  return utf8(typeof value === "string" ? value : JSON.stringify(value));
}
