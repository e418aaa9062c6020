/**
 * The ring as dashboard, playground and lessons show it: the drawing, and beside it the same in words, with the rows of
 * the layout's table around a key's partition.
 */

import { counted, grouped, list } from "../../util/words.js";
import { type ComponentChildren, h, html, type VNode } from "../lib/preact.js";
import { type NodeState, State } from "./marks.js";
import { type KeyPosition, RingDrawing } from "./ring-drawing.js";
import { DRAWN_PARTITIONS_MAX, partitionsAround, type ReplicaTable } from "./ring-geometry.js";

interface RingProps {
  readonly table: ReplicaTable;
  /** The table before a change of the layout. With it, the ring shows what has moved. */
  readonly before?: ReplicaTable | undefined;
  readonly located?: (KeyPosition & { readonly name: ComponentChildren }) | undefined;
  /** The states of the nodes. A node without one is up. */
  readonly states?: ReadonlyMap<string, NodeState>;
}

const ROWS = 5;
const NAMED_MAX = 6;
/** The states in which other nodes cannot use a replica. */
const AWAY: Readonly<Partial<Record<NodeState, string>>> = { down: "down", paused: "paused", cut: "cut off" };

export function Ring({ table, before, located, states = new Map() }: RingProps): VNode {
  const away = [...states].flatMap(([node, state]) => (state in AWAY ? node : []));
  const shown =
    located === undefined ? [...table.slice(0, ROWS).keys()] : partitionsAround(located.partition, table.length, ROWS);
  const row = (partition: number) => html`<tr aria-current=${partition === located?.partition ? "true" : undefined}>
    <th scope="row" class="num">${grouped(partition)}</th>
    <td><ul>${replicaItems(table[partition] ?? [], before?.[partition], states)}</ul></td>
  </tr>`;
  const isEverywhere = table.every((nodes) => nodes.every((node) => table[0]?.includes(node)));
  const notes = [
    "Each node has a track, which is filled where the node stores a partition.",
    located !== undefined && "The ray is the key, and the marks on it are its replicas.",
    away.length > 0 && "A red track is a node that the others cannot reach.",
    before !== undefined && "Blue is what a node has gained, and pale blue what it has handed over.",
    table.length > DRAWN_PARTITIONS_MAX && `The tracks show one partition in ${table.length / DRAWN_PARTITIONS_MAX}.`,
    isEverywhere
      ? "There are only N nodes, so each of them stores every partition."
      : "The table assigns the replicas, so neighbouring partitions need not share their nodes.",
  ];
  return html`<figure class="ring">
    ${h(RingDrawing, { table, before, position: located, away })}
    <figcaption class="stack">
      <p>${located === undefined ? ringSentence(table) : keySentence(table, located, states)}</p>
      <table class="table ring-rows" aria-label="Replicas by partition">
        <thead><tr><th scope="col">Partition</th><th scope="col">Replicas</th></tr></thead>
        <tbody>${shown.map(row)}</tbody>
      </table>
      <p class="quiet small">${notes.filter(Boolean).join(" ")}</p>
    </figcaption>
  </figure>`;
}

function ringSentence(table: ReplicaTable): string {
  return `The ring has ${counted(table.length, "partition")}, each with N = ${counted(table[0]?.length ?? 0, "replica")}.`;
}

function keySentence(
  table: ReplicaTable,
  { name, token, partition }: NonNullable<RingProps["located"]>,
  states: ReadonlyMap<string, NodeState>,
): VNode {
  const replicas = table[partition] ?? [];
  const troubles = Object.entries(AWAY).flatMap(([state, words]) => {
    const nodes = replicas.filter((node) => states.get(node) === state);
    return nodes.length === 0 ? [] : `${list(nodes, NAMED_MAX)} ${nodes.length === 1 ? "is" : "are"} ${words}.`;
  });
  const verb = replicas.length === 1 ? "replica is" : "replicas are";
  return html`The key <b class="mono"><bdi>${name}</bdi></b> hashes to the token <code>${token}</code>, which lies
    ${" "}in <b>partition ${grouped(partition)}</b> of ${grouped(table.length)}. Its N = ${replicas.length} ${verb}
    ${" "}<b>${list(replicas)}</b>. <span class="wrong">${troubles.join(" ")}</span>`;
}

function replicaItems(
  replicas: readonly string[],
  former: readonly string[] | undefined,
  states: ReadonlyMap<string, NodeState>,
): ComponentChildren {
  const item = (node: string) => {
    const state = states.get(node) ?? "up";
    const name = html`<span class="mono ${former?.includes(node) === false ? "new" : ""}">${node}</span>`;
    return html`<li>${h(State, { of: state }, name, state !== "up" && ` ${AWAY[state] ?? state}`)}</li>`;
  };
  const left = former?.filter((node) => !replicas.includes(node)) ?? [];
  return [replicas.map(item), left.length > 0 && html`<li class="quiet">moved from ${list(left)}</li>`];
}
