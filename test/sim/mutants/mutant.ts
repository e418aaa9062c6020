/**
 * A mutant: the store with one defect that was made on purpose (DeMillo, Lipton, Sayward 1978).
 *
 * If a checker finds nothing in a broken store, its silence about the real one means nothing. So each important
 * condition of the store is removed, one at a time, in the compiled JavaScript, and a seed must fail. Where few seeds
 * meet the defect, the mutant names a test that must fail instead.
 */

import type { Script, UpdatedType } from "../../../src/sim/script/script.js";

/** Replaces a text that must occur exactly once in the file. */
export interface Edit {
  /** Relative to the build's `src`, with slashes. */
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

export type Walk = "agreement" | "transactions";

export interface Mutant {
  /** In lower case with hyphens; used in the record, in the docs and on the command line. */
  readonly name: string;
  /** What is wrong with this store, as one phrase for the docs. */
  readonly defect: string;
  /** Together they make one defect. There are several if a second condition would prevent it. */
  readonly edits: readonly Edit[];
  /** What a script must have so that the defect matters; other seeds are skipped. */
  readonly needs?: (script: Script) => boolean;
  /** The first of the seeds that are tried, if the defect is in a feature that lower ones do not draw. */
  readonly firstSeed?: number;
  /** The walk whose seeds are tried, in place of those of the simulation of whole clusters. */
  readonly walk?: Walk;
  /** A test that fails with the defect: its file below `test`, and words of its name. Such a mutant has no recorded seed. */
  readonly killedBy?: readonly [file: string, words: string];
}

export type DirectedMutant = Mutant & Required<Pick<Mutant, "killedBy">>;

export function isDirected(mutant: Mutant): mutant is DirectedMutant {
  return mutant.killedBy !== undefined;
}

/** The text after the edits. Throws if one no longer applies. */
export function edited(text: string, edits: readonly Edit[]): string {
  return edits.reduce((result, { file, find, replace }) => {
    const count = result.split(find).length - 1;
    if (count !== 1) throw new Error(`${file} has this text ${count} times, not once: ${find}`);
    return result.replace(find, () => replace);
  }, text);
}

/** Scripts with one of these kinds of faults. */
export function withFault(...kinds: readonly string[]): (script: Script) => boolean {
  return ({ swarm }) => kinds.some((kind) => swarm.includes(kind));
}

/** Scripts in which clients change keys of one of these types. */
export function withChangesOf(...types: readonly UpdatedType[]): (script: Script) => boolean {
  return ({ steps }) => steps.some(({ deed }) => "change" in deed && types.includes(deed.change.type));
}
