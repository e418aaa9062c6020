/**
 * The labels of a number: the fields beside it, such as a slug or a time. They tell a record from others after it was
 * copied.
 */
import { isObject } from "../json-value.js";

/** An object around a number. */
export interface Enclosure {
  readonly fields: object;
  /** The object that has this one as its field `name`. The element of a list and the whole value have none. */
  readonly outer: Enclosure | undefined;
  readonly name: string | undefined;
  /** The index of the nearest element of a list that is this object, or lies around it. */
  readonly index: number | undefined;
}

/** By their paths, which begin at the innermost object around the number. So they are the same wherever that lies. */
export type Labels = ReadonlyMap<string, unknown>;

/** These bounds keep the time in proportion to the count of numbers, however large the objects around them are. */
const LABELS_MAX = 64;
const LEVELS_MAX = 4;
const SKETCHED_MEMBERS_MAX = 8;
const SKETCHED_LEVELS_MAX = 2;

type Members = Record<string, unknown>;

export class LabelReader {
  /** A large object may lie around thousands of numbers, and its names are listed only once. */
  private readonly firstNames = new Map<object, readonly string[]>();

  labelsOf(innermost: Enclosure | undefined): Labels {
    const labels = new Map<string, unknown>();
    let inner: Enclosure | undefined;
    for (let level = 0, at = innermost; at !== undefined && level < LEVELS_MAX; level++, inner = at, at = at.outer) {
      this.addLabels(labels, String(level), at.fields, inner?.name);
    }
    return labels;
  }

  /** Adds the fields of an object and of its inner objects, but for the one that a lower level has added. */
  private addLabels(labels: Map<string, unknown>, level: string, fields: object, added: string | undefined): void {
    const queue: [path: string, object: object][] = [[level, fields]];
    for (const [path, object] of queue) {
      for (const name of this.namesOf(object)) {
        if (labels.size >= LABELS_MAX) return;
        if (object === fields && name === added) continue;
        const value = (object as Members)[name];
        if (!isObject(value)) labels.set(`${path}.${name}`, Array.isArray(value) ? this.labelOfList(value) : value);
        else if (queue.length < LABELS_MAX) queue.push([`${path}.${name}`, value]);
      }
    }
  }

  /** A list is one label, because a function sets it as a whole. */
  private labelOfList(list: readonly unknown[]): string | null {
    return list.length === 0 ? null : this.sketchOf(list, SKETCHED_LEVELS_MAX);
  }

  private sketchOf(value: unknown, levels: number): string {
    if (typeof value !== "object" || value === null) return String(value);
    if (levels === 0) return "";
    const members = Array.isArray(value)
      ? [value.length, ...value.slice(0, SKETCHED_MEMBERS_MAX)]
      : this.namesOf(value)
          .slice(0, SKETCHED_MEMBERS_MAX)
          .map((name) => (value as Members)[name]);
    return `[${members.map((member) => this.sketchOf(member, levels - 1))}]`;
  }

  private namesOf(object: object): readonly string[] {
    const names = this.firstNames.get(object) ?? Object.keys(object);
    if (names.length > LABELS_MAX) this.firstNames.set(object, names.slice(0, LABELS_MAX));
    return names;
  }
}

/** Whether a label is a flag or the position of its record. Functions hand those from one record to another all the time. */
export function isWeak(label: unknown, { index }: Partial<Enclosure> = {}): boolean {
  if (typeof label === "number") return index !== undefined && (label === index || label === index + 1);
  return typeof label !== "string";
}
