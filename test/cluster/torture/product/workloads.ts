/**
 * The programs that use the cluster throughout an episode: one for each door, a reader of feeds, and one of indexes. Each
 * sends one request at a time, but for the heavy caller (heavy.ts). The model checks every answer.
 *
 * They are slow, so that many episodes fit on a machine. While an action is under way they hurry, because faults lie where
 * a request meets an action.
 *
 * Each request draws its consistency level. A level that is not met shows only while replicas differ, so a program reads
 * what it has written at once, on the other side of the laggard's slow links.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { MurmurError } from "../../../../src/client/client.js";
import { below, happens, pick, type Random, SeededRandom } from "../../../../src/util/seeded-random.js";
import {
  type Bucket,
  type BucketKind,
  hasValues,
  isAgreed,
  isRegional,
  kindOf,
  msOf,
  spanOf,
  TABLE,
  TTLS,
  traitsOf,
  writesLocally,
} from "./buckets.js";
import type { Doors } from "./doors.js";
import {
  BRIEF,
  COUNTER_BITS,
  documentOf,
  type Item,
  LETTERS,
  lifeOf,
  PRESENT,
  type Shape,
  slotOf,
  storedNameOf,
} from "./entries.js";
import type { Gate } from "./gate.js";
import { bearsHeavyCaller, sendHeavyBurst } from "./heavy.js";
import { drawLevel, type Level, reachOf, type Strength } from "./levels.js";
import { Mirror } from "./mirror.js";
import { type Effect, nowMs, type Terms, WHOLE_BUCKET } from "./model.js";
import {
  type DataWorkload,
  find,
  type Place,
  type Put,
  scanOrQuery,
  type Visitor,
  WAYS,
  type Way,
  type Ways,
  walk,
} from "./requests.js";
import { MARK } from "./residency.js";
import { drawHold, FOCUS_SHARE, type Workload } from "./script.js";
import type { Site } from "./site.js";
import { StampCheck } from "./written.js";

const PAUSE_MS: Readonly<Record<Workload, number>> = {
  client: 120,
  session: 240,
  http: 120,
  redis: 150,
  dynamodb: 200,
  command: 500,
  feed: 600,
  index: 600,
  heavy: 2000,
};
/** In a hurry, pauses are this much shorter. */
const HURRY_FACTOR = 30;
const HURRY_MS_MAX = 600;
const TIMEOUT_MS = 3000;
const KEYS = 8;
/** Only the first keys are written at ONE. Little is promised after such a write, which would blunt the other checks. */
const WEAK_KEYS = 3;
/**
 * In the other kinds, "a removal that has missed a write can uncover an earlier value" (docs/types.md), as one at ONE or in
 * another datacenter may. The model has one value for each slot, and cannot express that.
 */
const WEAKLY_REMOVED: readonly BucketKind[] = ["register", "row", "set"];
/** The kinds whose puts and deletes the client repeats without an idempotency key. */
const REPEATED: readonly BucketKind[] = ["register", "row"];
const PARTS = ["a", "b", "c", "d"];
const BRIEF_TTL = "3s";
const SHARES = { read: 0.3, remove: 0.12, transact: 0.35, wholeRow: 0.3, element: 0.6, ownTtl: 0.3, brief: 0.05 };
/** Of the writes in buckets that have a touch, these shares go to a key of their own, and only touch a shared key. */
const LIFE_SHARES = { ownKey: 0.15, touch: 0.05 };
/** This share of the gets of registers, cells and siblings asks when each value was written. */
const WRITTEN_SHARE = 0.2;
/** This share of the client's turns lists a whole bucket with its values, in pages of one of these sizes. */
const WALK_SHARE = 0.05;
const WALK_LIMITS = [13, 1000];
const CALLER_SHARES = { atLaggard: 0.25, pinned: 0.7, fallingBack: 0.3, newVisitor: 0.03, levelInSession: 0.2 };
/** These use only the client, which can fall back to another datacenter. */
const FALLING_BACK: readonly string[] = ["client", "session", "feed", "index"];
const BURST_CALLERS: Readonly<Partial<Record<Workload, number>>> = {
  client: 32,
  session: 8,
  http: 8,
  redis: 6,
  command: 2,
};
const BURST_TURNS = 3;
const BURST_TIMEOUT_MS = 6000;
/** Registers have the most paths through a node. */
const BURST_REGISTER_SHARE = 0.6;

/** One request of a workload. */
interface Turn {
  readonly workload: Workload;
  readonly bucket: Bucket;
  readonly doors: Doors;
  readonly random: Random;
  readonly isHeld?: boolean;
  readonly visitor?: Visitor | undefined;
  /** Set in a burst, whose turns always write. */
  readonly ownKey?: string;
  /** The doors through which a write is read back. */
  readonly farDoors?: Doors | undefined;
  /** The gate before `doors` that breaks the connection of the turn's first write. */
  readonly breakingGate?: Gate;
}

export class Workloads {
  readonly mirrors = new Map<string, Mirror>();
  private readonly stopped = new Set<string>();
  private readonly stoppedForRedis = new Set<string>();
  /** The requests under way, each with the buckets that it may use. */
  private readonly open = new Map<Promise<void>, readonly string[]>();
  private readonly increments = new Map<string, number>();
  private readonly opened = new Map<string, Doors>();
  private readonly stamps = new StampCheck();
  private hurryUntilMs = 0;
  private wakeUp = new AbortController();
  private loops: Promise<void>[] = [];
  private isOver = false;

  constructor(private readonly site: Site) {
    for (const name of site.buckets.keys()) this.mirrors.set(name, new Mirror(name));
  }

  begin(): void {
    this.loops = this.site.script.workloads.map((workload) => this.loop(workload));
  }

  /**
   * Lets many callers write and read back at the same time, each with a key of its own. The loops alone are too slow to
   * try each level of each door, above all on a busy machine.
   */
  async burst(): Promise<void> {
    const { site } = this;
    const call = async (workload: Workload, number: number) => {
      const random = new SeededRandom(`${site.script.seed}/${workload}/${number}`);
      const usable = [...site.buckets.values()].filter((each) => !isAgreed(each) && canUse(workload, each));
      const registers = usable.filter(({ settings }) => kindOf(settings) === "register");
      const bucket = pick(random, happens(random, BURST_REGISTER_SHARE) ? registers : usable);
      const turn = { workload, bucket, random, visitor: this.newVisitor(workload, random), ownKey: workload + number };
      // Callers cannot share a connection of Redis' protocol.
      const caller = workload === "redis" ? turn.ownKey : `${workload} in a burst`;
      for (let count = 0; count < BURST_TURNS; count++)
        await this.take({ ...turn, ...this.drawDoors(caller, random, BURST_TIMEOUT_MS) });
    };
    const callsOf = (workload: Workload) =>
      Array.from({ length: BURST_CALLERS[workload] ?? 0 }, (_, number) => call(workload, number));
    await Promise.all(site.script.workloads.flatMap(callsOf));
  }

  async end(): Promise<void> {
    this.isOver = true;
    await Promise.all([this.site.release(), ...this.loops, ...this.open.keys()]);
  }

  async hurrying<Result>(work: () => Promise<Result>): Promise<Result> {
    this.hurryUntilMs = performance.now() + HURRY_MS_MAX;
    this.wakeUp.abort();
    this.wakeUp = new AbortController();
    try {
      return await work();
    } finally {
      this.hurryUntilMs = 0;
    }
  }

  /** Stops the programs of these buckets for the time of `work`, where the manual tells an operator to. */
  async without(names: readonly string[], work: () => Promise<void>, only?: "redis"): Promise<void> {
    const stopped = only === undefined ? this.stopped : this.stoppedForRedis;
    for (const name of names) stopped.add(name);
    const open = [...this.open].filter(([, used]) => used.some((name) => names.includes(name)));
    // A held transaction of another bucket may write these too.
    await Promise.all([this.site.release(), ...open.map(([request]) => request)]);
    await work();
    for (const name of names) stopped.delete(name);
  }

  /** Sends a write of each workload that can use this bucket, and holds it until `released`. */
  async hold(bucket: Bucket, random: Random, released: Promise<unknown>): Promise<void> {
    const { site } = this;
    await this.breakConnection(bucket, new SeededRandom(random.u32()));
    for (const workload of site.script.workloads) {
      if (!(workload in WAYS) || !canUse(workload, bucket)) continue;
      const { point, givesUp } = drawHold(random);
      const id = pick(random, site.cluster.ids);
      const gate = await site.gateBefore(id, point);
      const doors = site.doors(`held ${workload} at ${id}`, id, { url: gate.url });
      site.note(`a write of ${workload} at ${id} is held before its ${point}${givesUp ? ", and given up" : ""}`);
      const visitor = this.newVisitor(workload, random);
      await Promise.race([gate.caught, this.take({ workload, bucket, doors, random, visitor, isHeld: true })]);
      if (givesUp) gate.giveUp();
      void released.then(() => gate.release());
    }
  }

  /** Lets a client lose its connection during the write of a register or a cell, in this bucket if it has them. */
  private async breakConnection(wanted: Bucket, random: Random): Promise<void> {
    const { site } = this;
    // If clocks differ and nodes stamp the attempts, "a delayed attempt can replace a later value" (docs/guarantees.md).
    if (!site.script.workloads.includes("client") || site.script.steps.some(({ kind }) => kind === "clock")) return;
    const isRepeated = (each: Bucket) => this.mayUse("client", each) && REPEATED.includes(kindOf(each.settings));
    const bucket = [wanted, ...site.buckets.values()].find(isRepeated);
    if (bucket === undefined) return;

    const id = pick(random, site.cluster.ids);
    const breakingGate = await site.gateBefore(id, pick(random, ["head", "answer"] as const));
    const doors = site.doors(`cut client at ${id}`, id, { url: breakingGate.url, timeoutMs: TIMEOUT_MS });
    await this.take({ workload: "client", bucket, doors, random, breakingGate });
  }

  /** The client repeats the write whose connection breaks, and writes once more. Only then the first attempt goes on. */
  private async writeAcrossBreak(turn: Turn, gate: Gate): Promise<void> {
    const { bucket, doors, random } = turn;
    const shape = traitsOf(kindOf(bucket.settings)).shape as Shape;
    const place = { ...this.placeOf(turn, shape, "cut"), consistency: "QUORUM" } as const;
    const removed = pick(random, ["neither", "first", "second"] as const);
    try {
      // The client repeats a write only if it knows the bucket's type and the cluster's clock.
      await doors.client("ready", (db) => db.ready());
      void gate.caught.then(() => gate.breakConnection());
      await this.write(turn, shape, place, removed === "first");
      await this.write(turn, shape, place, removed === "second");
    } finally {
      await gate.release();
    }
    const fetch = () => pick(random, waysOf("client").read)(doors, place);
    const terms = termsOf(turn, place.consistency, "read");
    await this.site.read("read after a broken connection", bucket, slotOf(place.key, place.sort), fetch, terms);
    this.site.tally.count("client writes across a broken connection");
  }

  /** Writes a key that no workload deletes, so that the bucket is known to hold one. */
  async keepKeyIn(bucket: Bucket, random: Random, name = "kept"): Promise<void> {
    const { shape, redisShapes } = traitsOf(kindOf(bucket.settings));
    const workload = shape === undefined ? "redis" : "http";
    await this.site.insist("write", () => {
      const turn = { workload, bucket, doors: this.site.anyDoors(random), random } as const;
      const used = shape ?? (redisShapes?.[0] as Shape);
      // Every datacenter must know that the bucket is not empty.
      const consistency = writesLocally(bucket) ? "EACH_QUORUM" : undefined;
      return this.write(turn, used, { ...this.placeOf(turn, used, name), consistency }, false);
    });
  }

  /** Gives this register or cell a new value, which it returns. */
  async overwrite(bucket: Bucket, { key, sort }: Item, random: Random): Promise<Item> {
    const consistency = writesLocally(bucket) ? "EACH_QUORUM" : "QUORUM";
    const put: Put = { bucket: bucket.name, key, sort, id: this.site.nextId(), consistency };
    await this.site.insist("write", () => {
      const turn = { workload: "http", bucket, doors: this.site.anyDoors(random), random } as const;
      return this.apply(turn, waysOf("http").put, put, [[bucket, effectOf(put)]]);
    });
    return { key, sort, value: documentOf(put.id) };
  }

  /** Tries one write through this node, for a moment that the workloads would often miss. */
  async tryWrite(bucket: Bucket, id: string, consistency: Level, random: Random): Promise<void> {
    const { shape = "register" } = traitsOf(kindOf(bucket.settings));
    const turn = { workload: "http", bucket, doors: this.site.doorsOf(id), random } as const;
    await this.write(turn, shape, { ...this.placeOf(turn, shape, "0"), consistency }, false).catch(ignoreFailure);
  }

  private async loop(workload: Workload): Promise<void> {
    const { site } = this;
    const random = new SeededRandom(`${site.script.seed}/${workload}`);
    let visitor = this.newVisitor(workload, random);

    while (!this.isOver && !site.hasFailed) {
      const usable = [...site.buckets.values()].filter((each) => this.mayUse(workload, each));
      const focus = usable.find(({ name }) => name === site.script.focus);
      if (happens(random, CALLER_SHARES.newVisitor)) visitor = this.newVisitor(workload, random);
      if (usable.length > 0) {
        const bucket = focus !== undefined && happens(random, FOCUS_SHARE) ? focus : pick(random, usable);
        await this.take({ workload, bucket, random, visitor, ...this.drawDoors(workload, random) });
      }
      const pauseMs =
        below(random, 2 * PAUSE_MS[workload]) / (performance.now() < this.hurryUntilMs ? HURRY_FACTOR : 1);
      await sleep(pauseMs, undefined, { signal: this.wakeUp.signal }).catch(() => {});
    }
  }

  /** The doors of a node, and those on the other side of the slow links. A client that is not pinned chooses its node. */
  private drawDoors(caller: string, random: Random, timeoutMs = TIMEOUT_MS): Pick<Turn, "doors" | "farDoors"> {
    const { site, opened } = this;
    const { laggard, cluster } = site;
    const doorsAt = (id: string, isPinned: boolean) => {
      const mayFallBack = !isPinned && FALLING_BACK.includes(caller) && happens(random, CALLER_SHARES.fallingBack);
      const far = site.datacenters.filter((each) => each !== cluster.member(id).datacenter);
      const fallbacks = mayFallBack && far.length > 0 ? far : undefined;
      const who = `${caller} ${isPinned ? "at" : "from"} ${id}${fallbacks ? ` or ${fallbacks}` : ""}`;
      const options = { timeoutMs, onlyGivenNodes: isPinned, fallbacks };
      const priority = opened.size % 3 === 2 ? "background" : "normal";
      if (!opened.has(who)) opened.set(who, site.doors(`${who}, ${priority}`, id, { ...options, priority }));
      return opened.get(who) as Doors;
    };

    const id = laggard !== undefined && happens(random, CALLER_SHARES.atLaggard) ? laggard : pick(random, cluster.ids);
    const others = cluster.ids.filter((each) => each !== id);
    const far = id === laggard ? pick(random, others) : laggard;
    return {
      doors: doorsAt(id, happens(random, CALLER_SHARES.pinned)),
      farDoors: far === undefined ? undefined : doorsAt(far, true),
    };
  }

  private newVisitor(workload: Workload, random: Random): Visitor | undefined {
    if (workload !== "session") return undefined;
    const [id, remember] = [this.site.nextId(), pick(random, ["all", "writes"] as const)];
    return { id, remember, cookies: remember === "writes" && id % 2 === 0 ? new Map() : undefined };
  }

  private take(turn: Turn): Promise<void> {
    const { site } = this;
    const { workload, bucket, isHeld = false } = turn;
    const beganMs = nowMs();
    const request = site.guard(async () => {
      await this.send(turn).catch(ignoreFailure);
      site.tally.requested({ workload, bucket: bucket.name, isHeld, beganMs, endedMs: nowMs() });
    });
    this.open.set(request, [bucket.name, ...this.partnersOf(turn).map(({ name }) => name)]);
    return request.finally(() => void this.open.delete(request));
  }

  private async send(turn: Turn): Promise<void> {
    const { workload, bucket, doors, farDoors, random, visitor } = turn;
    if (turn.breakingGate !== undefined) return this.writeAcrossBreak(turn, turn.breakingGate);
    if (workload === "feed") return this.mirrors.get(bucket.name)?.catchUp(doors);
    if (workload === "heavy")
      return sendHeavyBurst({ ...turn, site: this.site, hasRedis: this.mayUse("redis", bucket) });
    if (workload === "index") {
      const { tag } = documentOf(below(random, 2));
      // Without a majority, one replica answers a query of a table, and may show old items.
      if (bucket.name === TABLE) return void (await scanOrQuery(doors, TABLE, tag));
      const level = this.readLevelOf(turn);
      const fetch = () => find(doors, bucket.name, tag, level);
      return void (await this.site.read("query", bucket, undefined, fetch, termsOf(turn, level, "read")));
    }
    const mayRead = !turn.isHeld && turn.ownKey === undefined;
    if (mayRead && workload === "client" && happens(random, WALK_SHARE)) return this.walk(turn);

    const { shape: own, redisShapes = [] } = traitsOf(kindOf(bucket.settings));
    const shape = workload === "redis" ? pick(random, redisShapes) : (own as Shape);
    const number = below(random, visitor?.remember === "all" ? WEAK_KEYS : KEYS);
    const place = this.placeOf(turn, shape, turn.ownKey ?? `${number}`);
    if (mayRead && happens(random, SHARES.read)) return this.read(turn, shape, place);

    if (turn.ownKey === undefined && hasTouch(turn)) {
      if (happens(random, LIFE_SHARES.ownKey)) return this.writeAndExtend(turn, shape, place);
      if (!isAgreed(bucket) && happens(random, LIFE_SHARES.touch)) return this.touch(turn, place);
    }

    const isRemoval = happens(random, SHARES.remove);
    const consistency = writeLevelOf(turn, number, isRemoval);
    await this.write(turn, shape, { ...place, consistency }, isRemoval);
    if (farDoors !== undefined) await this.read({ ...turn, doors: farDoors }, shape, place);
  }

  /** To the model, a touch is a change that removes a part which no key has. */
  private touch(turn: Turn, place: Place): Promise<void> {
    const ttl = pick(turn.random, TTLS);
    const effect = { scope: slotOf(place.key, "touch"), ...lifeOf(place.key, msOf(ttl)) };
    return this.apply(turn, waysOf(turn.workload).touch ?? [], { ...place, ttl }, [[turn.bucket, effect]]);
  }

  /** Writes a new key that expires, and may touch it. Nobody else extends it, so the model knows its exact expiry. */
  private async writeAndExtend(turn: Turn, shape: Shape, drawn: Place): Promise<void> {
    const { workload, bucket, random } = turn;
    const { put, change = [], touch = [] } = waysOf(workload);
    const id = this.site.nextId();
    const place = { ...drawn, key: BRIEF + this.site.markOf(bucket) + id, consistency: "QUORUM" } as const;
    const effectsFor = (ttl: string) => [[bucket, effectOf({ ...place, id, ttlMs: msOf(ttl) })] as const];
    const brief = { ...place, ttl: BRIEF_TTL };
    const part = shape === "map" ? "id" : `${id}`;
    if (shape === "register") await this.apply(turn, put, { ...brief, id }, effectsFor(BRIEF_TTL));
    else await this.apply(turn, change, { ...brief, shape, part, value: id }, effectsFor(BRIEF_TTL));
    if (happens(random, 0.3)) return;

    const ttl = pick(random, TTLS);
    await this.apply(turn, touch, { ...place, ttl }, effectsFor(ttl));
    await this.read({ ...turn, doors: turn.farDoors ?? turn.doors }, "register", place);
  }

  private async walk(turn: Turn): Promise<void> {
    const { bucket, doors, random } = turn;
    const level = this.readLevelOf(turn);
    const terms = termsOf(turn, level, "list");
    const fetch = () => walk(doors, bucket.name, pick(random, WALK_LIMITS), level);
    this.site.note(`${doors.who} lists the entries of ${bucket.name} at ${level ?? "its default"}`);
    await this.site.read(`entries at ${terms.strength}`, bucket, WHOLE_BUCKET, fetch, terms);
  }

  private async read(turn: Turn, shape: Shape, drawn: Place): Promise<void> {
    const { workload, bucket, doors, random } = turn;
    const { range, readElement } = waysOf(workload);
    const isRange =
      shape === "row" && range !== undefined && turn.visitor?.remember !== "all" && happens(random, SHARES.wholeRow);
    const place = { ...drawn, consistency: this.readLevelOf(turn), ...(isRange && { sort: undefined }) };
    const isOfElement = (shape === "set" || shape === "map") && readElement && happens(random, SHARES.element);
    const part = isOfElement ? pick(random, PARTS) : undefined;
    const way: Way<Place, Item[]> =
      readElement && part
        ? () => readElement(doors, { ...place, shape, part: storedNameOf(part) })
        : pick(random, isRange ? range : this.waysToGet(turn, shape));
    const scope = slotOf(place.key, part ?? place.sort);
    const terms = termsOf(turn, place.consistency, isRange ? "list" : "read");
    const check = `read at ${terms.strength}${terms.session ? " in a session" : ""}`;
    this.site.note(`${doors.who} reads ${bucket.name} ${scope} at ${place.consistency ?? "its default"}`);
    const found = await this.site.read(check, bucket, scope, () => way(doors, place), terms);
    this.site.tally.count(`${workload} reads at ${terms.strength}`);
    this.site.note(
      `${doors.who} has read ${bucket.name} ${scope}: ${[...found].map(([slot, { value }]) => slot + value)}`,
    );
  }

  private waysToGet({ workload, random }: Turn, shape: Shape): readonly Way<Place, Item[]>[] {
    const { read, readWritten } = waysOf(workload);
    const hasStamps = shape === "register" || shape === "row";
    if (readWritten === undefined || !hasStamps || !happens(random, WRITTEN_SHARE)) return read;

    const checked: Way<Place, Item[]> = async (doors, place) => {
      const items = await readWritten(doors, place);
      this.stamps.check(place.bucket, items);
      this.site.tally.count(`${workload} reads with written`);
      return items;
    };
    return [checked];
  }

  private async write(turn: Turn, shape: Shape, place: Place, isRemoval: boolean): Promise<void> {
    const { workload, bucket, random } = turn;
    const { put, putAgreed = [], transact, change = [], remove, clear } = waysOf(workload);
    const { key, sort } = place;
    if (isRemoval && shape === "row" && clear !== undefined && happens(random, SHARES.wholeRow)) {
      return this.apply(turn, clear, place, [[bucket, { scope: slotOf(key) }]]);
    }
    const hasParts = shape === "set" || shape === "map";
    if (isRemoval && !(hasParts && happens(random, 0.7))) {
      return this.apply(turn, remove, place, [[bucket, { scope: slotOf(key, sort) }]]);
    }
    const namesTtl = hasTouch(turn) && !key.endsWith("kept") && (hasParts || shape === "counter");
    const ttl = namesTtl && happens(random, SHARES.ownTtl) ? pick(random, TTLS) : undefined;
    const life = lifeOf(key, ttl === undefined ? undefined : msOf(ttl));
    if (shape === "counter") {
      const count = this.increments.get(bucket.name) ?? 0;
      this.increments.set(bucket.name, count + 1);
      const bit = count % COUNTER_BITS;
      const effect = { scope: slotOf(key, `${bit}`), value: PRESENT, ...life };
      return this.apply(turn, change, { ...place, shape, part: `${bit}`, value: 2 ** bit, ttl }, [[bucket, effect]]);
    }
    if (hasParts) {
      const part = pick(random, PARTS);
      const value = isRemoval ? undefined : shape === "set" ? PRESENT : this.site.nextId();
      const effect = { scope: slotOf(key, part), ...(value !== undefined && { value }), ...life };
      return this.apply(turn, change, { ...place, shape, part: storedNameOf(part), value, ttl }, [[bucket, effect]]);
    }
    const first = this.putOf(turn, place);
    const partners = this.partnersOf(turn);
    if (transact !== undefined && partners.length > 0 && happens(random, SHARES.transact)) {
      const partner = { ...turn, bucket: pick(random, partners) };
      const partnerShape = traitsOf(kindOf(partner.bucket.settings)).shape as Shape;
      const second = this.putOf(partner, this.placeOf(partner, partnerShape, "pair"));
      // A transaction reveals its keys to the datacenters of its other buckets, but not its values.
      const isRevealing = isRegional(bucket) !== isRegional(partner.bucket);
      const puts = [first, second].map((put) => (isRevealing ? { ...put, key: put.key.replace(MARK, "") } : put));
      const effects = puts.map((put) => [this.site.bucket(put.bucket), effectOf(put)] as const);
      return this.apply(turn, transact, puts, effects);
    }
    return this.apply(turn, isAgreed(bucket) ? [...put, ...putAgreed] : put, first, [[bucket, effectOf(first)]]);
  }

  /** Sends a wish in one of these ways, and tells the model of each bucket what it does there. */
  private async apply<Wish extends Place | readonly Place[]>(
    turn: Turn,
    ways: readonly Way<Wish>[],
    wish: Wish,
    effects: readonly (readonly [Bucket, Effect])[],
  ): Promise<void> {
    const { workload, doors, random } = turn;
    const level = "key" in wish ? wish.consistency : undefined;
    const terms = termsOf(turn, level, "write");
    const shown = effects.map(([{ name }, { scope, value }]) => `${name} ${scope}${value ?? " (delete)"}`).join(", ");
    this.site.note(`${doors.who} writes ${shown} at ${level ?? "its default"}`);
    const sent = pick(random, ways)(doors, wish);
    await Promise.all([...effects.map(([{ model }, effect]) => model.write([effect], () => sent, terms)), sent]);
    this.site.tally.count(`${workload} writes at ${terms.strength}`);
    this.site.note(`${doors.who} has written ${shown}`);
  }

  private placeOf({ workload, bucket, random, visitor }: Turn, shape: Shape, name: string): Place {
    const counter = Math.floor((this.increments.get(bucket.name) ?? 0) / COUNTER_BITS);
    const suffix = shape === "counter" && !name.endsWith("kept") ? counter : name;
    const key = `${workload === "redis" ? `${bucket.name}:` : ""}${LETTERS[shape]}${this.site.markOf(bucket)}${suffix}`;
    return { bucket: bucket.name, key, sort: shape === "row" ? pick(random, PARTS) : undefined, visitor };
  }

  private putOf({ workload, bucket, random }: Turn, place: Place): Put {
    const id = this.site.nextId();
    const mark = this.site.markOf(bucket);
    if (mark !== "") this.site.residency.noteValue(id);
    if (bucket.name === TABLE || !happens(random, SHARES.ownTtl)) return { ...place, id };
    if (place.sort === undefined && !place.key.endsWith("kept") && happens(random, SHARES.brief / SHARES.ownTtl)) {
      return {
        ...place,
        key: place.key.replace(/\w+$/, BRIEF + mark + id),
        id,
        ttl: BRIEF_TTL,
        ttlMs: msOf(BRIEF_TTL),
      };
    }
    const ttl = pick(random, workload === "redis" ? TTLS : [...TTLS, "none"]);
    return { ...place, id, ttl, ttlMs: msOf(ttl) };
  }

  /** The buckets that a transaction of this turn may write beside its own, which is among them. */
  private partnersOf({ workload, bucket }: Turn): Bucket[] {
    if (!isAgreed(bucket)) return [];
    const buckets = [...this.site.buckets.values()];
    return buckets.filter((each) => isAgreed(each) && this.mayUse(workload, each));
  }

  private readLevelOf({ bucket, random, visitor }: Turn): Level | undefined {
    if (visitor !== undefined && !happens(random, CALLER_SHARES.levelInSession)) return undefined;
    const span = spanOf(bucket);
    const level = drawLevel(random, isAgreed(bucket) ? ["ONE", "QUORUM"] : ["ONE", "QUORUM", "ALL"], span);
    const isLocalAgreed = span?.isAgreed === true && (level === "LOCAL_QUORUM" || level === "EACH_QUORUM");
    return isLocalAgreed && this.site.excuses("local agreed read") ? "QUORUM" : level;
  }

  private mayUse(workload: Workload, bucket: Bucket): boolean {
    const isStopped = this.stopped.has(bucket.name) || (workload === "redis" && this.stoppedForRedis.has(bucket.name));
    return !isStopped && canUse(workload, bucket);
  }
}

function ignoreFailure(error: unknown): void {
  if (!(error instanceof MurmurError)) throw error;
}

function waysOf(workload: Workload): Ways {
  return WAYS[workload as DataWorkload];
}

function hasTouch({ workload, bucket }: Turn): boolean {
  const isOfKind = ["agreed", "counter", "set", "map"].includes(kindOf(bucket.settings));
  return isOfKind && waysOf(workload).touch !== undefined;
}

function writeLevelOf({ bucket, random, visitor }: Turn, keyNumber: number, isRemoval: boolean): Level | undefined {
  if (isAgreed(bucket)) return drawLevel(random, ["QUORUM"], spanOf(bucket));
  const mustSeeAll = isRemoval && !WEAKLY_REMOVED.includes(kindOf(bucket.settings));
  if (mustSeeAll && writesLocally(bucket)) return "EACH_QUORUM";

  const mayBeWeak = keyNumber < WEAK_KEYS && !mustSeeAll;
  const strengths: Strength[] = mayBeWeak ? ["ONE", "QUORUM", "ALL"] : ["QUORUM", "ALL"];
  if (visitor === undefined || happens(random, CALLER_SHARES.levelInSession))
    return drawLevel(random, strengths, spanOf(bucket));
  // A session that remembers all has the most to do after a write at ONE.
  return visitor.remember === "all" && mayBeWeak && happens(random, 0.5) ? "ONE" : undefined;
}

/** Without a level, a session reads a key at ONE. Its lists have its writes only if they name no level. */
function termsOf({ bucket, doors, visitor }: Turn, level: Level | undefined, use: "read" | "list" | "write"): Terms {
  const used = level ?? (visitor !== undefined && use === "read" ? "ONE" : undefined);
  const session = use === "list" && level !== undefined ? undefined : visitor;
  return { ...reachOf(used, spanOf(bucket), doors.datacenter), session };
}

function effectOf({ key, sort, id, ttlMs }: Put): Effect {
  return { scope: slotOf(key, sort), value: id, ttlMs };
}

function canUse(workload: Workload, { name, settings }: Bucket): boolean {
  const kind = kindOf(settings);
  if (workload === "feed") return settings.hasFeed === true;
  if (workload === "index") return settings.hasIndex === true && hasValues(kind);
  if (workload === "dynamodb" || name === TABLE) return workload === "dynamodb" && name === TABLE;
  if (workload === "heavy") return bearsHeavyCaller(kind);
  if (workload === "session" && traitsOf(kind).settings.writes !== undefined) return false;
  return traitsOf(kind)[workload === "redis" ? "redisShapes" : "shape"] !== undefined;
}
