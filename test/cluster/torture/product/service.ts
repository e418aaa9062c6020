/**
 * An application in one datacenter, built as docs/consistency.md recommends for several. It has buckets of its own, and each
 * key has one writer whose values rise. So its checks need no model. They wait for what must work, and time nothing.
 */
import { type MurmurClient, MurmurError } from "../../../../src/client/client.js";
import type { Drawn } from "./coverage.js";
import { type Doors, errorOf } from "./doors.js";
import type { Operator } from "./operator.js";
import { AT_HOME, countsOf } from "./regions.js";
import { all } from "./requests.js";
import { type Site, Violation } from "./site.js";

const SERVICE_BUCKETS = {
  profiles: { feed: true },
  logins: { writes: "agreed" },
  people: { replication: countsOf(AT_HOME) },
  wallets: { writes: "agreed", replication: countsOf(AT_HOME) },
} as const;

/** Some calls are meant to fail, and may do so only by their timeout. */
const TIMEOUT_MS = 4000;

/** A loop over a feed waits through an outage. */
const LOOP_MS_MAX = 15_000;

/** A profile that a visitor has saved, with what the browser keeps. */
export interface Saved {
  readonly key: string;
  readonly value: number;
  readonly token: string;
}

export class Service {
  private readonly site: Site;
  private readonly doors: Doors;
  /** What the feed has delivered. */
  private readonly cache = new Map<string, number>();
  private readonly ending = new AbortController();
  private following: Promise<void> | undefined;

  constructor(
    private readonly operator: Operator,
    readonly datacenter: string,
    /** The prefix of all keys of one step. */
    private readonly tenant: string,
    fallbacks?: readonly string[],
  ) {
    this.site = operator.site;
    const [id] = this.site.cluster.idsIn(datacenter).filter((each) => this.site.cluster.member(each).isUp);
    const options = { timeoutMs: TIMEOUT_MS, onlyGivenNodes: false, fallbacks };
    this.doors = this.site.doors(`service in ${datacenter}`, id as string, options);
  }

  /** Repeats a call until it succeeds. */
  insist<Result>(check: string, method: Drawn<"client">, call: (db: MurmurClient) => Promise<Result>): Promise<Result> {
    return this.site.insist(`${check}: in ${this.datacenter}`, () => this.doors.client(method, call));
  }

  /** Resolves to undefined if the call fails. */
  attempt<Result>(method: Drawn<"client">, call: (db: MurmurClient) => Promise<Result>): Promise<Result | undefined> {
    return unlessFailed(this.doors.client(method, call));
  }

  async start(): Promise<void> {
    await this.insist("start of a service", "ready", (db) => db.ready());
    for (const [name, settings] of Object.entries(SERVICE_BUCKETS))
      await this.insist("start of a service", "createBucket", (db) => db.createBucket(name, settings));
  }

  /** Keeps the cache in step with the feed, until `end`. */
  follow(): void {
    const { signal } = this.ending;
    const read = async (db: MurmurClient) => {
      for await (const change of db.bucket<number>("profiles").changes({ prefix: this.tenant, signal })) {
        if (change.kind === "reset") this.cache.clear();
        if (change.kind !== "put") continue;
        const [before = 0, value] = [this.cache.get(change.key), change.value as number];
        if (value < before) throw this.violation("feed", `${change.key} has gone back from ${before} to ${value}`);
        this.cache.set(change.key, value);
      }
    };
    this.following = this.site.guard(() =>
      this.insist("feed", "changes", (db) => read(db).catch((error) => signal.aborted || Promise.reject(error))),
    );
  }

  async end(): Promise<void> {
    this.ending.abort();
    await this.following;
    await this.doors.close();
  }

  /** Saves this datacenter's profile in a new session. */
  save(): Promise<Saved> {
    const key = `${this.tenant}${this.datacenter}`;
    return this.insist("write in a session", "session", async (db) => {
      const [session, value] = [db.session(undefined, { remember: "writes" }), this.site.nextId()];
      await session.bucket("profiles").put(key, value);
      this.operator.say(`the service in ${this.datacenter} has saved ${value} as ${key}`);
      return { key, value, token: session.token() };
    });
  }

  /** The visitor gets and lists the profile. That may fail, but must not miss it. */
  async visit(db: MurmurClient, { key, value, token }: Saved): Promise<true> {
    const profiles = () => db.session(token, { remember: "writes" }).bucket<number>("profiles");
    const { value: found = 0 } = await profiles().get(key);
    if (found < value) throw this.violation("session", `${key} has ${found} after its visitor has saved ${value}`);
    const keys = await all(profiles().eachKey({ prefix: this.tenant }));
    if (!keys.includes(key)) throw this.violation("session", `${key} is not listed after its visitor has saved it`);
    return true;
  }

  expectInFeed({ key, value }: Saved): Promise<void> {
    return this.site.until("feed of a service", async () =>
      (this.cache.get(key) ?? 0) >= value ? undefined : `in ${this.datacenter}, ${key} has not come with ${value}`,
    );
  }

  /** Whether a reader that does not follow the feed ends as if it had caught up. */
  async claimsToHaveCaughtUp(): Promise<boolean> {
    const options = { prefix: this.tenant, follow: false };
    const read = (signal: AbortSignal) =>
      this.doors.client("changes", (db) => all(db.bucket("profiles").changes({ ...options, signal })));
    return (await unlessFailed(limited(read))) !== undefined;
  }

  /** Waits until a read without a session finds the profile. */
  expectInStore({ key, value }: Saved): Promise<void> {
    return this.site.until("arrival", async () => {
      const { value: found = 0 } = await this.doors.client("get", (db) => db.bucket<number>("profiles").get(key));
      return found >= value ? undefined : `in ${this.datacenter}, ${key} has ${found} in place of ${value}`;
    });
  }

  /** A new watch must begin with what this datacenter has acknowledged. */
  expectInWatch({ key, value }: Saved): Promise<void> {
    const watch = async (db: MurmurClient, signal: AbortSignal) => {
      for await (const change of db.bucket<number>("profiles").watch(key, { signal })) {
        if (change.kind === "put" && (change.value as number) >= value) return;
        throw this.violation("watch", `${key} begins with ${JSON.stringify(change)} in place of ${value}`);
      }
    };
    return this.insist("watch", "watch", (db) => limited((signal) => watch(db, signal)));
  }

  violation(check: string, sentence: string): Violation {
    return new Violation(`${check}: in ${this.datacenter}, ${sentence}`);
  }
}

function unlessFailed<Result>(call: Promise<Result>): Promise<Result | undefined> {
  return call.catch((error) => (error instanceof MurmurError ? undefined : Promise.reject(error)));
}

async function limited<Result>(loop: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
  const signal = AbortSignal.timeout(LOOP_MS_MAX);
  try {
    return await loop(signal);
  } catch (error) {
    throw error === signal.reason ? errorOf({ code: "timeout", detail: "the loop has not ended" }) : error;
  }
}
