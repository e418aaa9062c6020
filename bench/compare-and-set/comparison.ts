/** Runs the workloads of `agreed` or `transactions` on this build, on the last release and on etcd. */
import { NODES } from "../other-stores/store.js";
import { lastRelease, THIS_BUILD } from "../release/builds.js";
import { ChosenStores, chosenRows, commandOf } from "../shared/choice.js";
import { closingAfter } from "../shared/closing.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { detailTable, perAnswer, ratioOf, ratioTable, samplesOf } from "../shared/round-tables.js";
import { type Arm, Rounds } from "../shared/rounds.js";
import type { Client } from "./client.js";
import { type Call, commits } from "./commits.js";
import { etcdSystem, murmurSystem, type System } from "./systems.js";

export interface Workload {
  readonly name: string;
  readonly about: string;
  /** It has a row for each of these numbers of clients. */
  readonly clients: readonly number[];
  /**
   * Without a mode, each client has its own keys in an agreed bucket, and with `ordinary` in another bucket. With
   * `contended`, all have the same keys, and there are rows with distant nodes too. With `sustained`, all have the same
   * keys, and the load has no breaks.
   */
  readonly mode?: "ordinary" | "contended" | "sustained";
  /** The call that a client repeats. Its keys begin with `prefix`. */
  callOf(client: Client, prefix: string): Call;
  /** Throws if the calls have left wrong values in these keys. */
  audit?(client: Client, prefix: string): Promise<void>;
}

interface Case {
  readonly name: string;
  readonly workload: Workload;
  readonly clients: number;
  readonly isFar: boolean;
}

interface CaseArm extends Arm, Case {
  readonly store: System;
  audit(): Promise<void>;
}

export const VALUE: string = "v".repeat(100);
/** So many clients on the same keys are compared with one. */
const CROWD = 64;
const WARM_UP_CLIENTS = 16;
const FAR_MS = 10;
/** MurmurDB remembers the calls of a busy key for this time, so only then has the key its lasting cost. */
const LEAD_IN_MS = 50_000;
/** The tests need a commit in each round, however busy their machine is. */
const TINY = { clients: 2, lastingMsMax: 60_000 } as const;

export async function compare(
  { name, title }: Pick<Result, "name" | "title">,
  workloads: readonly Workload[],
  options: BenchOptions,
): Promise<Result> {
  const { tiny, choice } = options;
  const all = workloads.flatMap(casesOf);
  const asked = chosenRows(all, choice);
  const cases = all.filter((each) =>
    asked.some((row) => row === each || (row.clients === CROWD && isLoneOf(row, each))),
  );
  const possible = ["release", ...(cases.some(suitsEtcd) ? ["etcd"] : [])];
  const chosen = new ChosenStores(possible, tiny ? ["etcd"] : possible, choice);
  const rounds = new Rounds(options);
  const clients = tiny ? TINY.clients : Math.max(WARM_UP_CLIENTS, ...cases.map((each) => each.clients));
  const lastingMsMax = tiny ? TINY.lastingMsMax : 0;
  return closingAfter(async (keep) => {
    rounds.say("starting the stores");
    const systems = [
      await chosen.start("release", () => murmurSystem(keep, lastRelease(), clients)),
      await murmurSystem(keep, THIS_BUILD, clients),
      await chosen.start("etcd", () => etcdSystem(keep, clients)),
    ].filter((system) => system !== undefined);
    const arms = cases.flatMap((each) =>
      systems.filter(({ murmur }) => murmur || suitsEtcd(each)).map((system) => armOf(each, system, lastingMsMax)),
    );
    for (const system of systems) {
      const own = new Set(arms.filter(({ store }) => store === system).map(({ workload }) => workload));
      const loads = [...own].map((workload) => armOf(warmUpOf(workload), system, lastingMsMax).load);
      await rounds.warm(system, loads);
    }
    await measure(arms, systems, rounds);
    for (const arm of arms) await arm.audit();
    return {
      ...ratioTable(`${title}, ${NODES} nodes that hold every key`, arms),
      name,
      command: commandOf(name, choice),
      more: [detailTable(arms, (arm) => contentionOf(arm, arms))],
      notes: [...notesOf(cases, systems, rounds), ...rounds.notesOn(arms), ...chosen.notes],
      leftOut: rounds.leftOut(arms),
      samples: samplesOf(arms),
    };
  });
}

function casesOf(workload: Workload): Case[] {
  const caseOf = (clients: number, isFar: boolean) => {
    return { name: `${workload.name}${isFar ? "-far" : ""}/${clients}`, workload, clients, isFar };
  };
  const far = workload.mode === "contended" ? [caseOf(1, true), caseOf(CROWD, true)] : [];
  return [...workload.clients.map((clients) => caseOf(clients, false)), ...far];
}

function warmUpOf(workload: Workload): Case {
  return { name: `${workload.name}/warm-up`, workload, clients: WARM_UP_CLIENTS, isFar: false };
}

/** Whether `other` is the row in which one client has the contended keys of this row to itself. */
function isLoneOf({ workload, isFar }: Case, other: Case): boolean {
  return workload.mode === "contended" && other.workload === workload && other.isFar === isFar && other.clients === 1;
}

function suitsEtcd({ workload, isFar }: Case): boolean {
  return !isFar && workload.mode !== "ordinary";
}

function armOf(each: Case, store: System, lastingMsMax: number): CaseArm {
  const { name, workload } = each;
  const all = workload.mode === "ordinary" ? (store.murmur?.ordinaryClients ?? []) : store.clients;
  const clients = all.slice(0, each.clients);
  const isShared = workload.mode === "contended" || workload.mode === "sustained";
  const prefixOf = (index: number) => `${name.replace("/", "-")}-${isShared ? "all" : index}`;
  const calls = clients.map((client, index) => workload.callOf(client, prefixOf(index)));
  const audit = async () => {
    for (const [index, client] of (isShared ? clients.slice(0, 1) : clients).entries())
      await workload.audit?.(client, prefixOf(index)).catch((cause) => {
        throw new Error(`${name}, ${store.name}: the check of the data has failed`, { cause });
      });
  };
  return { ...each, row: name, store, load: (lastingMs) => commits(calls, lastingMs, lastingMsMax), rounds: [], audit };
}

async function measure(arms: readonly CaseArm[], systems: readonly System[], rounds: Rounds): Promise<void> {
  const isSustained = ({ workload }: Case) => workload.mode === "sustained";
  await rounds.alternate(arms.filter((arm) => !arm.isFar && !isSustained(arm)));
  for (const arm of arms.filter(isSustained)) {
    await rounds.rest(arms);
    rounds.say(`${arm.row}, ${arm.store.name}`);
    if (arm.store.murmur) await arm.load(rounds.patience * LEAD_IN_MS);
    while (arm.rounds.length < rounds.count) await rounds.measure(arm);
  }
  // The delay comes last, because nodes and clients adapt their waiting times to it.
  for (const { murmur } of systems) await murmur?.delay(FAR_MS);
  await rounds.alternate(arms.filter(({ isFar }) => isFar));
}

function contentionOf(arm: CaseArm, arms: readonly CaseArm[]): Row {
  const lone = arms.find((other) => other !== arm && other.store === arm.store && isLoneOf(arm, other));
  return {
    "of 1 client": lone && ratioOf(arm, lone),
    runs: perAnswer(arm.rounds, ({ runs }) => runs) || undefined,
  };
}

function notesOf(cases: readonly Case[], systems: readonly System[], { patience }: Rounds): string[] {
  const onFar = `far: each message between the nodes takes ${FAR_MS} ms. The bench cannot delay those of etcd.`;
  const onSustained = `A sustained row does not alternate: each store takes its rounds without a break, MurmurDB after ${(patience * LEAD_IN_MS) / 1000} s of the same load.`;
  return [
    "A closed loop. The number at the end of a row's name is that of its clients. All stores sync to disk before they answer.",
    ...new Set(cases.map(({ workload }) => `${workload.name}: ${workload.about}`)),
    ...(cases.some(({ isFar }) => isFar) ? [onFar] : []),
    ...(cases.some(({ workload }) => workload.mode === "sustained") ? [onSustained] : []),
    "calls/s and ms are of the calls that have committed within their round. runs: attempts for each of these commits.",
    ...new Set(systems.map(({ about }) => about)),
  ];
}
