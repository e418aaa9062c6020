/** A program that writes in bulk with the client of a build. It gets its order as JSON, and fails if any write does. */
import { randomBytes } from "node:crypto";
import type { MurmurClientOptions } from "../../src/client/client.js";
import { type Build, clientIn } from "../release/builds.js";
import { inFlight } from "../shared/closed-loop.js";

export interface WriterOrder {
  readonly build: Build;
  readonly client: MurmurClientOptions;
  readonly puts: number;
  readonly valueBytes: number;
  readonly callsInFlight: number;
  /** With more than one put, a call is a batch. */
  readonly putsPerCall: number;
}

const BUCKET = "events";
/** Keys are overwritten, so that the store hardly grows for the chores that follow. */
const PUTS_PER_KEY = 5;

const { build, client, puts, valueBytes, callsInFlight, putsPerCall }: WriterOrder = JSON.parse(process.argv[2] ?? "");
const db = new (await clientIn(build))(client);
const value = randomBytes(valueBytes).toString("base64").slice(0, valueBytes);
const keys = Math.max(putsPerCall, Math.ceil(puts / PUTS_PER_KEY));

function write(call: number): Promise<unknown> {
  const keyOf = (index: number) => `e${(call * putsPerCall + index) % keys}`;
  if (putsPerCall === 1) return db.bucket(BUCKET).put(keyOf(0), value);
  const writes = Array.from({ length: putsPerCall }, (_, index) => ({ bucket: BUCKET, key: keyOf(index), value }));
  return db.batch({ writes, partial: false });
}

const calls = Math.ceil(puts / putsPerCall);
const errors: unknown[] = [];
await inFlight(callsInFlight, calls, (call) => write(call).catch((error) => errors.push(error)));
await db.close();
if (errors.length > 0) {
  process.stderr.write(`${errors.length} of ${calls} calls failed. The last error: ${errors.at(-1)}\n`);
  process.exitCode = 1;
}
