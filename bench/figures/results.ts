/** The benches whose figures stand in the docs, and their saved results. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { type Circumstances, type Result, UNKNOWN_BUILD } from "../shared/report.js";

/** The options of each bench. A figure that is not worth the time of measuring it again does not belong here. */
export const PUBLISHED = {
  tail: "",
  peers:
    "--stores cassandra --rows read-one/16,read-one/64,read-quorum/16,write-one/1,write-one/16,write-quorum/1,write-quorum/16,ycsb-a/16,ycsb-b/16,stall",
  release: "--rows os,tokens,synced",
  size: "--stores release,cassandra --from 1000000",
  agreed: "--rows cas-new,put-sustained",
  transactions: "--rows create-10,shared-2/16,shared-10/16",
  sessions: "",
  redis: "",
  dynamodb: "",
  soak: "--minutes 9 --rate 200",
} as const;

export type Name = keyof typeof PUBLISHED;
export type Saved = Result & { readonly measured: Circumstances };
export type Results = Readonly<Record<Name, Saved>>;

export const NAMES = Object.keys(PUBLISHED) as readonly Name[];

/** The results cannot be published. The message says why. */
export class Unfit extends Error {}

export function savedResult(folder: string, name: Name): Saved | undefined {
  const file = join(folder, `${name}.json`);
  return existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : undefined;
}

/** Why a result cannot stand beside those that were measured in the `wanted` circumstances. */
export function objectionTo(result: Saved | undefined, wanted: Circumstances | undefined): string | undefined {
  if (result === undefined) return "there is no result";
  const { measured, command, hasFailed } = result;
  if (measured.quick || command.includes("--profile")) return "it ran with --quick or --profile";
  if (hasFailed) return "the bench has failed";
  if (measured.build === UNKNOWN_BUILD) return "its sources were not committed";
  const differing = (["build", "node", "machine"] as const).find((each) => wanted && measured[each] !== wanted[each]);
  return differing && `its ${differing} is ${measured[differing]}, and not ${wanted?.[differing]}`;
}

/** Throws unless all results are of one build, on one machine. */
export function resultsIn(folder: string): Results {
  const entries = NAMES.map((name) => [name, savedResult(folder, name)] as const);
  const objections = entries.flatMap(([name, result]) => {
    const objection = objectionTo(result, entries[0]?.[1]?.measured);
    return objection === undefined ? [] : `${name}: ${objection}`;
  });
  if (objections.length > 0) throw new Unfit(objections.join("\n"));
  return Object.fromEntries(entries) as Results;
}

/** For a block that is renewed alone: a result is read when it is used, and may be of any committed build. */
export function singleResultsIn(folder: string): Results {
  const resultOf = (name: Name) => {
    const result = savedResult(folder, name);
    const objection = objectionTo(result, undefined);
    if (objection !== undefined) throw new Unfit(`${name}: ${objection}`);
    return result;
  };
  const getters = NAMES.map((name) => [name, { get: () => resultOf(name) }]);
  return Object.defineProperties({} as Results, Object.fromEntries(getters));
}
