/**
 * The state of a counter, set or map that has had an expiry: its parts, their join and their encoding. with-lives.ts has
 * the overview.
 */
import { MalformedBytes, NO_BYTES, Reader, Writer } from "../../../util/bytes.js";
import { type Context, covers, EMPTY_CONTEXT, encodeContext, readContext } from "../causal-context.js";
import { type JoinContexts, joinContextsOf, joinItems } from "../dot-store.js";
import type { Lattice } from "../lattice.js";
import { compareStamps, readStamp, type Stamp, writeStamp } from "../stamp.js";

/** The deadline that a change has left, under the stamp of that change. It is 0 if the change has left no value. */
export interface Deadline extends Stamp {
  readonly atMs: number;
}

export interface Life<Inner> {
  /** The times of its first and its last change. Lives in which these spans meet are one life. */
  readonly firstUs: number;
  readonly lastUs: number;
  /** When it began by the wall clock. A stamp may be ahead of that. */
  readonly bornMs: number;
  /** The latest deadline that it has ever had, even if a delete has ended that one. */
  readonly reachMs: number;
  /** Each change replaces the deadlines that its replica has, so several are concurrent. They ascend by their stamps. */
  readonly deadlines: readonly Deadline[];
  readonly inner: Inner;
  /** Whether `inner` is only a part of a larger collection (`Lattice.partFor`). Such a life is never stored. */
  readonly isPartial?: boolean | undefined;
}

export class Expiring<Inner> {
  constructor(
    /** The context of all changes since the key has had an expiry. A life whose deadlines it covers was removed. */
    readonly context: Context,
    /** The changes that were made without an expiry. Mostly it is bottom. */
    readonly lasting: Inner,
    /** In ascending order. The spans of their changes do not meet. */
    readonly lives: readonly Life<Inner>[],
  ) {}
}

/** A state that never had an expiry is the inner state itself, and has the same bytes. */
export type WithLives<Inner> = Inner | Expiring<Inner>;

export function expiringOf<Inner>(state: WithLives<Inner>): Expiring<Inner> {
  return state instanceof Expiring ? state : new Expiring(EMPTY_CONTEXT, state, []);
}

export function partsOf<Inner>({ lasting, lives }: Expiring<Inner>): Inner[] {
  return [lasting, ...lives.map(({ inner }) => inner)];
}

export function deadlineOf({ deadlines }: Life<unknown>): number {
  return deadlines.reduce((latestMs, { atMs }) => Math.max(latestMs, atMs), 0);
}

export function spansMeet(a: Life<unknown>, b: Life<unknown>): boolean {
  return a.firstUs <= b.lastUs && b.firstUs <= a.lastUs;
}

/** Changes each part of a state. Returns `state` ITSELF when nothing changes. */
export function mapParts<Inner>(
  state: WithLives<Inner>,
  change: (part: Inner, life: Life<Inner> | undefined) => Inner,
): WithLives<Inner> {
  if (!(state instanceof Expiring)) return change(state, undefined);
  const lasting = change(state.lasting, undefined);
  const lives = state.lives.map((life) => {
    const inner = change(life.inner, life);
    return inner === life.inner ? life : { ...life, inner };
  });
  const isSame = lasting === state.lasting && lives.every((life, index) => life === state.lives[index]);
  return isSame ? state : new Expiring(state.context, lasting, lives);
}

type Merging<Inner> = Pick<Lattice<Inner>, "merge">;

/** One life with all that these have. They ascend and belong to one state. Undefined stands for none. */
export function unite<Inner>(inner: Merging<Inner>, lives: readonly Life<Inner>[]): Life<Inner> | undefined {
  if (lives.length === 0) return undefined;
  return lives.reduce((a, b) => joinLife(inner, a, b, [...a.deadlines, ...b.deadlines].sort(compareStamps)));
}

/** Returns `a` ITSELF when nothing changes. */
function joinLife<Inner>(
  inner: Merging<Inner>,
  a: Life<Inner>,
  b: Life<Inner>,
  deadlines: readonly Deadline[],
): Life<Inner> {
  const both: Life<Inner> = {
    firstUs: Math.min(a.firstUs, b.firstUs),
    lastUs: Math.max(a.lastUs, b.lastUs),
    bornMs: Math.min(a.bornMs, b.bornMs),
    reachMs: Math.max(a.reachMs, b.reachMs),
    deadlines,
    inner: inner.merge(a.inner, b.inner),
  };
  const hasSameTimes =
    both.firstUs === a.firstUs && both.lastUs === a.lastUs && both.bornMs === a.bornMs && both.reachMs === a.reachMs;
  return hasSameTimes && deadlines === a.deadlines && both.inner === a.inner ? a : both;
}

/** The join. Returns `a` ITSELF when `b` adds nothing new. */
export function mergeWithLives<Inner>(
  inner: Pick<Lattice<Inner>, "merge" | "bottom">,
  a: WithLives<Inner>,
  b: WithLives<Inner>,
): WithLives<Inner> {
  if (!(a instanceof Expiring) && !(b instanceof Expiring)) return inner.merge(a, b);
  if (a === b || b === inner.bottom) return a;
  if (a === inner.bottom) return b;
  const ours = expiringOf(a);
  const theirs = expiringOf(b);
  const contexts = joinContextsOf(ours.context, theirs.context);
  const lasting = inner.merge(ours.lasting, theirs.lasting);
  const lives = meetingLives(ours.lives, theirs.lives).flatMap((each) => joinMeeting(inner, each, contexts) ?? []);
  const hasOurLives = lives.length === ours.lives.length && lives.every((life, index) => life === ours.lives[index]);
  const isOurs = hasOurLives && lasting === ours.lasting && contexts.both === ours.context;
  return isOurs ? a : new Expiring(contexts.both, lasting, lives);
}

/** Lives of both sides of a merge, which become one. */
interface Meeting<Inner> {
  readonly ours: Life<Inner>[];
  readonly theirs: Life<Inner>[];
  lastUs: number;
}

function meetingLives<Inner>(ours: readonly Life<Inner>[], theirs: readonly Life<Inner>[]): Meeting<Inner>[] {
  const all = [
    ...ours.map((life) => ({ life, side: "ours" }) as const),
    ...theirs.map((life) => ({ life, side: "theirs" }) as const),
  ].sort((a, b) => a.life.firstUs - b.life.firstUs);
  const meetings: Meeting<Inner>[] = [];
  for (const { life, side } of all) {
    if (life.firstUs > (meetings.at(-1)?.lastUs ?? -1)) meetings.push({ ours: [], theirs: [], lastUs: life.lastUs });
    const meeting = meetings.at(-1) as Meeting<Inner>;
    meeting[side].push(life);
    meeting.lastUs = Math.max(meeting.lastUs, life.lastUs);
  }
  return meetings;
}

/** Returns undefined if the other side has removed the life. */
function joinMeeting<Inner>(
  inner: Merging<Inner>,
  meeting: Meeting<Inner>,
  contexts: JoinContexts,
): Life<Inner> | undefined {
  const ours = unite(inner, meeting.ours);
  const theirs = unite(inner, meeting.theirs);
  const deadlines = joinItems(ours?.deadlines ?? [], theirs?.deadlines ?? [], contexts, laterDeadline);
  if (deadlines.length === 0) return undefined;
  if (ours !== undefined && theirs !== undefined) return joinLife(inner, ours, theirs, deadlines);
  const only = (ours ?? theirs) as Life<Inner>;
  return deadlines === only.deadlines ? only : { ...only, deadlines };
}

/** Two deadlines with one stamp differ only in damaged or hand-made states. All replicas must choose alike even then. */
function laterDeadline(ours: Deadline, theirs: Deadline): Deadline {
  return ours.atMs >= theirs.atMs ? ours : theirs;
}

const TAG = 11;
/** Room for the context, and for the times of one life. */
const HEAD_BYTES = 160;

/** Whether the bytes from `at` on are those of an `Expiring`. */
export function isExpiringState(encoded: Uint8Array, at = 0): boolean {
  return encoded[at] === TAG;
}

/**
 *   11 | context | lasting | for each life: first | last | born | reach | deadlines | inner
 */
export function encodeExpiring<Inner>(
  inner: Pick<Lattice<Inner>, "encode" | "bottom">,
  { context, lasting, lives }: Expiring<Inner>,
): Uint8Array {
  const lastingBytes = lasting === inner.bottom ? NO_BYTES : inner.encode(lasting);
  const innerBytes = lives.map((life) => inner.encode(life.inner));
  const writer = new Writer(innerBytes.reduce((sum, { length }) => sum + length, HEAD_BYTES + lastingBytes.length));
  writePart(writer.u8(TAG), encodeContext(context));
  writePart(writer, lastingBytes);
  for (const [index, { firstUs, lastUs, bornMs, reachMs, deadlines }] of lives.entries()) {
    writer.varint(firstUs).varint(lastUs - firstUs);
    writer.varint(bornMs).varint(reachMs).varint(deadlines.length);
    for (const deadline of deadlines) {
      writeStamp(writer, deadline);
      writer.varint(reachMs - deadline.atMs);
    }
    writePart(writer, innerBytes[index] as Uint8Array);
  }
  return writer.finish();
}

function writePart(writer: Writer, bytes: Uint8Array): void {
  writer.varint(bytes.length).raw(bytes);
}

function readPart(reader: Reader): Uint8Array {
  return reader.raw(reader.varint());
}

/** Throws MalformedBytes for bytes that `encodeExpiring` cannot have written. */
export function decodeExpiring<Inner>(
  inner: Pick<Lattice<Inner>, "decode" | "bottom">,
  bytes: Uint8Array,
): Expiring<Inner> {
  const reader = new Reader(bytes);
  reader.u8();
  const context = readContext(new Reader(readPart(reader)));
  if (context.vector.length + context.dots.length === 0) throw new MalformedBytes("lives without a context");
  const lastingBytes = readPart(reader);
  const lasting = lastingBytes.length === 0 ? inner.bottom : inner.decode(lastingBytes);
  const lives: Life<Inner>[] = [];
  while (reader.remaining > 0) {
    const firstUs = reader.varint();
    const lastUs = firstUs + reader.varint();
    if (firstUs <= (lives.at(-1)?.lastUs ?? -1) || !Number.isSafeInteger(lastUs))
      throw new MalformedBytes("lives out of order");
    const bornMs = reader.varint();
    const reachMs = reader.varint();
    const deadlines = readDeadlines(reader, { firstUs, lastUs, reachMs }, context);
    lives.push({ firstUs, lastUs, bornMs, reachMs, deadlines, inner: inner.decode(readPart(reader)) });
  }
  return new Expiring(context, lasting, lives);
}

function readDeadlines(
  reader: Reader,
  { firstUs, lastUs, reachMs }: Pick<Life<unknown>, "firstUs" | "lastUs" | "reachMs">,
  context: Context,
): Deadline[] {
  const deadlines: Deadline[] = [];
  for (let left = reader.varint(); left > 0; left--) {
    const { timeUs, actor } = readStamp(reader);
    const deadline = { timeUs, actor, atMs: reachMs - reader.varint() };
    const last = deadlines.at(-1);
    if (last !== undefined && compareStamps(last, deadline) >= 0) throw new MalformedBytes("deadlines out of order");
    if (deadline.atMs < 0 || timeUs < firstUs || timeUs > lastUs || !covers(context, deadline))
      throw new MalformedBytes("a deadline that is not of its life");
    deadlines.push(deadline);
  }
  if (deadlines.length === 0) throw new MalformedBytes("a life without a deadline");
  return deadlines;
}
