/**
 * Decides which digits a number of a new value had when it was read. Pure.
 *
 * A function sees only doubles, and neighbouring 64-bit ids have the same one. So the digits follow from where the
 * number lies. To give a record the id of another one is worse than to round it: if the signs disagree, there is no
 * result.
 */

/** The numbers with one double in one field of an object, or in one list. */
export interface Slot {
  readonly holder: object;
  /** The name of the field. The elements of a list have none. */
  readonly name: string | undefined;
  /** The same object for all slots whose paths differ only in the indexes of lists. */
  readonly path: object;
  /** The nearest object around the slot that is an element of a list, or else the whole value. */
  readonly record: unknown;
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

/** The short fields of a record by their paths, such as its slug. They tell it from others when it has moved. */
export type LabelsOf = (record: unknown) => ReadonlyMap<string, unknown>;

/** The digits for each of some slots, in their order. */
type Pairing = readonly string[];

export interface Clues {
  /** The value that the new one replaces. */
  readonly own: object | undefined;
  /** Whether a function can have the double only from a read, and has not computed it. */
  readonly isDistinct: boolean;
  readonly labelsOf: LabelsOf;
}

/** The digits for those of the `written` slots whose origin can be told. All slots have the same double. */
export function originsOf(
  written: readonly Slot[],
  read: readonly ReadSlot[],
  { own, isDistinct, labelsOf }: Clues,
): Map<Slot, string> {
  const origins = new Map<Slot, string>();

  // An object or list that was read is still itself, wherever it lies now.
  const left = new Set(read);
  const byHolder = new Map([...groupBy(read, "holder")].map(([holder, slots]) => [holder, groupBy(slots, "name")]));
  for (const slot of written) {
    const same = byHolder.get(slot.holder)?.get(slot.name)?.[0];
    if (same === undefined || !fits(slot, same)) continue;
    origins.set(slot, same.digits);
    left.delete(same);
  }

  // The others are copies, as spreads and schemas make them.
  const copies = written.filter((slot) => !origins.has(slot));
  if (copies.length === 0) return origins;
  const byPath = groupBy(left, "path");
  const movable = groupBy(isDistinct ? left : [], "name");
  const byName = new Map([...movable].map(([name, slots]) => [name, new Labels(slots, labelsOf)]));
  for (const [path, slots] of groupBy(copies, "path")) {
    const atPath = byPath.get(path) ?? [];
    const ofOwn = atPath.filter(({ source }) => source === own);
    const stayed = pairingInPlace(slots, ofOwn.length > 0 ? ofOwn : atPath, labelsOf);
    const moved = agreed(byName.get(slots[0]?.name)?.pairings(slots, "texts") ?? []);
    const pairing = agreed([stayed, moved].filter((each) => each !== undefined));
    for (const [index, digits] of pairing?.entries() ?? []) origins.set(slots[index] as Slot, digits);
  }
  return origins;
}

/** Pairs slots with those that were read at the same path. The elements of a list may have moved or gone. */
function pairingInPlace(written: readonly Slot[], read: readonly ReadSlot[], labelsOf: LabelsOf): Pairing | undefined {
  const [first] = read;
  if (first === undefined || written.length > read.length) return undefined;
  const areAlike = read.every(({ digits }) => digits === first.digits);
  if (areAlike && written.every((slot) => fits(slot, first))) return written.map(() => first.digits);

  // Texts name records more often than numbers do, which are counted up or numbered anew.
  const labels = new Labels(read, labelsOf);
  for (const kind of ["texts", "others"] as const) {
    const pairings = labels.pairings(written, kind);
    if (pairings.length > 0) return agreed(pairings);
  }

  const isInOrder = (slot: ReadSlot, index: number) =>
    fits(written[index] as Slot, slot) && !labels.namesAnother(written[index] as Slot, slot);
  return written.length === read.length && read.every(isInOrder) ? read.map(({ digits }) => digits) : undefined;
}

/** Whether a slot can take the digits of another one. Of a list that has lost numbers, nobody knows which are left. */
function fits({ count }: Slot, read: ReadSlot): boolean {
  return count === read.count || (count < read.count && read.isUniform);
}

function agreed(pairings: readonly Pairing[]): Pairing | undefined {
  const [first] = pairings;
  return pairings.every((each) => each.every((digits, index) => digits === first?.[index])) ? first : undefined;
}

/** Finds slots that were read by the labels of their records. */
class Labels {
  /** By the label's path and value. A value that records with different digits share has no slot. */
  private readonly slots = new Map<string, Map<unknown, ReadSlot | undefined>>();

  constructor(
    read: readonly ReadSlot[],
    private readonly labelsOf: LabelsOf,
  ) {
    for (const slot of read) {
      for (const [path, value] of labelsOf(slot.record)) {
        const byValue = this.slots.get(path) ?? new Map<unknown, ReadSlot | undefined>();
        const isShared = byValue.has(value) && byValue.get(value)?.digits !== slot.digits;
        this.slots.set(path, byValue.set(value, isShared ? undefined : slot));
      }
    }
  }

  /** One pairing for each label of this kind by which every written slot finds another one. */
  pairings(written: readonly Slot[], kind: "texts" | "others"): Pairing[] {
    return [...this.labelsOf(written[0]?.record)].flatMap(([path, value]) => {
      if ((typeof value === "string") !== (kind === "texts")) return [];
      const found = new Set<ReadSlot>();
      for (const slot of written) {
        const origin = this.slots.get(path)?.get(this.labelsOf(slot.record).get(path));
        if (origin === undefined || found.has(origin) || !fits(slot, origin)) return [];
        found.add(origin);
      }
      return [[...found].map(({ digits }) => digits)];
    });
  }

  /** Whether a text in the record of a slot belongs to a record with other digits than `origin` has. */
  namesAnother({ record }: Slot, origin: ReadSlot): boolean {
    return [...this.labelsOf(record)].some(([path, value]) => {
      const named = typeof value === "string" ? this.slots.get(path)?.get(value) : undefined;
      return named !== undefined && named.digits !== origin.digits;
    });
  }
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
