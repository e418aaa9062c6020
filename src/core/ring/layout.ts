/**
 * The layout: which members own which partitions of the ring.
 *
 * The token space is divided into equal partitions. Their number is a power of two that is fixed at creation, and
 * members get whole partitions (Dynamo, section 6.2, strategy 3, which has the best balance and the least metadata). A
 * layout is a pure function of the previous layout and the agreed members. It has a version and a digest: nodes with
 * different layouts do not exchange data.
 *
 * Invariants:
 *
 * - The replicas of a partition are distinct, and in as many racks as possible.
 * - Loads are proportional to capacity, as far as the racks allow.
 * - Hardly anything moves without need.
 * - The order of the input does not matter, and the same input gives the same layout on every machine.
 */

import { asBuffer, MalformedBytes, textOf, utf8 } from "../../util/bytes.js";
import { tryParseJson } from "../../util/exact-json.js";
import { hash128 } from "../../util/hash.js";
import { SplitMix32 } from "../../util/seeded-random.js";
import type { Replication } from "../config/cluster.js";
import type { NodeId } from "../ports.js";
import type { ReplicaTable } from "./assignment.js";
import { byDatacenter, inPreferenceOrder, place, refusalOfReplication } from "./placement.js";

export interface LayoutMember {
  readonly id: NodeId;
  readonly rack: string;
  readonly datacenter: string;
  /** The member's weight, relative to the others: a member with twice the capacity owns twice the partitions. */
  readonly capacity: number;
}

/** One replication setting (in other databases a keyspace). All buckets that have it share its replicas. */
export interface Placement {
  readonly replication: Replication;
}

export interface LayoutSpec {
  /** The number of partitions, a power of two. */
  readonly partitions: number;
  readonly members: readonly LayoutMember[];
  readonly placements: readonly Placement[];
}

export interface Layout {
  readonly version: number;
  /** A hash of everything but the version, in hexadecimal. */
  readonly digest: string;
  readonly partitions: number;
  /** The members, in order of their ids. */
  readonly members: readonly LayoutMember[];
  /** The placements. Each keeps its index for ever, since the addresses of records begin with it. */
  readonly placements: readonly Placement[];
  /** The replicas of each partition of each placement, in preference order: `owners[placement][partition]`. */
  readonly owners: readonly (readonly (readonly NodeId[])[])[];
  /**
   * The placements that no bucket used when this layout was planned. It counts only during the change to this layout
   * (`givenUpIn`), and is no part of the digest.
   */
  readonly unused?: readonly number[] | undefined;
}

/** Why no layout is possible with this input, in one sentence. */
export interface LayoutRefusal {
  readonly refusal: string;
  /** Set if a node cannot be added because it is there already. */
  readonly isMember?: true;
}

/** The most partitions. This bounds the memory of a node, since each partition of each placement has a hash tree. */
export const PARTITIONS_MAX = 65_536;
/** The most placements, because the number of a placement is one byte of every record's address. */
export const PLACEMENTS_MAX = 255;

const TOKEN_LEAST = -(1n << 63n);
const DIGEST_SEED = 0x6c61796f;
const RECORD_FORMAT = 1;

/** The layout after `previous`; `previous` itself when nothing changes. */
export function computeLayout(previous: Layout | undefined, spec: LayoutSpec): Layout | LayoutRefusal {
  return changeLayout(previous, { ...spec, placements: withPlacements(previous?.placements ?? [], spec.placements) });
}

/**
 * Like `computeLayout`, but `spec` gives each placement at its own number. So a placement can get another replication
 * and keep its records, and two placements can have the same replication.
 */
export function changeLayout(previous: Layout | undefined, spec: LayoutSpec): Layout | LayoutRefusal {
  const members = spec.members.map(({ id, rack, datacenter, capacity }) => ({ id, rack, datacenter, capacity }));
  members.sort((a, b) => compareText(a.id, b.id));
  const { placements } = spec;
  const refusal = specRefusal(previous, { partitions: spec.partitions, members, placements });
  if (refusal !== undefined) return { refusal };
  const random = new SplitMix32(previous?.version ?? 0);
  const replicas = placements.map(({ replication }, number) => {
    const before = replicaTableOf(members, previous?.owners[number]);
    const placed = place(members, replication, spec.partitions, before, random);
    const rows = inPreferenceOrder(placed, members.length, before, random);
    return rows.map((row) => row.map((member) => members[member]?.id as NodeId));
  });
  const content = { partitions: spec.partitions, members, placements, owners: replicas };
  const digest = digestOf(formOf(content));
  return digest === previous?.digest ? previous : { version: (previous?.version ?? 0) + 1, digest, ...content };
}

/** The layout with one more placement, or with another one at this number. Its version stays. */
export function withPlacement(
  layout: Layout,
  number: number,
  replication: Replication,
  replicas: Layout["owners"][number],
): Layout {
  const placements = layout.placements.toSpliced(number, 1, { replication });
  const content = { ...layout, placements, owners: layout.owners.toSpliced(number, 1, replicas) };
  return { ...content, digest: digestOf(formOf(content)) };
}

export function isRefusal(result: Layout | LayoutRefusal): result is LayoutRefusal {
  return "refusal" in result;
}

export function replicasIn(layout: Layout, placement: number, partition: number): readonly NodeId[] {
  return layout.owners[placement]?.[partition] ?? [];
}

/** The partition in which a token lies: its top bits, counted from the lowest token. */
export function partitionOf(partitions: number, token: bigint): number {
  const top = Number((token - TOKEN_LEAST) >> 32n);
  return Math.floor(top / (2 ** 32 / partitions));
}

/** The first difference between the stored layout and the cluster file, as a sentence; undefined when they agree. */
export function describeDifference(persisted: Layout, fresh: LayoutSpec): string | undefined {
  if (persisted.partitions !== fresh.partitions) {
    return `partitions: the layout has ${persisted.partitions}, the file ${fresh.partitions}`;
  }
  const asked = new Map(fresh.members.map((member) => [member.id, member]));
  for (const { id, ...placed } of persisted.members) {
    const member = asked.get(id);
    if (member === undefined) return `members: the layout has ${id}, the file has not`;
    for (const field of ["datacenter", "rack", "capacity"] as const) {
      if (placed[field] !== member[field]) {
        return `${field} of ${id}: the layout has ${placed[field]}, the file ${member[field]}`;
      }
    }
    asked.delete(id);
  }
  for (const id of asked.keys()) return `members: the file has ${id}, the layout has not`;
  const persistedTexts = persisted.placements.map(replicationText);
  const freshTexts = fresh.placements.map(replicationText);
  const gone = persistedTexts.find((text) => !freshTexts.includes(text));
  if (gone !== undefined) return `replication: the layout has ${gone}, the file has not`;
  const added = freshTexts.find((text) => !persistedTexts.includes(text));
  return added === undefined ? undefined : `replication: the file has ${added}, the layout has not`;
}

export function encodeLayout(layout: Layout): Uint8Array {
  const form = formOf(layout);
  return utf8(JSON.stringify([RECORD_FORMAT, digestOf([layout.version, form]), layout.version, form]));
}

/** Throws MalformedBytes for bytes that `encodeLayout` did not write: the checksum covers everything after it. */
export function decodeLayout(bytes: Uint8Array): Layout {
  const [format, checksum, version, form] = parsedArray(bytes) as [number, string, number, Form];
  if (format !== RECORD_FORMAT) throw new MalformedBytes("a layout of another format");
  if (digestOf([version, form]) !== checksum) throw new MalformedBytes("a damaged layout");
  const [partitions, memberForms, placementForms, replicaForms] = form;
  const members = memberForms.map(([id, datacenter, rack, capacity]) => ({ id, datacenter, rack, capacity }));
  const placements = placementForms.map((quotas) => ({
    replication: typeof quotas === "number" ? quotas : Object.fromEntries(quotas),
  }));
  const replicas = replicaForms.map((rows) => rows.map((row) => row.map((member) => members[member]?.id as NodeId)));
  return { version, digest: digestOf(form), partitions, members, placements, owners: replicas };
}

/** The canonical form of a layout's content: equal layouts have equal JSON. Replicas are indexes of members. */
type Form = readonly [
  partitions: number,
  members: readonly (readonly [id: NodeId, datacenter: string, rack: string, capacity: number])[],
  placements: readonly (number | readonly (readonly [datacenter: string, replicas: number])[])[],
  owners: readonly ReplicaTable[],
];

function formOf({ partitions, members, placements, owners: replicas }: Omit<Layout, "version" | "digest">): Form {
  const numbers = numbersOf(members);
  return [
    partitions,
    members.map(({ id, datacenter, rack, capacity }) => [id, datacenter, rack, capacity]),
    placements.map(({ replication }) => (typeof replication === "number" ? replication : byDatacenter(replication))),
    replicas.map((rows) => rows.map((row) => row.map((id) => numbers.get(id) as number))),
  ];
}

function digestOf(form: Form | readonly [version: number, form: Form]): string {
  return asBuffer(hash128(DIGEST_SEED, utf8(JSON.stringify(form)))).toString("hex");
}

function parsedArray(bytes: Uint8Array): unknown[] {
  const parsed = tryParseJson(textOf(bytes) ?? "");
  if (Array.isArray(parsed)) return parsed;
  throw new MalformedBytes("not a layout");
}

/** Previous replicas as indexes of members, without members that have left. */
function replicaTableOf(
  members: readonly LayoutMember[],
  replicas: readonly (readonly NodeId[])[] | undefined,
): ReplicaTable | undefined {
  const numbers = numbersOf(members);
  return replicas?.map((row) => row.flatMap((id) => numbers.get(id) ?? []));
}

function numbersOf(members: readonly LayoutMember[]): ReadonlyMap<NodeId, number> {
  return new Map(members.map((member, number) => [member.id, number]));
}

/**
 * Adds the wanted placements to the previous ones, which keep their numbers. New ones follow, in an order that does not
 * depend on the order of the input.
 */
function withPlacements(previous: readonly Placement[], wanted: readonly Placement[]): Placement[] {
  const added = wanted.toSorted((a, b) => compareText(replicationText(a), replicationText(b)));
  const byText = new Map(added.map((placement) => [replicationText(placement), placement]));
  for (const placement of previous) byText.delete(replicationText(placement));
  return [...previous, ...byText.values()];
}

function specRefusal(
  previous: Layout | undefined,
  { partitions, members, placements }: LayoutSpec,
): string | undefined {
  if (!Number.isInteger(Math.log2(partitions)) || partitions < 1 || partitions > PARTITIONS_MAX) {
    return `the number of partitions is a power of two up to ${PARTITIONS_MAX}, not ${partitions}`;
  }
  if (previous !== undefined && previous.partitions !== partitions) {
    return `the number of partitions was fixed at creation as ${previous.partitions}, it cannot become ${partitions}`;
  }
  for (const [index, { id, capacity }] of members.entries()) {
    if (members[index - 1]?.id === id) return `two members have the id ${id}`;
    const isPositive = Number.isFinite(capacity) && capacity > 0;
    if (!isPositive) return `the capacity of ${id} is positive, not ${capacity}`;
  }
  if (placements.length > PLACEMENTS_MAX) {
    return `there are at most ${PLACEMENTS_MAX} different replications, not ${placements.length}`;
  }
  for (const { replication } of placements) {
    const refusal = refusalOfReplication(members, replication);
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

function replicationText({ replication }: Placement): string {
  if (typeof replication === "number") return String(replication);
  return byDatacenter(replication)
    .map(([datacenter, replicas]) => `${datacenter}:${replicas}`)
    .join(", ");
}

/** The order of UTF-16 code units, which no locale changes. */
function compareText(a: string, b: string): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}
