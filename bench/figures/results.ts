/** The benches whose figures stand in the docs, and their saved results. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { REASONS } from "../shared/refusals.js";
import { type Circumstances, type Result, UNKNOWN_BUILD } from "../shared/report.js";

/** The options of each bench. A figure that is not worth the time of measuring it again does not belong here. */
export const PUBLISHED = {
  tail: "",
  calls: "--stores cassandra",
  size: "--stores cassandra --from 1000000",
  agreed: "--stores etcd --rows cas-new,put-sustained",
  transactions: "--stores etcd --rows create-10,shared-2/16,shared-10/16",
} as const;

export type Name = keyof typeof PUBLISHED;
export type Saved = Result & { readonly measured: Circumstances };
export type Results = Readonly<Record<Name, Saved>>;

/** The results cannot be published. The message says why. */
export class Unfit extends Error {}

export function savedResult(folder: string, name: Name): Saved | undefined {
  const file = join(folder, `${name}.json`);
  return existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : undefined;
}

/** Why a result cannot be published, or not beside those that were measured in the `wanted` circumstances. */
function objectionTo(result: Saved | undefined, wanted: Circumstances | undefined): string | undefined {
  if (result === undefined) return "there is no result";
  const { measured, command, rows, notes } = result;
  if (measured.quick || command.includes("--profile")) return "it ran with --quick or --profile";
  if (measured.build === UNKNOWN_BUILD) return "its sources were not committed";
  if (measured.wasBusy) return REASONS.busy;
  if (rows.length === 0) return notes.join(" ");
  const differing = (["build", "node", "machine", "cores"] as const).find(
    (each) => wanted && measured[each] !== wanted[each],
  );
  return differing && `its ${differing} is ${measured[differing]}, and not ${wanted?.[differing]}`;
}

export function wordsOf(name: Name): string[] {
  return [name, ...(PUBLISHED[name].match(/\S+/g) ?? [])];
}

/** Whether the saved result is one that the published options have given in these circumstances. */
export function isCurrent(folder: string, name: Name, now: Circumstances): boolean {
  const result = savedResult(folder, name);
  const words = result?.command.replace("npm run bench -- ", "").split(" ");
  return objectionTo(result, now) === undefined && words?.sort().join() === wordsOf(name).sort().join();
}

/** The results of one section. Throws unless they are of one build on one machine, which is `wanted` if that is given. */
export function resultsIn(folder: string, names: readonly Name[], wanted?: Circumstances): Results {
  const entries = names.map((name) => [name, savedResult(folder, name)] as const);
  for (const [name, result] of entries) {
    const objection = objectionTo(result, wanted ?? entries[0]?.[1]?.measured);
    if (objection !== undefined) throw new Unfit(`${name}: ${objection}`);
  }
  return Object.fromEntries(entries) as Results;
}
