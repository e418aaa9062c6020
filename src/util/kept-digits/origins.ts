/**
 * Decides which digits a number of a new value had when it was read. Pure.
 *
 * A function sees only doubles, and neighbouring 64-bit ids have the same one. So the digits follow from the object that
 * holds the number, or for a copy, from its place and its labels. The function may have set any label to the value that
 * another record had, so one label alone never moves digits. To give a record the id of another one is worse than to
 * round it: if the evidence conflicts, there is no result.
 */
import { type Enclosure, isWeak, type LabelReader, type Labels } from "./labels.js";

/** The numbers with one double in one field of an object, or in one list. */
export interface Slot {
  readonly holder: object;
  /** The name of the field. The elements of a list have none. */
  readonly name: string | undefined;
  /** The same object for all slots whose paths differ only in the indexes of lists. */
  readonly path: object;
  readonly enclosure: Enclosure | undefined;
  readonly count: number;
}

export interface ReadSlot extends Slot {
  /** The value that the slot belongs to. */
  readonly source: object;
  /** The digits of its numbers, with commas between them. */
  readonly digits: string;
  /** Whether all its numbers have the same digits. */
  readonly isUniform: boolean;
}

export interface Clues {
  /** The value that the new one replaces. */
  readonly own: object | undefined;
  /** Whether a function can have the double only from a read, and has not computed it. */
  readonly isDistinct: boolean;
  readonly reader: LabelReader;
}

/** Each pass can settle the records whose labels were handed on by those that the last pass has settled. */
const PASSES_MAX = 8;

/** The digits for those of the `written` slots whose origin can be told. All slots have the same double. */
export function originsOf(written: readonly Slot[], read: readonly ReadSlot[], clues: Clues): Map<Slot, string> {
  const origins = new Map<Slot, ReadSlot>();

  // An object or list that was read is still itself, wherever it lies now.
  const byHolder = new Map([...groupBy(read, "holder")].map(([holder, slots]) => [holder, groupBy(slots, "name")]));
  for (const slot of written) {
    const same = byHolder.get(slot.holder)?.get(slot.name)?.[0];
    if (same !== undefined && fits(slot, same)) origins.set(slot, same);
  }

  // The others are copies, as spreads make them. A plain double at another path is not known to be one.
  const kin = clues.isDistinct ? "name" : "path";
  const readByKin = groupBy(read, kin);
  for (const [each, slots] of groupBy(written, kin)) {
    if (!slots.every((slot) => origins.has(slot)))
      new Copies(slots, readByKin.get(each) ?? [], origins, clues).settle();
  }
  return new Map([...origins].map(([slot, { digits }]) => [slot, digits]));
}

/** What speaks for and against an origin. */
interface Evidence {
  /** The count of labels that only this origin had. Weak ones are left out, here and in `against`. */
  readonly support: number;
  /** The count of labels that other records had instead, and may still have. */
  readonly against: number;
}

/** The slots that were read with one value of a label. */
interface Bearers {
  readonly slots: ReadSlot[];
  hasOneDigits: boolean;
  hasOnePath: boolean;
  /** None of them belongs to the value that is replaced. */
  areForeign: boolean;
  /** So many of the first slots are known to have passed the value on, or to keep it. */
  accounted: number;
}

/** Finds the origins of written slots among those that were read with the same name. */
class Copies {
  private readonly labels = new Map<Slot, Labels>();
  /** By the label's path and value. */
  private readonly bearers = new Map<string, Map<unknown, Bearers>>();
  /** The origin of each copy if the function has left it in its place, and the same pairs the other way round. */
  private readonly inPlace = new Map<Slot, ReadSlot>();
  private readonly successors = new Map<ReadSlot, Slot>();
  /** The slots whose objects are still there, and those together with the origins of the copies that are settled. */
  private readonly kept: ReadonlySet<ReadSlot>;
  private readonly taken: Set<ReadSlot>;
  private readonly byPath: readonly (readonly Slot[])[];
  private readonly keepsAllBy = new Map<string, boolean>();

  constructor(
    private readonly written: readonly Slot[],
    private readonly read: readonly ReadSlot[],
    private readonly origins: Map<Slot, ReadSlot>,
    private readonly clues: Clues,
  ) {
    for (const slot of read) for (const [path, value] of this.labelsOf(slot)) this.addBearer(slot, path, value);

    this.kept = new Set(written.flatMap((slot) => origins.get(slot) ?? []));
    this.taken = new Set(this.kept);
    const left = groupBy(
      read.filter((slot) => !this.taken.has(slot)),
      "path",
    );
    const copies = groupBy(this.unsettled(written), "path");
    for (const [path, slots] of copies) {
      for (const [index, origin] of pairingInOrder(slots, left.get(path) ?? [], clues.own).entries()) {
        this.inPlace.set(slots[index] as Slot, origin);
        this.successors.set(origin, slots[index] as Slot);
      }
    }
    this.byPath = [...copies.values()];
  }

  settle(): void {
    for (let pass = 0, before = -1; pass < PASSES_MAX && this.origins.size > before; pass++) {
      before = this.origins.size;
      for (const slot of this.unsettled(this.written)) {
        const origin = this.originByLabels(slot);
        if (origin === undefined) continue;
        this.origins.set(slot, origin);
        this.taken.add(origin);
      }
    }
    for (const slots of this.byPath) {
      if (!this.isOrderCredible(slots)) continue;
      for (const slot of this.unsettled(slots)) this.origins.set(slot, this.inPlace.get(slot) as ReadSlot);
    }
  }

  /** A copy stays if most of its labels agree with its place. It has moved only if two signs say so, and none denies it. */
  private originByLabels(slot: Slot): ReadSlot | undefined {
    const stayed = this.inPlace.get(slot);
    if (stayed !== undefined) {
      const { support, against } = this.evidenceFor(slot, stayed);
      if (support > against) return stayed;
      if (this.isOwnId(slot)) return undefined;
    }
    for (const [path, value] of this.labelsOf(slot)) {
      const named = isWeak(value, slot.enclosure) ? undefined : this.onlyBearerOf(path, value);
      if (named === undefined) continue;
      const { support, against } = this.evidenceFor(slot, named, false);
      const isConfirmed = support >= 2 || (stayed === undefined && typeof value === "string" && this.keepsAll(path));
      return isConfirmed && against === 0 && fits(slot, named) ? named : undefined;
    }
    return undefined;
  }

  /** A copy that stays in its place may have taken over a label from a record that is accounted for. */
  private evidenceFor(slot: Slot, origin: ReadSlot, hasStayed = true): Evidence {
    const labels = [...this.labelsOf(slot)].filter(([, value]) => !isWeak(value, slot.enclosure));
    const isExcused = ([path, value]: [string, unknown], rivals: Bearers) => {
      if (typeof value === "string") return this.areAccountedInList(rivals, slot, path);
      return rivals.areForeign || this.areAccounted(rivals, path);
    };
    return {
      support: labels.filter(([path, value]) => this.onlyBearerOf(path, value)?.digits === origin.digits).length,
      against: labels.filter((label) => {
        const rivals = this.rivalsOf(origin, ...label);
        return rivals !== undefined && !(hasStayed && isExcused(label, rivals));
      }).length,
    };
  }

  /** Whether the order alone may decide for the copies at one path: nothing hints that any of them has moved. */
  private isOrderCredible(slots: readonly Slot[]): boolean {
    const countedUp = this.labelsCountedUp(slots);
    const isKept = (slot: ReadSlot) => this.kept.has(slot);
    return slots.every((slot) => {
      const stayed = this.inPlace.get(slot);
      if (stayed === undefined) return false;
      if (this.origins.has(slot)) return this.origins.get(slot)?.digits === stayed.digits;

      const hints = [...this.labelsOf(slot)].flatMap(([path, value]) => {
        const rivals = countedUp.has(path) ? undefined : this.rivalsOf(stayed, path, value);
        if (rivals === undefined) return [];
        const areAccounted = this.areAccountedInList(rivals, slot, path);
        // A string may be a name, so the records that had it must be there themselves, and not as copies.
        if (typeof value === "string") return areAccounted && rivals.slots.every(isKept) ? [] : [false];
        return areAccounted ? [] : [rivals.areForeign && this.isOwnId(slot)];
      });
      // One count or flag of a key often gets the value that it has in another key.
      return hints.length === 0 || (hints.length === 1 && hints[0] === true);
    });
  }

  /** The numeric labels that have changed by the same amount in all of several copies, if these have kept their order. */
  private labelsCountedUp(slots: readonly Slot[]): Set<string> {
    const [first, second] = slots;
    if (first === undefined || second === undefined || !this.inPlace.has(first)) return new Set();
    const changeOf = (slot: Slot, path: string) => {
      const [now, before] = [slot, this.inPlace.get(slot) as Slot].map((each) => this.labelsOf(each).get(path));
      return typeof now === "number" && typeof before === "number" ? now - before : Number.NaN;
    };
    const paths = [...this.labelsOf(first).keys()];
    return new Set(paths.filter((path) => slots.every((slot) => changeOf(slot, path) === changeOf(first, path))));
  }

  /** Whether a slot replaces a field of the whole value, such as the id that a key has about itself. */
  private isOwnId(slot: Slot): boolean {
    return slot.enclosure?.index === undefined && this.inPlace.get(slot)?.source === this.clues.own;
  }

  /** Whether every record that is replaced is still there, by one of its labels. Then the function has removed none. */
  private keepsAll(path: string): boolean {
    let keepsAll = this.keepsAllBy.get(path);
    if (keepsAll === undefined) {
      const values = new Set(this.written.map((slot) => this.labelsOf(slot).get(path)));
      const bearers = [...(this.bearers.get(path)?.values() ?? [])];
      keepsAll =
        bearers.every(({ hasOneDigits }) => hasOneDigits) &&
        this.read.every((slot) => values.has(this.labelsOf(slot).get(path)));
      this.keepsAllBy.set(path, keepsAll);
    }
    return keepsAll;
  }

  /** A list rarely gets a second copy of a record, but another field often does. */
  private areAccountedInList(rivals: Bearers, slot: Slot, path: string): boolean {
    return rivals.hasOnePath && rivals.slots[0]?.path === slot.path && this.areAccounted(rivals, path);
  }

  /** Whether each bearer of a label is the origin of another slot, or is in its place with that label. */
  private areAccounted(bearers: Bearers, path: string): boolean {
    for (; bearers.accounted < bearers.slots.length; bearers.accounted++) {
      const bearer = bearers.slots[bearers.accounted] as ReadSlot;
      const successor = this.successors.get(bearer);
      const keepsLabel = successor && this.labelsOf(successor).get(path) === this.labelsOf(bearer).get(path);
      if (!this.taken.has(bearer) && !keepsLabel) return false;
    }
    return true;
  }

  /** The other records that had a label, if `origin` did not have it. */
  private rivalsOf(origin: ReadSlot, path: string, value: unknown): Bearers | undefined {
    const bearers = this.labelsOf(origin).get(path) === value ? undefined : this.bearers.get(path)?.get(value);
    return bearers?.hasOneDigits && bearers.slots[0]?.digits === origin.digits ? undefined : bearers;
  }

  /** The slot that a label tells from others, which have another value for it. */
  private onlyBearerOf(path: string, value: unknown): ReadSlot | undefined {
    const byValue = this.bearers.get(path);
    const bearers = byValue !== undefined && byValue.size > 1 ? byValue.get(value) : undefined;
    const bearer = bearers?.hasOneDigits ? bearers.slots[0] : undefined;
    return isWeak(value, bearer?.enclosure) ? undefined : bearer;
  }

  private addBearer(slot: ReadSlot, path: string, value: unknown): void {
    const byValue = this.bearers.get(path) ?? new Map<unknown, Bearers>();
    const bearers = byValue.get(value) ?? {
      slots: [],
      hasOneDigits: true,
      hasOnePath: true,
      areForeign: true,
      accounted: 0,
    };
    this.bearers.set(path, byValue.set(value, bearers));
    bearers.slots.push(slot);
    bearers.hasOneDigits &&= slot.digits === bearers.slots[0]?.digits;
    bearers.hasOnePath &&= slot.path === bearers.slots[0]?.path;
    bearers.areForeign &&= this.clues.own !== undefined && slot.source !== this.clues.own;
  }

  private unsettled(slots: readonly Slot[]): Slot[] {
    return slots.filter((slot) => !this.origins.has(slot));
  }

  private labelsOf(slot: Slot): Labels {
    const labels = this.labels.get(slot) ?? this.clues.reader.labelsOf(slot.enclosure);
    this.labels.set(slot, labels);
    return labels;
  }
}

/** Pairs slots with those that were read at the same path, as if none had moved. Empty if their counts do not allow it. */
function pairingInOrder(
  written: readonly Slot[],
  read: readonly ReadSlot[],
  own: object | undefined,
): readonly ReadSlot[] {
  const bySource = groupBy(read, "source");
  const ofOwn = own && bySource.get(own);
  const lists = ofOwn === undefined ? [...bySource.values()] : [ofOwn];
  const all = lists.flat();
  const areAlike = all.every(({ digits }) => digits === all[0]?.digits);
  const [first = []] = lists;
  const isLikeFirst = (list: readonly ReadSlot[]) =>
    list.length === written.length && list.every(({ digits }, index) => digits === first[index]?.digits);
  if (!areAlike && !lists.every(isLikeFirst)) return [];

  const pairing = all.slice(0, written.length);
  return pairing.length === written.length && pairing.every((origin, index) => fits(written[index] as Slot, origin))
    ? pairing
    : [];
}

/** Whether a slot can take the digits of another one. Of a list that has lost numbers, nobody knows which are left. */
function fits({ count }: Slot, read: ReadSlot): boolean {
  return count === read.count || (count < read.count && read.isUniform);
}

export function groupBy<Item, Field extends keyof Item>(items: Iterable<Item>, field: Field): Map<Item[Field], Item[]> {
  const groups = new Map<Item[Field], Item[]>();
  for (const item of items) {
    const group = groups.get(item[field]);
    if (group === undefined) groups.set(item[field], [item]);
    else group.push(item);
  }
  return groups;
}
