/**
 * The table of members: which are alive, suspected or dead, and what each reports of itself.
 *
 * It is a join-semilattice like every stored value: it may be gossiped in any order, any number of times, and all nodes
 * end with the same table. The entry with the higher version wins, and only the member itself raises its version. (It is
 * the incarnation number of SWIM 4.2; here an incarnation is one life of a store.) Within one version suspect wins over
 * alive, and dead over both. So a member refutes a suspicion with a higher version. Suspecters are part of an entry, so
 * that the merge also collects confirmations (Lifeguard, LHA-Suspicion).
 *
 * The layout decides who is a member, and who owns what. Dead members stay in the table.
 */

import { assert } from "../../util/assert.js";
import { MalformedBytes, NO_BYTES, Reader, Writer } from "../../util/bytes.js";
import type { Actor } from "../crdt/stamp.js";
import type { NodeId } from "../ports.js";

/** The statuses of a member. Within one version, a later one in this list overrides an earlier one. */
const STATUSES = ["alive", "suspect", "dead"] as const;
export type MemberStatus = (typeof STATUSES)[number];

/** What a member reports of itself. */
export interface MemberReport {
  /** SWIM's incarnation number. Only the member raises it: with each change, and with each refutation. */
  readonly version: number;
  /** The actor of the present incarnation of the member's store; 0n while that is not durable. */
  readonly actor: Actor;
  /** Whether the member is not ready in all partitions that it owns. */
  readonly isRebuilding: boolean;
}

export interface MemberEntry extends MemberReport {
  readonly status: MemberStatus;
  /** The nodes whose own probes found a suspect silent: sorted, at most `SUSPECTERS_MAX`. Empty unless suspect. */
  readonly suspecters: readonly NodeId[];
}

/** SWIM's membership list. Members that nobody has heard of have no entry. A table is never changed, only replaced. */
export type MemberTable = ReadonlyMap<NodeId, MemberEntry>;

/**
 * The most suspecters in an entry: the first one, and three that confirm it (Lifeguard 4.2: K = 3). More would change
 * nothing.
 */
export const SUSPECTERS_MAX = 4;

export const NO_SUSPECTERS: readonly NodeId[] = [];

export const NO_MEMBERS: MemberTable = new Map();

/** Makes all entries with one object shape, because JavaScript compares those fastest. */
export function entryOf(
  { version, actor, isRebuilding }: MemberReport,
  status: MemberStatus,
  suspecters: readonly NodeId[],
): MemberEntry {
  return { version, actor, isRebuilding, status, suspecters };
}

/** Joins `a` with those members of `b` that are in `known`. Returns `a` ITSELF when they add nothing new. */
export function mergeAmong(known: { has(node: NodeId): boolean }, a: MemberTable, b: MemberTable): MemberTable {
  let merged: Map<NodeId, MemberEntry> | undefined;
  for (const [node, theirs] of b) {
    if (!known.has(node)) continue;
    const ours = a.get(node);
    const join = mergeEntries(ours, theirs);
    if (join === ours) continue;
    merged ??= new Map(a);
    merged.set(node, join);
  }
  return merged ?? a;
}

/** The join of two entries of one member. Returns `ours` ITSELF when `theirs` adds nothing new. */
export function mergeEntries(ours: MemberEntry | undefined, theirs: MemberEntry): MemberEntry {
  if (ours === undefined) return theirs;
  const order = compareReports(ours, theirs) || rankOf(ours) - rankOf(theirs);
  if (order !== 0) return order > 0 ? ours : theirs;
  if (theirs.suspecters.every((node) => ours.suspecters.includes(node))) return ours;
  // The first few of the sorted union are the same in any order of merges.
  const suspecters = [...new Set([...ours.suspecters, ...theirs.suspecters])].sort().slice(0, SUSPECTERS_MAX);
  return suspecters.every((node) => ours.suspecters.includes(node)) ? ours : entryOf(ours, ours.status, suspecters);
}

/** The entry after `suspecter` found the member silent: suspected, or confirmed. A dead member stays dead. */
export function suspected(entry: MemberEntry, suspecter: NodeId): MemberEntry {
  if (entry.status === "dead") return entry;
  return mergeEntries(entry, entryOf(entry, "suspect", [suspecter]));
}

/**
 * The precedence of an entry's status. The highest version cannot be refuted by a higher one, so there alive wins. Only
 * a forged entry gets that far.
 */
function rankOf({ version, status }: MemberEntry): number {
  const rank = STATUSES.indexOf(status);
  return version < VERSION_MAX ? rank : -rank;
}

export function declaredDead(entry: MemberEntry): MemberEntry {
  return entryOf(entry, "dead", NO_SUSPECTERS);
}

/**
 * Orders two reports of one member. Equal versions have equal reports, unless the member forgot its version in a
 * restart. Then any total order will do.
 */
function compareReports(a: MemberReport, b: MemberReport): number {
  if (a.version !== b.version) return a.version - b.version;
  if (a.actor !== b.actor) return a.actor > b.actor ? 1 : -1;
  return Number(a.isRebuilding) - Number(b.isRebuilding);
}

const STATUS_MASK = 3;
const IS_REBUILDING = 4;
const ENTRY_BYTES = 64;

/** Encodes an entry canonically: equal entries of one member have equal bytes. */
export function encodeEntry(node: NodeId, entry: MemberEntry): Uint8Array {
  const writer = new Writer(ENTRY_BYTES).shortText(node).u53(entry.version).u64(entry.actor);
  writer.u8(STATUSES.indexOf(entry.status) | (entry.isRebuilding ? IS_REBUILDING : 0));
  if (entry.status === "suspect") writer.u8(entry.suspecters.length);
  for (const suspecter of entry.suspecters) writer.shortText(suspecter);
  return writer.finish();
}

/** Encodes a table with its members sorted by name, so that equal tables have equal bytes. An empty table has none. */
export function encodeTable(table: MemberTable): Uint8Array {
  if (table.size === 0) return NO_BYTES;
  const writer = new Writer(ENTRY_BYTES * table.size);
  for (const node of [...table.keys()].sort()) writer.raw(encodeEntry(node, table.get(node) as MemberEntry));
  return writer.finish();
}

/** Decodes any number of encoded entries. Two of the same member are merged. Throws MalformedBytes. */
export function decodeTable(bytes: Uint8Array): MemberTable {
  if (bytes.length === 0) return NO_MEMBERS;
  const reader = new Reader(bytes);
  const table = new Map<NodeId, MemberEntry>();
  while (reader.remaining > 0) {
    const node = readName(reader);
    table.set(node, mergeEntries(table.get(node), readEntry(reader)));
  }
  return table;
}

function readEntry(reader: Reader): MemberEntry {
  const version = reader.u53();
  const actor = reader.u64();
  const flags = reader.u8();
  const status = STATUSES[flags & STATUS_MASK];
  if (status === undefined || flags > (STATUS_MASK | IS_REBUILDING))
    throw new MalformedBytes("unknown status of a member");
  if (version > VERSION_MAX) throw new MalformedBytes("the version of a member is too high");
  const suspecters = status === "suspect" ? readSuspecters(reader) : NO_SUSPECTERS;
  return { version, actor, isRebuilding: (flags & IS_REBUILDING) !== 0, status, suspecters };
}

function readSuspecters(reader: Reader): readonly NodeId[] {
  const suspecters = Array.from({ length: reader.u8() }, () => readName(reader));
  const isSorted = suspecters.every((name, index) => index === 0 || name > (suspecters[index - 1] as string));
  const isWhole = suspecters.length > 0 && suspecters.length <= SUSPECTERS_MAX;
  if (!isSorted || !isWhole)
    throw new MalformedBytes("the suspecters of a member are not sorted, or are too few or too many");
  return suspecters;
}

/** The highest version. It is far below the largest safe integer, so that a member can always add one to it. */
const VERSION_MAX = 2 ** 52;

/** The entry with which a member refutes `said`: the same report with a higher version. */
export function refuted(own: MemberEntry, said: MemberEntry): MemberEntry {
  const version = Math.min(VERSION_MAX, Math.max(own.version, said.version) + 1);
  assert(Number.isSafeInteger(version), "a member's version is a safe integer");
  return entryOf({ version, actor: own.actor, isRebuilding: own.isRebuilding }, own.status, own.suspecters);
}

function readName(reader: Reader): string {
  const name = reader.shortText();
  if (name === undefined || name === "") throw new MalformedBytes("a member has no name");
  return name;
}
