/**
 * Users: keys that are overwritten, deleted and written again, with an index and a reader of their feed. They never expire,
 * so a deleted value that comes back after its tombstone was collected shows here.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Bucket } from "../../src/client/types/bucket-types.js";
import { fraction, happens } from "../../src/util/seeded-random.js";
import { checkedGet, forAll, type Load, type LoadParts, TEXT, type Versioned, zipfian } from "./load.js";
import { Registers, type Versions } from "./model.js";
import { TIMEOUT_MS } from "./waits.js";

const TEAMS = 500;
const TEAM_USERS = 10;
const DELETED_SHARE = 0.25;
const CATCH_UP_MS_MAX = 30_000;

interface User {
  readonly key: string;
  readonly team: number;
  /** The time by which the calls of all writes so far have ended. */
  quietMs: number;
}

export class Users implements Load {
  /** By how much the feed's reader was behind at its last change. */
  feedLagMs = 0;
  private readonly bucket: Bucket;
  private readonly model: Registers;
  private readonly teams: readonly User[][];
  private readonly draw: () => User;
  /** The versions that the feed has delivered. */
  private readonly mirror = new Map<string, number | undefined>();
  /** The mirror has all writes that ended before this time. */
  private mirroredMs = Number.NEGATIVE_INFINITY;
  private readonly closing = new AbortController();
  private following: Promise<void> | undefined;

  constructor(private readonly parts: LoadParts) {
    this.bucket = parts.db.bucket("users");
    this.model = new Registers("users", parts.checks);
    this.teams = Array.from({ length: Math.ceil(TEAMS * parts.scale) }, (_, team) =>
      Array.from({ length: TEAM_USERS }, (_, index) => ({ key: `user-${team}-${index}`, team, quietMs: 0 })),
    );
    this.draw = zipfian(parts.random, this.teams.flat());
  }

  async fill(): Promise<void> {
    this.following = this.follow();
    await forAll(this.teams.flat(), (user) => this.write(user));
    await forAll([0], (team) => this.find(team));
  }

  async operate(): Promise<void> {
    const user = this.draw();
    const { key } = user;
    if (user.quietMs < this.mirroredMs)
      await this.model.read([key], async () => new Map([[key, this.mirror.get(key)]]), { subject: "feed" });
    const choice = fraction(this.parts.random);
    if (choice < 0.6) await this.write(user);
    else if (choice < 0.9) await checkedGet(this.bucket, this.model, key);
    else await this.find(user.team);
  }

  sweep(): Record<string, number> {
    return { users: this.model.sweep() };
  }

  async audit(): Promise<void> {
    const stored = new Map<string, number | undefined>();
    await forAll(this.teams.flat(), async ({ key }) => stored.set(key, await checkedGet(this.bucket, this.model, key)));
    const indexed = new Map<string, number | undefined>();
    await forAll([...this.teams.keys()], async (team) => {
      for (const [key, version] of await this.query(team)) indexed.set(key, version);
    });
    this.compare("index", indexed, stored);
    const untilMs = performance.now() + CATCH_UP_MS_MAX;
    const isBehind = () => [...stored].some(([key, version]) => this.mirror.get(key) !== version);
    while (isBehind() && !this.closing.signal.aborted && performance.now() < untilMs) await sleep(100);
    this.compare("feed", this.mirror, stored);
  }

  async close(): Promise<void> {
    this.closing.abort();
    await this.following;
  }

  private write(user: User): Promise<void> {
    const { bucket, model } = this;
    const { key, team } = user;
    user.quietMs = performance.now() + TIMEOUT_MS;
    if (happens(this.parts.random, DELETED_SHARE)) return model.delete([key], () => bucket.delete(key));
    return model.put(key, (version) => bucket.put(key, { team, version, text: TEXT }));
  }

  private find(team: number): Promise<void> {
    const keys = (this.teams[team] ?? []).map(({ key }) => key);
    return this.model.read(keys, () => this.query(team), { subject: "index", mayMissChanging: true });
  }

  private async query(team: number): Promise<Versions> {
    const found = new Map<string, number | undefined>();
    for await (const { key, value } of this.bucket.index<Versioned>("byTeam").each({ equal: [team] }))
      found.set(key, value?.version);
    return found;
  }

  private compare(subject: string, found: Versions, stored: Versions): void {
    for (const [key, version] of stored) {
      const fault = `${key} has version ${found.get(key) ?? "none"}, but a read finds ${version ?? "none"}`;
      this.parts.checks.note(subject, found.get(key) === version ? undefined : fault);
    }
  }

  private async follow(): Promise<void> {
    const { signal } = this.closing;
    try {
      // A reader that began anew would hide what it has missed, so an expired cursor is a failure.
      for await (const change of this.bucket.changes<Versioned>({ signal, reset: false })) {
        if (change.kind === "put" || change.kind === "delete") this.mirror.set(change.key, change.value?.version);
        this.feedLagMs = change.lagMs;
        // The lag is that of the moment when the node made the page.
        this.mirroredMs = performance.now() - change.lagMs - TIMEOUT_MS;
      }
    } catch (error) {
      if (!signal.aborted) this.parts.checks.note("feed", `the reader has ended: ${error}`);
    }
  }
}
