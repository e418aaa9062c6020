/**
 * Sends the load through `MurmurClient`, as a program does: the client chooses the node, hedges and retries.
 */
import { type Bucket, type GetOptions, MurmurClient, MurmurError, type PutOptions } from "../../client/client.js";
import type { SessionBucket } from "../../client/sessions/types.js";
import { scanStart } from "./mix.js";
import { keyName, type LoadPlan } from "./plan.js";
import { type ClientHedges, type LoadRequest, NO_VALUE, type OnEnded, type Sender } from "./sender.js";

/** Each session has keys of its own, and no more than it can remember. */
const KEYS_PER_SESSION = 1000;

export class ClientSender implements Sender {
  private readonly client: MurmurClient;
  private readonly bucket: Bucket;
  private readonly sessions: SessionBucket[] | undefined;
  private readonly reading: GetOptions;
  private readonly writing: PutOptions;

  constructor(plan: LoadPlan, hedge: string | undefined) {
    const { urls, token, ca, bucket, readLevel, writeLevel, timeoutMs, datacenter } = plan;
    this.client = new MurmurClient({ nodes: urls, timeoutMs, datacenter, ...(token && { token }), ...(ca && { ca }) });
    this.bucket = this.client.bucket(bucket);
    this.sessions = plan.inSessions ? [] : undefined;
    this.reading = { ...(readLevel && { consistency: readLevel }), ...(hedge && { hedge }) };
    this.writing = { ...(writeLevel && { consistency: writeLevel }), ...(hedge === "never" && { hedge }) };
  }

  get hedges(): ClientHedges {
    const { hedgesSent, hedgesWithoutBudget, hedgesWithoutSpare } = this.client.stats();
    return { sent: hedgesSent, withoutBudget: hedgesWithoutBudget, withoutSpare: hedgesWithoutSpare };
  }

  ask({ rank, value, scanKeys }: LoadRequest, _restMs: number, ended: OnEnded): void {
    const key = keyName(rank);
    const bucket = this.bucketFor(rank);
    const onError = (error: unknown) => ended(error instanceof MurmurError ? error.code : String(error));
    if (scanKeys !== undefined) this.scan(rank, scanKeys).then(() => ended(undefined), onError);
    else if (value === undefined) {
      bucket.get(key, this.reading).then((got) => ended(got.found ? undefined : NO_VALUE, got.replicas), onError);
    } else bucket.put(key, value, this.writing).then(() => ended(undefined), onError);
  }

  close(): void {
    void this.client.close();
  }

  private bucketFor(rank: number): SessionBucket {
    if (this.sessions === undefined) return this.bucket;
    const index = Math.floor(rank / KEYS_PER_SESSION);
    this.sessions[index] ??= this.client.session().bucket(this.bucket.name);
    return this.sessions[index];
  }

  /** A listing has no values, so a batch reads them. */
  private async scan(rank: number, limit: number): Promise<void> {
    const { name: bucket } = this.bucket;
    const { consistency, hedge } = this.reading;
    const { keys } = await this.bucket.keys({ after: scanStart(bucket, rank), limit, consistency });
    await this.client.batch({ reads: keys.map((key) => ({ bucket, key })), consistency, hedge, partial: false });
  }
}
