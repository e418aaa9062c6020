/**
 * The drawing of the ring. Each node has a track around it, which is filled where the node stores a partition. A key is
 * a ray, and its replicas are the tracks that are filled where the ray crosses them.
 *
 * The nodes are not points on the ring, as in most drawings of Dynamo. That would suggest that a key belongs to the next
 * nodes clockwise, but here a table assigns the partitions (core/ring/layout.ts).
 */

import { grouped } from "../../util/words.js";
import { html, useMemo, type VNode } from "../lib/preact.js";
import {
  arcsOf,
  INNER_RADIUS,
  nodesIn,
  OUTER_RADIUS,
  pathOf,
  pointAt,
  type ReplicaTable,
  type Track,
  tracksOf,
  turnOfToken,
} from "./ring-geometry.js";

export interface KeyPosition {
  readonly token: string;
  readonly partition: number;
}

interface RingDrawingProps {
  readonly table: ReplicaTable;
  readonly before: ReplicaTable | undefined;
  readonly position: KeyPosition | undefined;
  /** The nodes that the others cannot use now. */
  readonly away: readonly string[];
}

const HALF_SIZE = 224;
/** The part of a track that is painted. The rest separates it from its neighbours. */
const PAINTED_SHARE = 0.78;
/** A name covers a track of this width. */
const PAINTED_WIDTH_MAX = 15;
/** The borders of more partitions than these would hide the tracks. */
const BORDERS_MAX = 128;
const NAME_CHARACTERS_MAX = 12;
const CHARACTER_WIDTH = 7.3;

export function RingDrawing({ table, before, position, away }: RingDrawingProps): VNode {
  const replicas = (position && table[position.partition]) ?? [];
  // The pages draw again every second or faster, and the tracks have thousands of arcs.
  const { tracks, painted } = useMemo(() => {
    const tracks = tracksOf(nodesIn(table, before ?? []), [...replicas, ...away]);
    const kindOf = (node: string) => {
      if (away.includes(node)) return "away";
      if (replicas.includes(node)) return "replica";
      return replicas.length > 0 ? "faint" : "";
    };
    return { tracks, painted: tracks.map((track) => paintedTrack(track, kindOf(track.node), table, before)) };
  }, [table, before, replicas.join(), away.join()]);

  const turn = position && turnOfToken(position.token);
  // The names keep out of the key's way.
  const nameTurn = turn !== undefined && Math.abs(turn - 0.5) > 0.3 ? 0.5 : 0;
  const hits = tracks.filter(({ node }) => replicas.includes(node));
  return html`<svg viewBox="${-HALF_SIZE} ${-HALF_SIZE} ${2 * HALF_SIZE} ${2 * HALF_SIZE}" aria-hidden="true">
    ${painted}${bordersOf(table.length)}${scaleOf(table.length)}
    ${tracks.filter(({ isNamed }) => isNamed).map((track) => nameTag(track, nameTurn, away.includes(track.node)))}
    ${position && keyRay(position, table.length, hits, away)}
    <g class="middle">
      <text y=${position === undefined ? 20 : -20}>${position === undefined && table.length > 1 ? "partitions" : "partition"}</text>
      <text y=${position === undefined ? -6 : 6} class="large">${grouped(position?.partition ?? table.length)}</text>
    </g>
  </svg>`;
}

function paintedTrack({ node, radius, width }: Track, kind: string, table: ReplicaTable, before = table): VNode {
  const has = (partition: number) => table[partition]?.includes(node) === true;
  const had = (partition: number) => before[partition]?.includes(node) === true;
  const path = (name: string, included: (partition: number) => boolean) =>
    html`<path class=${name} d=${pathOf(arcsOf(table.length, included), radius)} />`;
  return html`<g class="track ${kind}" stroke-width=${Math.min(width * PAINTED_SHARE, PAINTED_WIDTH_MAX)}>
    <title>${node}</title>
    <circle class="bed" r=${radius} />
    ${path("stores", (partition) => has(partition) && had(partition))}
    ${path("gained", (partition) => has(partition) && !had(partition))}
    ${path("lost", (partition) => had(partition) && !has(partition))}
  </g>`;
}

function bordersOf(partitions: number): VNode | false {
  const border = (_: unknown, index: number) =>
    `M${pointAt(index / partitions, INNER_RADIUS).join(" ")}L${pointAt(index / partitions, OUTER_RADIUS).join(" ")}`;
  return (
    partitions <= BORDERS_MAX && html`<path class="border" d=${Array.from({ length: partitions }, border).join("")} />`
  );
}

/** The numbers of the partitions that begin at each quarter of the ring. */
function scaleOf(partitions: number): VNode[] {
  const quarters = [0, 0.25, 0.5, 0.75].filter((turn) => Number.isInteger(turn * partitions));
  return quarters.map((turn) => {
    const upright = turn === 0.5 ? "rotate(180)" : "";
    return html`<g transform="rotate(${360 * turn}) translate(0 ${-OUTER_RADIUS})">
      <path class="tick" d="M0 0v-6" />
      <text transform="translate(0 -24) ${upright}">${grouped(turn * partitions)}</text>
    </g>`;
  });
}

function nameTag({ node, radius }: Track, turn: number, isAway: boolean): VNode {
  // Long names mostly differ at their ends.
  const name = node.length > NAME_CHARACTERS_MAX ? `…${node.slice(1 - NAME_CHARACTERS_MAX)}` : node;
  const width = name.length * CHARACTER_WIDTH + 10;
  return html`<g class="tag ${isAway ? "away" : ""}" transform="translate(${pointAt(turn, radius).join(" ")})">
    <rect x=${-width / 2} y="-8" width=${width} height="16" /><text>${name}</text>
  </g>`;
}

function keyRay(position: KeyPosition, partitions: number, hits: readonly Track[], away: readonly string[]): VNode {
  const at = (radius: number) => pointAt(turnOfToken(position.token), radius).join(" ");
  const arc = [position.partition / partitions, (position.partition + 1) / partitions] as const;
  const hit = ({ node, radius }: Track) =>
    away.includes(node)
      ? html`<g class="hit away" transform="translate(${at(radius)})"><circle r="7" /><path d="M-3 -3l6 6m0 -6l-6 6" /></g>`
      : html`<circle class="hit" r="6.5" transform="translate(${at(radius)})" />`;
  return html`<path class="sector" stroke-width=${OUTER_RADIUS - INNER_RADIUS + 14}
      d=${pathOf([arc], (OUTER_RADIUS + INNER_RADIUS) / 2)} />
    <path class="ray" d="M${at(INNER_RADIUS - 12)}L${at(OUTER_RADIUS + 10)}" />
    <circle class="pin" r="4.5" transform="translate(${at(OUTER_RADIUS + 10)})" />
    ${hits.map(hit)}`;
}
