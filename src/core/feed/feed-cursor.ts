/**
 * The cursor of a feed: all that is known about a reader, which keeps it itself. Pure.
 *
 * It has a *place* in each node's journal, and a *mark*: all that was on any disk before that time has been delivered.
 * When all nodes respond, ready and with the layout at rest, the ends of their journals become the *goal*. When the
 * reader has reached it, the mark moves to the time at which the goal was set.
 *
 * A place is worth nothing once its store has begun another incarnation or left the cluster. The other journals, read
 * from the mark on, make up for it, unless the mark is below the horizon (core/replica/horizon.ts).
 */

import { asBuffer, equalBytes, MalformedBytes, NO_BYTES, Reader, utf8, Writer, wordAt } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";
import type { NodeId } from "../ports.js";
import { isAtRest } from "../replica/tombstones.js";
import { publicNameOf } from "../ring/generations.js";
import type { Topology } from "../ring/topology.js";
import { type JournalPage, type KeyFilter, keyBytes, sortRange } from "../rpc/feed-messages.js";
import { added, bool, list, optional, struct, type TypeOf, text, u32, u53, u64 } from "../rpc/fields.js";

const mark = struct({
  timeUs: u53,
  /** The highest horizon that the nodes had at that time. It is harmless, however close the clocks put it to the mark. */
  horizonUs: u53,
});

const place = struct({
  /** A hash of the node's name, which keeps the cursor short. */
  node: u32,
  incarnation: u64,
  position: u53,
  /** The position of the goal in this journal, while it is not reached. */
  goal: optional(u53),
});

/** The keys that the reader has asked for, unless it has asked for all. The hash keeps a long prefix out of the cursor. */
const selection = struct({ isWholeKey: bool, prefixBytes: u32, prefixHash: u32 });

const cursor = struct({
  /** The number of the feed. */
  feed: u32,
  /** The version of the layout. */
  layout: u32,
  mark,
  /** Whether a store or the layout has changed since the mark. */
  isChanged: bool,
  /** The mark that the reader has when it has reached the goal. */
  goal: optional(mark),
  places: list(place),
  /** The part of a cleared range whose surviving cells are still to be delivered. */
  survivors: optional(struct({ key: keyBytes, range: sortRange })),
  /** The cursors of releases up to 0.11.0 lack this. */
  selection: added(selection),
  /** The majorities that have the delivered states (feed-majorities.ts). Without this, it is one of all replicas. */
  majorities: added(list(struct({ name: text, usedUs: u53 }))),
});

export type Cursor = TypeOf<typeof cursor>;
export type Place = TypeOf<typeof place>;

/** What the nodes have replied to one question. */
export interface Round {
  /** When the question was sent, in microseconds since 1970. */
  readonly begunUs: number;
  readonly topology: Topology;
  /** All nodes that may have records. */
  readonly nodes: readonly NodeId[];
  readonly pages: ReadonlyMap<NodeId, JournalPage>;
}

const FORMAT = 1;
const SEED = 0x66656564;
const CHECKSUM_BYTES = 6;

/** The text of a cursor. Its checksum covers the bucket, so that the cursor of another bucket is refused. */
export function textOfCursor(bucket: string, value: Cursor): string {
  const writer = new Writer().u8(FORMAT);
  // An added field can be left out only with all that follow it.
  const selected = value.selection ?? (value.majorities && selectionOf({ prefix: NO_BYTES, isWholeKey: false }));
  cursor.write(writer, { ...value, selection: selected });
  return asBuffer(writer.raw(checksumOf(bucket, writer.finish())).finish()).toString("base64url");
}

/** The cursor in a text, or undefined if that is no cursor of this bucket. */
export function cursorIn(bucket: string, given: string): Cursor | undefined {
  const bytes = Buffer.from(given, "base64url");
  const content = bytes.subarray(0, -CHECKSUM_BYTES);
  if (content[0] !== FORMAT || !equalBytes(bytes.subarray(content.length), checksumOf(bucket, content)))
    return undefined;
  try {
    return cursor.read(new Reader(content.subarray(1)));
  } catch (error) {
    if (error instanceof MalformedBytes) return undefined;
    throw error;
  }
}

function checksumOf(bucket: string, content: Uint8Array): Uint8Array {
  return hash128(SEED, new Writer().text(publicNameOf(bucket)).raw(content).finish()).subarray(0, CHECKSUM_BYTES);
}

function hashOf(node: NodeId): number {
  return wordAt(hash128(SEED, utf8(node)), 0);
}

/** Whether the filter passes keys whose changes the reader of this cursor has not asked for, and so has passed over. */
export function isWiderThan({ selection: known }: Cursor, { prefix, isWholeKey }: KeyFilter): boolean {
  if (known === undefined) return false;
  if (known.isWholeKey && (!isWholeKey || prefix.length !== known.prefixBytes)) return true;
  return prefixHashOf(prefix.subarray(0, known.prefixBytes)) !== known.prefixHash;
}

/** The cursor of a reader that has got a page with this filter. */
export function withSelection(before: Cursor, filter: KeyFilter): Cursor {
  return { ...before, selection: filter.prefix.length === 0 ? undefined : selectionOf(filter) };
}

function selectionOf({ prefix, isWholeKey }: KeyFilter): TypeOf<typeof selection> {
  return { isWholeKey, prefixBytes: prefix.length, prefixHash: prefixHashOf(prefix) };
}

function prefixHashOf(prefix: Uint8Array): number {
  return wordAt(hash128(SEED, prefix), 0);
}

export function placeOf({ places }: Cursor, node: NodeId): Place | undefined {
  const hash = hashOf(node);
  return places.find((each) => each.node === hash);
}

/** The cursor of a reader that begins where the journals end now. */
export function firstCursor(feed: number, round: Round): Cursor {
  const places = [...round.pages].map(([node, { incarnation, head }]) => {
    return { node: hashOf(node), incarnation, position: head, goal: undefined };
  });
  const layout = round.topology.old.version;
  const open = { isChanged: false, goal: undefined, survivors: undefined };
  return { feed, layout, mark: markOf(round), places, ...open, majorities: [] };
}

/** Whether the reader may have missed a change that no present journal has. `skewUs` is how far clocks may differ. */
export function isBelowHorizon(before: Cursor, round: Round, skewUs: number): boolean {
  if (!before.isChanged && !hasNews(before, round)) return false;
  const { horizonUs } = markOf(round);
  return horizonUs > before.mark.horizonUs && horizonUs > before.mark.timeUs - skewUs;
}

/**
 * Whether the cursor seems to be from another cluster, such as the original of a restored copy: it knows none of these
 * stores, and they have another horizon. Stores that have replaced the known ones have taken over theirs, or have none yet.
 */
export function isForeign(before: Cursor, round: Round): boolean {
  if ([...round.pages].some(([node, page]) => placeOf(before, node)?.incarnation === page.incarnation)) return false;
  const { horizonUs } = markOf(round);
  return horizonUs > 0 && horizonUs !== before.mark.horizonUs;
}

/** The cursor when all has been delivered up to these positions, of which there is one for each page of the round. */
export function advanced(before: Cursor, round: Round, positions: ReadonlyMap<NodeId, number>): Cursor {
  const { topology, nodes, pages } = round;
  const isNew = hasNews(before, round);
  const areAll = isAtRest(topology) && pages.size === nodes.length && pages.values().every(({ isReady }) => isReady);
  const setsGoal = before.goal === undefined && !isNew && areAll;
  const places = nodes.flatMap((node) => {
    const known = placeOf(before, node);
    const page = pages.get(node);
    if (page === undefined) return known === undefined ? [] : { ...known, goal: isNew ? undefined : known.goal };
    const position = positions.get(node) as number;
    const goal = setsGoal ? page.head : known?.goal;
    const isOpen = !isNew && goal !== undefined && position < goal;
    return { node: hashOf(node), incarnation: page.incarnation, position, goal: isOpen ? goal : undefined };
  });
  const keptGoal = isNew ? undefined : before.goal;
  const goal = setsGoal ? markOf(round) : keptGoal;
  return { ...before, layout: topology.old.version, isChanged: before.isChanged || isNew, goal, places };
}

/** The cursor with its mark moved, if it has reached its goal. */
export function settled(before: Cursor): Cursor {
  const { goal, places, survivors } = before;
  if (goal === undefined || survivors !== undefined || places.some((each) => each.goal !== undefined)) return before;
  return { ...before, mark: goal, goal: undefined, isChanged: false };
}

/** Whether the round shows another layout than the cursor has, or a journal in which it has no place. */
function hasNews(before: Cursor, { topology, pages }: Round): boolean {
  if (topology.old.version !== before.layout) return true;
  return [...pages].some(([node, { incarnation }]) => placeOf(before, node)?.incarnation !== incarnation);
}

function markOf({ begunUs, pages }: Round): Cursor["mark"] {
  return { timeUs: begunUs, horizonUs: Math.max(0, ...[...pages.values()].map(({ horizonUs }) => horizonUs)) };
}
