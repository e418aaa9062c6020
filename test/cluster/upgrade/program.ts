/**
 * A user's program that changes keys of every type, and knows exactly what the cluster must hold afterwards.
 *
 * It works in rounds. A step that fails is repeated until it is acknowledged, and counts once however often it is sent.
 * So what is stored follows from the number of rounds alone.
 */
import assert from "node:assert/strict";
import type { MurmurClient, MurmurError } from "../../../src/client/client.js";
import type { Release } from "./releases.js";

type Abilities = Pick<Release, "hasAgreement" | "hasExpiry">;

const BUCKETS = {
  users: { type: "register" },
  sessions: { type: "register" },
  carts: { type: "siblings" },
  visits: { type: "counter" },
  tags: { type: "set" },
  profiles: { type: "map" },
  timelines: { type: "row" },
} as const;
const AGREED_BUCKETS = { accounts: { type: "register", writes: "agreed" } } as const;
const EXPIRING_BUCKETS = { windows: { type: "counter" }, guests: { type: "set" }, drafts: { type: "map" } } as const;

/** The buckets of the program with this name. */
export function bucketsOf(name: string, { hasAgreement, hasExpiry }: Abilities, replication: number) {
  const buckets = Object.entries({
    ...BUCKETS,
    ...(hasAgreement && AGREED_BUCKETS),
    ...(hasExpiry && EXPIRING_BUCKETS),
  });
  return Object.fromEntries(buckets.map(([bucket, options]) => [`${name}-${bucket}`, { ...options, replication }]));
}

/** Errors that say that a node is away or slow. Any other one fails the test. */
const PASSING = ["unavailable", "draining", "timeout", "connection", "overloaded", "failed", "clock-skew"];
const STEP_MS_MAX = 20_000;
const TOMORROW_MS = Date.now() + 86_400_000;

/** Each round extends the expiring keys, so their expiry tells whether a round is missing. */
const expiryOf = (round: number) => new Date(TOMORROW_MS + 1000 * round);

export class Program {
  /** How many rounds are complete. */
  rounds = 0;
  /** How many calls failed and were repeated. */
  failures = 0;

  /** `name` is in the names of its buckets, so that programs can share a cluster. An upgrade replaces `db`. */
  constructor(
    public db: MurmurClient,
    private readonly name: string,
    private readonly abilities: Abilities,
  ) {}

  /** Makes one change of each type, and checks that reads show it. */
  async round(): Promise<void> {
    const { name } = this;
    const round = this.rounds + 1;
    const once = { idempotencyKey: `${name}-${round}` };
    const edit = { set: { round }, counters: { logins: 1 }, maps: { home: { set: { round } } } };
    const steps: (() => Promise<unknown>)[] = [
      () => this.bucket("users").put(`${name}-${round}`, { round }),
      () => this.bucket("visits").add(name, 1, once),
      () => this.bucket("tags").addTo(name, `tag-${round}`, once),
      () => this.bucket("profiles").editMap(name, edit, once),
      () => this.bucket("timelines").put(name, round, { sort: String(round).padStart(6, "0") }),
      async () => {
        const { context } = await this.bucket("carts").get(name);
        await this.bucket("carts").put(name, [round], { context });
      },
      async () => {
        await this.bucket("sessions").put(`${name}-${round}`, "open");
        await this.bucket("sessions").delete(`${name}-${round}`);
      },
    ];
    if (this.abilities.hasAgreement) steps.push(() => this.raiseAccount(round));
    if (this.abilities.hasExpiry) steps.push(...this.expiringSteps(round));
    await Promise.all(steps.map((step) => this.repeated(step)));
    this.rounds = round;
    await this.repeated(() => this.checkValues("QUORUM"));
  }

  /** Checks all that the program has written, at every owner. */
  async check(): Promise<void> {
    const { db, name } = this;
    const rounds = Array.from({ length: this.rounds }, (_, index) => index + 1);
    const keys = rounds.map((round) => `${name}-${round}`);
    const keysIn = async (bucket: string) => (await Array.fromAsync(this.bucket(bucket).eachKey())).sort();
    await this.repeated(async () => {
      await this.checkValues("ALL");
      assert.deepEqual(await keysIn("users"), keys.toSorted(), `${name}: the list of users`);
      assert.deepEqual(await keysIn("sessions"), [], `${name}: deleted sessions`);
      const cells = (await Array.fromAsync(this.bucket("timelines").eachCell(name, { consistency: "ALL" }))).map(
        ({ value }) => value,
      );
      assert.deepEqual(cells, rounds, `${name}: the cells of its row`);
      const { reads } = await db.batch({
        reads: keys.map((key) => ({ bucket: `${name}-users`, key })),
        consistency: "ALL",
      });
      for (const [index, read] of reads.entries()) {
        if (!read.ok) throw read.error;
        assert.deepEqual(read.value, { round: index + 1 }, keys[index]);
      }
    });
  }

  private async checkValues(consistency: "QUORUM" | "ALL"): Promise<void> {
    const { name, rounds: round } = this;
    const reads = await Promise.all([
      this.bucket("users").get(`${name}-${round}`, { consistency }),
      this.bucket("sessions").get(`${name}-${round}`, { consistency }),
      this.bucket("visits").count(name, { consistency }),
      this.bucket("profiles").fields(name, { consistency }),
      this.abilities.hasAgreement ? this.bucket("accounts").get(name) : { value: round },
    ]);
    const expected = [{ round }, undefined, round, { round, logins: round, home: { round } }, round];
    const values = reads.map(({ value }) => value);
    assert.deepEqual(values, expected);
    const tags = Array.from({ length: round }, (_, index) => `tag-${index + 1}`);
    assert.deepEqual((await this.bucket("tags").elements(name, { consistency })).value.toSorted(), tags.sort());
    // A put that timed out may arrive after its repetition, and is then a sibling.
    const { value, siblings } = await this.bucket("carts").get<number[]>(name, { consistency });
    const carts = [value, ...siblings.map((sibling) => sibling.value)];
    assert.ok(carts.flat().includes(round), `${name}: the cart of round ${round} is not among ${carts}`);
    if (this.abilities.hasExpiry) await this.checkExpiring(consistency);
  }

  private expiringSteps(round: number): (() => Promise<unknown>)[] {
    const { name } = this;
    const expiresAt = expiryOf(round);
    const options = { idempotencyKey: `${name}-${round}`, expiresAt };
    return [
      () => this.bucket("windows").add(name, 1, options),
      () => this.bucket("guests").addTo(name, `guest-${round}`, options),
      // Only a touch extends the map.
      async () => {
        await this.bucket("drafts").editMap(name, { set: { round } }, { ...options, expiresAt: expiryOf(0) });
        assert.ok(await this.bucket("drafts").touch(name, { expiresAt }), `${name}: its draft is missing`);
      },
    ];
  }

  private async checkExpiring(consistency: "QUORUM" | "ALL"): Promise<void> {
    const { name, rounds: round } = this;
    const [window, guests, draft] = await Promise.all([
      this.bucket("windows").count(name, { consistency }),
      this.bucket("guests").elements(name, { consistency }),
      this.bucket("drafts").fields(name, { consistency }),
    ]);
    assert.deepEqual([window.value, guests.value.length, draft.value], [round, round, { round }]);
    for (const { expiresAt } of [window, guests, draft]) assert.deepEqual(expiresAt, expiryOf(round));
  }

  private bucket(bucket: string) {
    return this.db.bucket(`${this.name}-${bucket}`);
  }

  private async raiseAccount(round: number): Promise<void> {
    const accounts = this.bucket("accounts");
    for (;;) {
      const { value = 0, version } = await accounts.get<number>(this.name);
      if (value === round) return;
      assert.equal(value, round - 1, `${this.name}: its account`);
      if ((await accounts.compareAndSet(this.name, round, { version })).ok) return;
    }
  }

  private async repeated(step: () => Promise<unknown>): Promise<void> {
    const untilMs = performance.now() + STEP_MS_MAX;
    for (;;) {
      try {
        await step();
        return;
      } catch (error) {
        if (!PASSING.includes((error as MurmurError).code) || performance.now() > untilMs) throw error;
        this.failures++;
      }
    }
  }
}
