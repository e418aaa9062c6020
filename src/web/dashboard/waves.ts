/**
 * The nodes with their waves: a row each. Of many nodes only those that need a look get a row, and all get a tile.
 */

import { counted, grouped, ms } from "../../util/words.js";
import { h, html, type VNode } from "../lib/preact.js";
import { useNarrow } from "../parts/hooks.js";
import { State } from "../parts/marks.js";
import { mostOf, type Rates, Wave } from "../parts/wave.js";

import type { NodeView } from "./node-views.js";

const ROWS_MAX = 16;
const TILE_SECONDS = 28;
const NARROW_SECONDS = 45;

interface WavesProps {
  readonly nodes: readonly NodeView[];
  /** The node whose copies are marked. */
  readonly picked: string | undefined;
  onPick(node: string | undefined): void;
}

export function Waves(props: WavesProps): VNode {
  const { nodes } = props;
  const most = mostOf(nodes.flatMap(({ beats }) => beats));
  if (nodes.length <= ROWS_MAX) return h(Rows, { ...props, most });
  const odd = nodes.filter(({ needsLook }) => needsLook).slice(0, ROWS_MAX);
  const datacenters = [...new Set(nodes.map(({ member }) => member.datacenter))];
  const tilesOf = (datacenter: string) => {
    const here = nodes.filter(({ member }) => member.datacenter === datacenter);
    const up = here.filter(({ member }) => member.state === "up").length;
    return html`<div class="datacenter">
      <div><h2>${datacenter}</h2><p class="small quiet">${up} of ${here.length} up</p></div>
      <ul class="tiles">
        ${here.map(
          ({ id, state, beats }) => html`<li>
            ${pickButton(id, props, h(State, { of: state }, id, html`<span class="hidden">, ${state}</span>`))}
            ${h(Wave, { beats, seconds: TILE_SECONDS, most, isSmall: true })}
          </li>`,
        )}
      </ul>
    </div>`;
  };
  return html`${odd.length > 0 && h(Rows, { ...props, nodes: odd, most })}${datacenters.map(tilesOf)}`;
}

function pickButton(id: string, { picked, onPick }: WavesProps, label: VNode | string): VNode {
  const pick = () => onPick(picked === id ? undefined : id);
  return html`<button type="button" class="name" aria-pressed=${picked === id} onClick=${pick} title="Mark the replicas on ${id}">
    ${label}
  </button>`;
}

function Rows(props: WavesProps & { readonly most: Rates }): VNode {
  const { nodes, most } = props;
  const seconds = useNarrow() ? NARROW_SECONDS : (nodes[0]?.beats.length ?? 0);
  const rowOf = ({ id, state, beats, now, hints }: NodeView) => html`<tr key=${id} class=${state}>
    <th scope="row">${pickButton(id, props, id)}<div class="small">${h(State, { of: state })}</div></th>
    <td>${h(Wave, { beats, seconds, most })}</td>
    <td class="right">${now === undefined ? "–" : grouped(now.reads + now.writes)}</td>
    <td class="right wide-only">${ms(now?.p99Ms)}</td>
    <td class="right wide-only">${hints === 0 ? html`<span class="quiet">–</span>` : counted(hints, "write")}</td>
  </tr>`;
  return html`<table class="table waves ${nodes.length > 6 ? "dense" : ""}" aria-label="Requests of each node">
    <thead><tr>
      <th scope="col">Node</th>
      <th scope="col">Reads above<span class="wide-only"> the line</span>, writes below</th>
      <th scope="col" class="right"><span class="wide-only">Requests</span>/s</th>
      <th scope="col" class="right wide-only">Slowest 1 %</th>
      <th scope="col" class="right wide-only">Hints kept for it</th>
    </tr></thead>
    <tbody>${nodes.map(rowOf)}</tbody>
    <tfoot aria-hidden="true"><tr>
      <td />
      <td><div class="axis"><span>${seconds < 60 ? `${seconds} s` : counted(seconds / 60, "minute")} ago</span><span>now</span></div></td>
      <td /><td class="wide-only" colspan="2" />
    </tr></tfoot>
  </table>`;
}
