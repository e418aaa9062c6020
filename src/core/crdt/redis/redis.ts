/**
 * The type `redis`: a key that is a string, a hash, a set or a sorted set by its first use, and may expire.
 *
 * A state has two parts. The *base* is a register with the last SET or DEL. *Items* are what edits have written: fields,
 * members, the expiry, and increments. They merge as an observed-remove set (set.ts), so an edit removes only what its
 * replica has seen. Each replica keeps its own sum in an item, so increments all count, and go when their item goes.
 *
 * Each item belongs to a *life* of the key. An edit that finds a value joins its life, and one that finds none begins a
 * life with its own stamp. The base ends all lives that began before it. So a SET or DEL wins over concurrent edits of the
 * value that it replaces, as if they had come first.
 *
 * Lives that began without knowing of each other are shown together: two first increments both count. One life for all
 * new keys would do that too, but it would lose to an old tombstone that only some replicas have collected. A life that
 * has expired is hidden: see redis-lives.ts. An expiry replaces only those that its writer has seen: see redis-expiry.ts.
 */
import { bytesToMapKey } from "../../../util/bytes.js";
import { joinSorted } from "../../../util/sorted.js";
import {
  type Context,
  contextUpTo,
  covers,
  EMPTY_CONTEXT,
  isEmptyContext,
  joinContexts,
  lastStampOf,
} from "../causal-context.js";
import {
  type ChangeResponses,
  type Content,
  ceilingRemedy,
  type GrowthLimits,
  type Lattice,
  type View,
} from "../lattice.js";
import type { Op, OpRefusal, StampedChange } from "../operation.js";
import { register, type WrittenRegister } from "../register.js";
import { compareStamps, type Stamp } from "../stamp.js";
import { type AnyEdit, dependsOnValue, resolveEdit, withoutRepeats } from "./redis-dependent-edits.js";
import {
  deadlineOfEdit,
  expiryItemsOf,
  expiryText,
  keepTtlDotOf,
  type Missed,
  missedOf,
  NEVER,
  seenIn,
} from "./redis-expiry.js";
import {
  bytesWithin,
  endOf,
  isHidden,
  type Lifetime,
  lifetimesOf,
  livesOf,
  type Split,
  splitAt,
  surplusOf,
  tombstone,
  withItems,
  withLongestWinning,
  withoutSurplus,
} from "./redis-lives.js";
import {
  BOTTOM,
  bytesOf,
  decode,
  type Entry,
  EXPIRY,
  encode,
  ITEM_BYTES,
  type Item,
  isSum,
  LETTERS,
  NO_SUMS,
  type RedisState,
  type Sum,
  TAG,
  typeOfEntry,
} from "./redis-state.js";
import {
  applyEdit,
  contentOf,
  type Edit,
  type Editable,
  type EditResponse,
  EXPIRY_MS_MAX,
  isInteger,
  mayExpire,
  scoreText,
  stringValue,
  sumOf,
  VALUE_JSON,
  type Value,
  type ValueEntries,
  type ValueType,
  valueIn,
} from "./redis-value.js";

const byName = (a: Entry, b: Entry) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0);
const byDot = (a: Item, b: Item) => compareStamps(a.dot, b.dot);
const byActor = (a: Stamp, b: Stamp) => (a.actor < b.actor ? -1 : a.actor > b.actor ? 1 : 0);

export function merge(a: RedisState, b: RedisState): RedisState {
  if (a === b || b === BOTTOM) return a;
  if (a === BOTTOM) return b;
  const base = register.merge(a.base, b.base);
  const joinItem = (ours: Item | undefined, theirs: Item | undefined) => {
    const item = (ours ?? theirs) as Item;
    if (base !== undefined && compareStamps(item.life, base.stamp) < 0) return undefined;
    if (ours === undefined || theirs === undefined) return hasSeen(ours === undefined ? a : b, item) ? undefined : item;
    const sums = joinSums(ours.sums, theirs.sums);
    return sums === ours.sums ? ours : { ...ours, sums };
  };
  const entries = joinSorted(a.entries, b.entries, byName, (ours, theirs) => {
    const items = joinSorted(ours?.items ?? [], theirs?.items ?? [], byDot, joinItem);
    if (items.length === 0) return undefined;
    return items === ours?.items ? ours : { name: ((ours ?? theirs) as Entry).name, items };
  });
  const context = joinContexts(a.context, b.context);
  const sinceUs = Math.min(a.sinceUs, b.sinceUs);
  const isSame = base === a.base && context === a.context && sinceUs === a.sinceUs && entries === a.entries;
  return isSame ? a : { base, context, sinceUs, entries };
}

/**
 * Whether a state has seen an item: if so, and it lacks the item, it has removed it. The context alone does not tell,
 * because a replica that has collected an expired key covers its own old edits with its next one. That would take the
 * expiry from the state of another replica.
 */
export function hasSeen({ context, sinceUs }: RedisState, { dot }: Pick<Item, "dot">): boolean {
  return dot.timeUs >= sinceUs && covers(context, dot);
}

function joinSums(a: readonly Sum[], b: readonly Sum[]): readonly Sum[] {
  if (b.length === 0) return a;
  return joinSorted(a, b, byActor, (ours, theirs) => ((ours?.timeUs ?? -1) >= (theirs?.timeUs ?? -1) ? ours : theirs));
}

function baseOf({ contentType, value, expiresAtMs }: Content, stamp: Stamp): WrittenRegister {
  return { stamp, tombstone: false, contentType, value, expiresAtMs };
}

/**
 * The type of the key. If several types were written concurrently, the first one counts: a single Redis would have
 * refused the others.
 */
function typeOf({ base, entries }: RedisState): ValueType | undefined {
  if (base?.tombstone === false) return "string";
  let first: { readonly life: Stamp; readonly name: string } | undefined;
  for (const { name, items } of entries) {
    if (name === EXPIRY) continue;
    for (const { life } of items)
      if (first === undefined || compareStamps(life, first.life) < 0) first = { life, name };
  }
  return first && typeOfEntry(first.name);
}

/** The last item that has a text. Others that have one were written concurrently, and have lost. */
function winnerOf(items: readonly Item[]): Item | undefined {
  return items.findLast(({ text }) => text !== undefined);
}

export function textOfItems(type: ValueType, items: readonly Item[], baseText = "0"): string {
  const winner = winnerOf(items);
  let text = winner?.text ?? baseText;
  for (const item of items) {
    if (item.sums.length === 0 || (item !== winner && item.text !== undefined)) continue;
    if (type !== "zset" && !isInteger(text)) break;
    for (const sum of item.sums) text = sumOf(type, text, sum.text);
  }
  return text;
}

export function shownValue({ shown: state, expiresAtMs }: Split): Value | undefined {
  const { base } = state;
  const type = typeOf(state);
  if (type === undefined) return undefined;
  const own = state.entries.filter(({ name }) => name.startsWith(LETTERS[type]));
  if (type === "string") {
    const baseText = base?.tombstone === false ? bytesToMapKey(base.value) : undefined;
    return stringValue(textOfItems(type, own[0]?.items ?? [], baseText), expiresAtMs);
  }
  const entries = new Map<string, string>();
  for (const { name, items } of own) entries.set(name.slice(1), textOfItems(type, items));
  return { type, entries, expiresAtMs };
}

/** The entries of a large collection that an edit starts without, because they are not decoded: see redis-packed.ts. */
export interface Undecoded {
  /** All entries of the value, decoded or not. Undefined if the key has no value. */
  readonly entries: ValueEntries | undefined;
  /** The items of an entry that is still undecoded, if there is one. */
  itemsOf(name: string): readonly Item[] | undefined;
  /** Notes that the edit has replaced or removed this entry. */
  drop(name: string): void;
  /** Notes that the edit has removed all entries. */
  dropAll(): void;
  /** Takes back all that was noted. */
  restore(): void;
}

/** The edits of a change, with all that their effect depends on. */
export interface Edits {
  readonly edits: readonly AnyEdit[];
  /** Whatever expires up to this time is gone for the edits. */
  readonly nowMs: number;
  /** The time at which the replica makes them, which is not before `nowMs`. */
  readonly clockMs: number;
  /** See `EditRedis.seen`. */
  readonly seen?: Context | undefined;
}

type Expire = Extract<Edit, { kind: "expire" }>;

/**
 * Applies edits at one replica. `applyEdit` decides what each does to the value, and this class changes the items to
 * match.
 */
class Editing implements Editable {
  value: Value | undefined;
  /** Whether items of another type were dropped. */
  readonly hasLost: boolean;
  /** The size of what was shown before the edits, as limits count it. */
  readonly bytesBefore: number;
  private base: RedisState["base"];
  private life: Stamp;
  /** The items of the lives that are shown. */
  private readonly items = new Map<string, readonly Item[]>();
  private readonly hidden: readonly Lifetime[];
  private readonly hiddenItems = new Map<string, readonly Item[]>();
  private readonly nowMs: number;
  private readonly clockMs: number;
  /** Undefined if the writer does not tell what it has seen. */
  private readonly missed: Missed | undefined;
  /** Whether the value was there to stay when the edits arrived, and their writer did not know that. */
  private readonly isKeptByOthers: boolean;
  /** Whether the edits have written to the value. */
  private hasWritten = false;
  /** The deadline that the edits have asked for last, since they last replaced the key. */
  private askedMs = NEVER;
  /** Whether the edits have replaced the key only with KEEPTTL. */
  private hasKeptTtl = false;

  constructor(
    private readonly before: RedisState,
    private readonly stamp: Stamp,
    { nowMs, clockMs, seen }: Edits,
    private readonly undecoded: Undecoded | undefined,
  ) {
    const split = splitAt(before, nowMs, clockMs);
    const { shown, hidden } = split;
    this.nowMs = nowMs;
    this.clockMs = clockMs;
    this.base = before.base;
    this.hidden = hidden;
    this.bytesBefore = bytesOf(shown);
    const value = shownValue(split);
    this.value = value && undecoded?.entries ? { ...value, entries: undecoded.entries } : value;
    this.life = (this.value && livesOf(shown).at(-1)) ?? stamp;
    const type = this.value?.type;
    const kept = type === undefined ? [] : shown.entries.filter(({ name }) => (typeOfEntry(name) ?? type) === type);
    for (const { name, items } of kept) this.items.set(name, items);
    this.hasLost = type !== undefined && kept.length < shown.entries.length;
    if (hidden.length > 0) this.keepHidden();

    this.missed = seen && missedOf(before, value === undefined ? BOTTOM : shown, seen);
    const missedMs =
      this.missed?.knownLives.length === 0 ? value && (value.expiresAtMs ?? NEVER) : this.missed?.deadlineMs;
    this.isKeptByOthers = (missedMs ?? 0) > clockMs;
  }

  private keepHidden(): void {
    const { before, hidden } = this;
    const entries = withItems(before.entries, ({ life }) => isHidden(life, hidden));
    const surplus = surplusOf(before, hidden, (lifetime) => bytesWithin(entries, lifetime));
    for (const { name, items } of withoutSurplus(entries, hidden, surplus)) this.hiddenItems.set(name, items);
  }

  /** The base, unless it is the SET of a life that has expired. */
  private get shownBase(): RedisState["base"] {
    return this.base && isHidden(this.base.stamp, this.hidden) ? undefined : this.base;
  }

  /** Whether the value is one that these edits have begun. */
  private get isOwnValue(): boolean {
    return this.life === this.stamp;
  }

  /**
   * Whether the edits would do nothing but end a value that others have kept since: what they leave has expired on
   * their way. They then count as if they had come first, and change nothing.
   */
  get isOvertaken(): boolean {
    const endsMs = this.isOwnValue ? this.askedMs : (this.value?.expiresAtMs ?? NEVER);
    return this.isKeptByOthers && endsMs <= this.clockMs;
  }

  /** The state after the edits, and the size of what it shows. */
  finish(): { readonly after: RedisState; readonly bytesAfter: number } {
    const { base, before, stamp } = this;
    const shown = entriesOf(this.items);
    const entries = this.hiddenItems.size === 0 ? shown : joinSorted(entriesOf(this.hiddenItems), shown, byName, both);
    let context = joinContexts(before.context, contextUpTo(stamp));
    let sinceUs = Math.min(before.sinceUs, stamp.timeUs);
    if (this.hasKeptTtl) context = joinContexts(context, contextUpTo(keepTtlDotOf(stamp)));
    // An expiry may have a second dot.
    for (const { dot } of this.items.get(EXPIRY) ?? []) {
      context = joinContexts(context, contextUpTo(dot));
      sinceUs = Math.min(sinceUs, dot.timeUs);
    }
    const after = { base, context, sinceUs, entries };
    return { after, bytesAfter: bytesOf({ base: this.shownBase, entries: shown }) };
  }

  apply(edit: AnyEdit): EditResponse {
    if (!dependsOnValue(edit)) return this.applyPlain(edit);
    const { plain, response } = resolveEdit(this.value, edit);
    const made = plain === undefined ? response : this.applyPlain(plain);
    return made.status === "done" ? response : made;
  }

  private applyPlain(edit: Edit): EditResponse {
    if (edit.kind === "expire") return { status: "done", text: this.expire(edit) ? "1" : "0" };
    const response = applyEdit(this, edit, this.nowMs);
    if (response.status !== "done") return response;
    this.hasWritten ||= edit.kind !== "remove";
    if (edit.kind === "put" || edit.kind === "remove") this.editEntries(edit);
    else if (edit.kind === "add") return { status: "done", text: this.add(edit, response.text as string) };
    else if (edit.kind === "set" && edit.keepsExpiry && this.missed !== undefined) this.replaceKeepingTtl();
    else this.replaceKey(deadlineOfEdit(edit) ?? NEVER);
    return response;
  }

  /** The expiry that is kept becomes an item, so that it counts as concurrent with one that is on its way. */
  private replaceKeepingTtl(): void {
    const atMs = this.value?.expiresAtMs ?? NEVER;
    const hasExpiry = atMs !== NEVER || this.items.has(EXPIRY);
    const isInherited = !this.isOwnValue || this.hasKeptTtl;
    this.replaceKey(this.askedMs);
    this.hasKeptTtl = isInherited;
    if (hasExpiry) this.write(EXPIRY, expiryText(atMs));
  }

  /** Makes the present value the base, which is a string or none. */
  private replaceKey(askedMs: number): void {
    const { value, stamp } = this;
    this.base = value === undefined ? tombstone(stamp) : baseOf(contentOf(value), stamp);
    this.items.clear();
    this.hiddenItems.clear();
    this.undecoded?.dropAll();
    this.life = stamp;
    this.askedMs = askedMs;
    this.hasKeptTtl = false;
  }

  private editEntries({ kind, type, entries }: Extract<Edit, { kind: "put" | "remove" }>): void {
    const { value } = this;
    for (const [ownName] of entries) {
      const name = LETTERS[type] + ownName;
      if (value?.entries.has(ownName) !== true) this.remove(name);
      else if (kind === "put") this.write(name, value.entries.get(ownName));
      else continue;
      // If the hidden life turns out to be extended, this edit must hold for it too.
      this.hiddenItems.delete(name);
    }
    if (value !== undefined) return;
    // A collection that loses its last entry gets no tombstone, so that concurrent additions stay.
    this.items.clear();
    this.life = this.stamp;
  }

  /** Returns whether the key has a value that meets the edit's condition. */
  private expire(edit: Expire): boolean {
    const { value, missed } = this;
    if (value === undefined) return false;
    const isMet = mayExpire(value.expiresAtMs, edit);
    // A PERSIST that finds no expiry is stored too, because one may be on its way.
    const isNoted = isMet || (missed !== undefined && edit.atMs === undefined && value.expiresAtMs === undefined);
    if (!isNoted || this.isForEndedValue) return isMet;

    this.askedMs = edit.atMs === undefined ? NEVER : Math.min(edit.atMs, EXPIRY_MS_MAX);
    const longestMs = Math.max(this.askedMs, missed?.deadlineMs ?? 0);
    value.expiresAtMs = longestMs === NEVER ? undefined : longestMs;
    if (longestMs <= this.nowMs) {
      this.value = undefined;
      this.replaceKey(this.askedMs);
    } else if (missed === undefined) this.replaceAllExpiries(longestMs);
    else this.replaceSeenExpiries(missed, longestMs);
    return isMet;
  }

  /**
   * Whether an expiry was meant for a value that a SET or DEL has ended since. A SET keeps its own expiry. After a DEL,
   * edits that write to the new value give it theirs, or a limiter's key could stay for ever.
   */
  private get isForEndedValue(): boolean {
    const replacedBy = this.isOwnValue ? undefined : this.missed?.replacedBy;
    return replacedBy === "set" || (replacedBy === "delete" && !this.hasWritten);
  }

  /** The expiry of a SET gives way only to one in its own life, so the new one goes there. */
  private replaceAllExpiries(atMs: number): void {
    const base = this.shownBase;
    this.write(EXPIRY, expiryText(atMs), base?.expiresAtMs === undefined ? this.life : base.stamp);
  }

  /** The missed expiries stay. If they have gone with the value that these edits replace, the new one stands for them. */
  private replaceSeenExpiries({ expiries, knownLives }: Missed, longestMs: number): void {
    const { askedMs } = this;
    if (this.isOwnValue) return this.write(EXPIRY, expiryText(longestMs));
    const hasLostForGood = askedMs < longestMs && askedMs <= this.clockMs;
    if (hasLostForGood) return;
    const own = expiryItemsOf(this.stamp, askedMs, knownLives.length > 0 ? knownLives : [this.life], this.shownBase);
    this.replace(EXPIRY, [...expiries, ...own].sort(byDot));
  }

  private write(name: string, text: string | undefined, life = this.life): void {
    this.replace(name, [{ dot: this.stamp, life, text, sums: NO_SUMS }]);
  }

  private replace(name: string, items: readonly Item[]): void {
    this.items.set(name, items);
    this.undecoded?.drop(name);
  }

  private remove(name: string): void {
    this.items.delete(name);
    this.undecoded?.drop(name);
  }

  /** The items of an entry that is still undecoded, unless they are hidden. All of them belong to one life. */
  private fetch(name: string): readonly Item[] | undefined {
    const items = this.undecoded?.itemsOf(name);
    if (items === undefined || !isHidden((items[0] as Item).life, this.hidden)) return items;
    this.hiddenItems.set(name, items);
    return undefined;
  }

  /** Adds to this replica's sum in an entry, and returns the total as reads will show it. */
  private add({ type, name: ownName, by }: Extract<Edit, { kind: "add" }>, total: string): string {
    const { timeUs, actor } = this.stamp;
    const name = LETTERS[type] + ownName;
    const present = this.items.get(name) ?? this.fetch(name);
    if (present === undefined) this.write(name, undefined);
    else this.replace(name, present);
    const items = this.items.get(name) as readonly Item[];
    const item = winnerOf(items) ?? (items.at(-1) as Item);
    const text = sumOf(type, item.sums.find((sum) => sum.actor === actor)?.text ?? "0", by);
    // An infinite score stays so, whatever others add.
    if (!isSum(type, text)) {
      this.write(name, total);
      return total;
    }
    const withSum = (own: string) => {
      const sums = [...item.sums.filter((sum) => sum.actor !== actor), { timeUs, actor, text: own }].sort(byActor);
      return items.with(items.indexOf(item), { ...item, sums });
    };
    let after = withSum(text);
    if (type === "zset" && textOfItems(type, after) !== total) {
      // Doubles are rounded otherwise when the steps are added up first. Mostly there is a sum that gives Redis' result.
      const fitting = scoreText(Number(total) - Number(textOfItems(type, withSum("0"))));
      if (isSum(type, fitting) && textOfItems(type, withSum(fitting)) === total) after = withSum(fitting);
    }
    this.items.set(name, after);
    const shown = type === "zset" ? textOfItems(type, after) : total;
    this.value?.entries.set(ownName, shown);
    return shown;
  }
}

function entriesOf(items: ReadonlyMap<string, readonly Item[]>): Entry[] {
  return Array.from(items, ([name, items]) => ({ name, items })).sort(byName);
}

/** The entry with the items of two that have one name and no item in common. */
function both(a: Entry | undefined, b: Entry | undefined): Entry | undefined {
  return a && b ? { name: a.name, items: a.items.concat(b.items).sort(byDot) } : (a ?? b);
}

/**
 * Whether an operation needs no present state, which is so for a put of a string. A put of `VALUE_JSON`, as an import
 * sends it, becomes items, so a replica has to apply it.
 */
function isBlind(op: Op): boolean {
  return op.kind === "put" && op.contentType !== VALUE_JSON;
}

/** The edits of any change; undefined for JSON that is no value. */
export function editsOf(state: RedisState, change: StampedChange): Edits | undefined {
  const { op, context, stamp } = change;
  const nowMs = Math.floor(stamp.timeUs / 1000);
  if (op.kind === "edit-redis") {
    // A new life begins at the stamp, and would overlap with one that has expired only by the coordinator's clock.
    const judgedMs = Math.min(op.nowMs, nowMs);
    return { edits: op.edits, nowMs: judgedMs, clockMs: Math.max(judgedMs, change.nowMs ?? nowMs), seen: op.seen };
  }
  if (op.kind !== "put") {
    // As in a register, a delete with a context leaves a key that has changed since.
    const seen = lastStampOf(context);
    const last = lastStamp(state);
    const hasChanged = seen !== undefined && last !== undefined && compareStamps(last, seen) > 0;
    return { nowMs, clockMs: nowMs, edits: hasChanged ? [] : [{ kind: "delete" }] };
  }
  const value = valueIn(op);
  if (value === undefined) return undefined;
  const { type, entries, expiresAtMs } = value;
  const put: Edit =
    type === "string"
      ? { kind: "set", text: entries.get("") as string, expiresAtMs, keepsExpiry: false, returnsOld: false }
      : { kind: "put", type, entries: [...entries] };
  return {
    nowMs,
    clockMs: nowMs,
    edits: [{ kind: "delete" }, put, { kind: "expire", atMs: expiresAtMs, when: "none" }],
  };
}

export interface Changed extends ChangeResponses {
  readonly before: RedisState;
  readonly after: RedisState;
  /** The sizes of both as limits count them, which is without hidden lives: no write is refused for those. */
  readonly bytesBefore: number;
  readonly bytesAfter: number;
}

/**
 * The result of each change. A replica asks separately for the refusal, the state and the responses of a change, and
 * this cache lets it be computed once for all three.
 */
const CHANGED = new WeakMap<StampedChange, Changed>();

function changed(before: RedisState, change: StampedChange): Changed {
  const known = CHANGED.get(change);
  if (known?.before === before) return known;
  const made = applyEdits(
    before,
    editsOf(before, change) ?? { nowMs: 0, clockMs: 0, edits: [] },
    change.stamp,
    undefined,
  );
  CHANGED.set(change, made);
  return made;
}

/** The responses are asked for last. Their entry is deleted, because V8's minor collections would copy its states. */
function responsesTo(before: RedisState, change: StampedChange): Changed {
  const made = changed(before, change);
  CHANGED.delete(change);
  return made;
}

export function applyEdits(before: RedisState, toMake: Edits, stamp: Stamp, undecoded: Undecoded | undefined): Changed {
  const { edits, seen } = toMake;
  const start = seen === undefined ? before : withLongestWinning(before, stamp);
  let editing = new Editing(start, stamp, toMake, undecoded);
  const responses = withoutRepeats(
    edits,
    edits.map((edit) => editing.apply(edit)),
  );
  if (editing.isOvertaken) {
    undecoded?.restore();
    editing = new Editing(start, stamp, toMake, undecoded);
  }
  const { after, bytesAfter } = editing.finish();
  return { before, after, bytesBefore: editing.bytesBefore, bytesAfter, responses, hasLost: editing.hasLost };
}

function mutate(state: RedisState, change: StampedChange): RedisState {
  const { op, stamp } = change;
  if (op.kind === "put" && isBlind(op)) return merge(state, { ...BOTTOM, base: baseOf(op, stamp) });
  const last = lastStamp(state);
  return last !== undefined && compareStamps(stamp, last) <= 0 ? state : changed(state, change).after;
}

function refusal(state: RedisState, change: StampedChange, limits: GrowthLimits): OpRefusal | undefined {
  if (isBlind(change.op)) return undefined;
  if (editsOf(state, change) === undefined) {
    return { kind: "type-mismatch", detail: `${VALUE_JSON} is JSON such as {"type":"hash","entries":[["a","b"]]}` };
  }
  const { bytesBefore, bytesAfter } = changed(state, change);
  return sizeRefusal(change.op, bytesBefore, bytesAfter, limits);
}

/** Why an operation may not take a key from `bytesBefore` to `bytes`. */
export function sizeRefusal(
  op: Op,
  bytesBefore: number,
  bytes: number,
  { stateBytesMax }: GrowthLimits,
): OpRefusal | undefined {
  // A full key may still get an expiry, which has up to two items.
  if (bytes <= stateBytesMax || bytes <= bytesBefore + (isExpire(op) ? 4 * ITEM_BYTES : 0)) return undefined;
  const detail = `the key would have ${bytes} bytes; at most ${stateBytesMax} are allowed (stateBytesMax): ${ceilingRemedy("redis")}`;
  return { kind: "too-large", detail };
}

function isExpire(op: Op): boolean {
  return op.kind === "edit-redis" && op.edits.every(({ kind }) => kind === "expire" || kind === "get-expire");
}

function lastStamp({ base, context }: RedisState): Stamp | undefined {
  const edited = lastStampOf(context);
  return base === undefined || (edited !== undefined && compareStamps(edited, base.stamp) > 0) ? edited : base.stamp;
}

function view(state: RedisState, nowMs: number): View {
  const last = lastStamp(state);
  const context = last === undefined ? EMPTY_CONTEXT : contextUpTo(last);
  if (state.entries.length === 0) return { contents: register.view(state.base, nowMs).contents, context };
  const value = shownValue(splitAt(state, nowMs));
  return { contents: value === undefined ? [] : [contentOf(value)], context };
}

/** Whether `incoming` is a SET alone, and `present` has a life or a DEL that it does not end. */
function supersedes(present: RedisState, { base, context }: RedisState): boolean {
  if (base === undefined || !isEmptyContext(context)) return false;
  const latest = livesOf(present).at(-1) ?? present.base?.stamp;
  return latest !== undefined && compareStamps(latest, base.stamp) > 0;
}

function deadFromMs(state: RedisState): number {
  const { shown, expiresAtMs = 0 } = splitAt(state, 0);
  return typeOf(shown) === undefined ? 0 : expiresAtMs;
}

function endBefore(state: RedisState, upToUs: number): RedisState {
  const lifetimes = lifetimesOf(state);
  const ended = lifetimes[lifetimes.findLastIndex(({ first }) => first.timeUs <= upToUs) - 1];
  return ended === undefined ? BOTTOM : endOf(ended);
}

export const redis: Lattice<RedisState> = {
  name: "redis",
  tag: TAG,
  blind: false,
  bottom: BOTTOM,
  merge,
  accepts: (kind) => kind === "edit-redis" || kind === "put" || kind === "delete",
  // A replica that has missed a SET would edit a life that is over.
  readsFirst: () => true,
  isRepeatable: () => false,
  refusal,
  mutate,
  seenBy: (_after, { stamp }) => contextUpTo(stamp),
  view,
  isDead: (state, nowMs) => state !== BOTTOM && typeOf(splitAt(state, nowMs).shown) === undefined,
  deadFromMs,
  lives: { startsUs: (state) => lifetimesOf(state).map(({ first }) => first.timeUs), endBefore },
  lastStamp,
  encode,
  decode,
  isBlind,
  supersedes,
  baseStamp: ({ base }) => base?.stamp,
  seenIn,
  responsesTo,
};
