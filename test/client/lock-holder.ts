/**
 * A process that takes the lock `daily` and reports it. Its arguments are a ttl and the addresses of nodes. When it gets a message, it writes the key `report` with its fencing
 * token, renews its lock, and reports the outcome of both.
 */
import { once } from "node:events";
import { MurmurClient, MurmurError } from "../../src/client/client.js";

export interface HolderReport {
  readonly token: number;
  readonly written?: string;
  readonly renewed?: string;
  /** Whether the signal has fired at the end. */
  readonly isAborted?: boolean;
}

const outcomeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "ok",
    (error) => (error instanceof MurmurError ? error.code : String(error)),
  );

const [ttl = "", ...nodes] = process.argv.slice(2);
const db = new MurmurClient({ nodes, timeoutMs: 10_000 });
const held = await db.bucket("locks").lock("daily", { ttl });
const report = (more: Partial<HolderReport>) => process.send?.({ token: held.token, ...more });
report({});
await once(process, "message");
const written = await outcomeOf(db.bucket("jobs").put("report", "late", { fence: held.token }));
const renewed = await outcomeOf(held.renew());
report({ written, renewed, isAborted: held.signal.aborted });
process.disconnect?.();
await db.close();
