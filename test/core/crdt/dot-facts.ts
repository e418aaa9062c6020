/**
 * A slow and obvious model of dot stores: everything that was ever added, by its dot, and what of it is gone.
 *
 * The model never forgets anything. An item is gone once a change has removed it
 * whose client had seen it, whether or not the owner of that change had it.
 */
import type { StampedChange } from "../../../src/core/crdt/operation.js";

export interface Facts<Brought> {
  readonly brought: ReadonlyMap<string, Brought>;
  readonly gone: ReadonlySet<string>;
}

export const NO_FACTS: Facts<never> = { brought: new Map<string, never>(), gone: new Set() };

const pad = (value: number | bigint) => String(value).padStart(6, "0");

/** Such texts are in the order of their stamps. */
export const dotOf = ({ stamp: { timeUs, actor } }: StampedChange) => `${pad(timeUs)} ${pad(actor)}`;

export function joinFacts<Brought>(a: Facts<Brought>, b: Facts<Brought>): Facts<Brought> {
  return { brought: new Map([...a.brought, ...b.brought]), gone: new Set([...a.gone, ...b.gone]) };
}

/** What is not gone, in the order of its dots. */
export function leftOf<Brought>({ brought, gone }: Facts<Brought>): [string, Brought][] {
  return [...brought].filter(([dot]) => !gone.has(dot)).sort(([a], [b]) => (a < b ? -1 : 1));
}

/** Without everything in `seen`, which the owner of the change knows from then on. */
export function superseding<Brought>(facts: Facts<Brought>, seen: Facts<Brought>): Facts<Brought> {
  const brought = new Map([...facts.brought, ...seen.brought]);
  return { brought, gone: new Set([...facts.gone, ...seen.brought.keys()]) };
}

/** Without those parts of `seen` for which `isMeant` is true. The owner learns of nothing else. */
export function without<Brought>(
  facts: Facts<Brought>,
  seen: Facts<Brought>,
  isMeant: (brought: Brought) => boolean,
): Facts<Brought> {
  const meant = [...seen.brought].filter(([, brought]) => isMeant(brought)).map(([dot]) => dot);
  return { brought: facts.brought, gone: new Set([...facts.gone, ...meant]) };
}

/**
 * What a client has seen whose change did not return the state: everything, if nothing is left that it had not
 * seen.
 */
export function seenUnshown<Brought>(after: Facts<Brought>, own: Facts<Brought>): Facts<Brought> {
  return leftOf(after).every(([dot]) => own.brought.has(dot)) ? after : own;
}
