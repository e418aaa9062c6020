/** The load of the bench `sessions`: many users, each with a few keys of their own, through `MurmurClient`. */
import { randomInt } from "node:crypto";
import { MurmurClient, type MurmurClientOptions } from "../../src/client/client.js";
import type { Session } from "../../src/client/sessions/types.js";
import type { LoadReport } from "../other-stores/load.js";
import { closedLoop, inFlight } from "../shared/closed-loop.js";
import { Tally } from "../shared/tally.js";

export type Work = "reads" | "read-back" | "puts" | "additions";
/** A level, or a kind of session. A session of writes is the recipe of docs/sessions.md. */
export type Way = "ONE" | "session" | "session of writes" | "QUORUM";

export interface Order {
  /** The client of the users who stay at one server. The first order writes their keys, before it measures. */
  readonly home: MurmurClientOptions;
  /** The servers among which the users of `read-back` move. */
  readonly servers: readonly MurmurClientOptions[];
  readonly users: number;
  readonly keysPerUser: number;
  readonly lanes: number;
  readonly work: Work;
  readonly way: Way;
  readonly lastingMs: number;
}

/** `tookMs` has the reads alone, if there are any. */
export interface Report extends LoadReport {
  readonly reads: number;
  readonly staleReads: number;
}

const VALUE = "v".repeat(100);
const AT_ONE = { w: "ONE" } as const;
const OF_WRITES = { remember: "writes" } as const;
const ELEMENTS = 8;
/** A lane of `read-back` has the keys of so many users in turn, so that no earlier write of a key is still on its way. */
const USERS_PER_LANE = 200;
const FILLING_AT_ONCE = 64;
const TIMEOUT_MS = 20_000;

type Buckets = Record<"registers" | "sets", ReturnType<Session["bucket"]>>;

class Users {
  private readonly home: MurmurClient;
  private readonly servers: readonly MurmurClient[];
  private readonly sessions: readonly Buckets[];
  private readonly sessionsOfWrites: readonly Buckets[];
  private readonly visits: number[] = [];
  private versions = 0;

  constructor(private readonly setup: Order) {
    const clientOf = (options: MurmurClientOptions) => new MurmurClient({ ...options, timeoutMs: TIMEOUT_MS });
    this.home = clientOf(setup.home);
    this.servers = setup.servers.map(clientOf);
    this.sessions = Array.from({ length: setup.users }, () => bucketsOf(this.home.session(undefined, AT_ONE)));
    this.sessionsOfWrites = this.sessions.map(() => bucketsOf(this.home.session([], OF_WRITES)));
  }

  /** Each session writes its keys, so that all its later calls have something to compare. */
  async fill(): Promise<this> {
    const { users, keysPerUser } = this.setup;
    await inFlight(FILLING_AT_ONCE, users * keysPerUser, async (index) => {
      const { registers, sets } = this.sessions[index % users] as Buckets;
      await registers.put(`key-${index}`, VALUE, { consistency: "ALL" });
      await this.sessionsOfWrites[index % users]?.registers.put(`key-${index}`, VALUE, { consistency: "ALL" });
      await sets.addTo(`key-${index}`, "0", { consistency: "ALL" });
    });
    return this;
  }

  async load({ work, way, lanes, lastingMs }: Order): Promise<Report> {
    const ofSessions = way === "session" ? this.sessions : this.sessionsOfWrites;
    const plain = isLevel(way) ? bucketsOf(this.home, way) : undefined;
    const tally = new ReadTally();
    const beginMs = performance.now();
    const isOver = () => performance.now() >= beginMs + lastingMs;
    const call = (lane: number) => {
      if (work === "read-back") return this.visit(lane, way, tally, isOver);
      const index = randomInt(this.setup.users * this.setup.keysPerUser);
      const { registers, sets } = plain ?? (ofSessions[index % this.setup.users] as Buckets);
      const key = `key-${index}`;
      if (work === "reads") return tally.read(() => registers.get(key), VALUE);
      return tally.time(() =>
        work === "puts" ? registers.put(key, VALUE) : sets.addTo(key, `${randomInt(ELEMENTS)}`),
      );
    };
    await closedLoop(lanes, { lastingMs }, (_, lane) => call(lane).catch((error) => tally.fail(error)));
    return { ...tally.report(), reads: tally.reads, staleReads: tally.staleReads };
  }

  /** A short session, which writes each of its keys and reads it back. A token carries it from server to server. */
  private async visit(lane: number, way: Way, tally: ReadTally, isOver: () => boolean): Promise<void> {
    const user = ((this.visits[lane] ?? 0) + 1) % USERS_PER_LANE;
    this.visits[lane] = user;
    let token = "";
    const cookies: string[] = [];
    const request = async <Result>(work: (bucket: Buckets["registers"]) => Promise<Result>) => {
      const server = this.servers[randomInt(this.servers.length)] as MurmurClient;
      if (isLevel(way)) return work(server.bucket("registers", { consistency: way }));
      if (way === "session of writes") {
        const session = server.session(cookies, OF_WRITES);
        const result = await work(session.bucket("registers"));
        const cookie = session.cookie();
        if (cookie !== undefined) cookies.push(cookie.value);
        return result;
      }
      const session = server.session(token, AT_ONE);
      const result = await work(session.bucket("registers"));
      token = session.token();
      return result;
    };
    for (let index = 0; index < this.setup.keysPerUser; index++) {
      const key = `visit-${lane}-${user}-${index}`;
      const value = `${++this.versions}`.padEnd(VALUE.length, "v");
      await request((bucket) => bucket.put(key, value));
      tally.answers++;
      await tally.read(() => request((bucket) => bucket.get(key)), value);
      if (isOver()) return;
    }
  }
}

function isLevel(way: Way): way is "ONE" | "QUORUM" {
  return way === "ONE" || way === "QUORUM";
}

function bucketsOf(source: Pick<Session, "bucket">, consistency?: string): Buckets {
  return { registers: source.bucket("registers", { consistency }), sets: source.bucket("sets", { consistency }) };
}

class ReadTally extends Tally {
  reads = 0;
  staleReads = 0;

  async read(call: () => Promise<{ readonly value?: unknown }>, written: string): Promise<void> {
    const { value } = await this.time(call);
    this.reads++;
    if (value !== written) this.staleReads++;
  }
}

let users: Promise<Users> | undefined;
process.on("message", async (order: Order) => {
  users ??= new Users(order).fill();
  process.send?.(await (await users).load(order));
});
process.once("disconnect", () => process.exit());
