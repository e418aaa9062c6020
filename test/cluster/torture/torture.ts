/** One torture run: a cluster with clients and faults, and at the end the proof that no acknowledged write was lost. */

import { setTimeout as sleep } from "node:timers/promises";
import { Ownership } from "../../../src/sim/checkers/ownership.js";
import { Checker } from "../../../src/sim/checkers/registers.js";
import { happens, SeededRandom } from "../../../src/util/seeded-random.js";
import { AgreedLoad } from "./agreed-load.js";
import { Availability } from "./availability.js";
import { BankLoad } from "./bank-load.js";
import { AGREED_BUCKET, TorturedCluster } from "./cluster.js";
import { Excuses } from "./excuses.js";
import { Load } from "./load.js";
import { MintedLoad } from "./minted-load.js";
import { apart } from "./replicas.js";
import type { TortureReport } from "./report.js";
import { episodes } from "./schedule.js";
import { registerReadings, sweep } from "./sweep.js";
import { Torturer } from "./torturer.js";

export interface TortureOptions {
  readonly minutes: number;
  readonly seed: number;
  readonly nodes: number;
  say(sentence: string): void;
}

const MINUTE_MS = 60_000;
const REPLICATION = 3;
const CLIENTS = 6;
const MINTED_CLIENTS = 3;
const AGREED_CLIENTS = 4;
const BANK_CLIENTS = 3;
const BANK_TIMEOUT_MS = 3000;
const EQUAL_MS_MAX = 60_000;
const LOOK_AGAIN_MS = 200;
/** The share of runs with `durability: os`. */
const OS_SHARE = 0.2;
/** Pauses last up to a minute; in short runs less, so that there is time for several. */
const PAUSE_MS_MAX = MINUTE_MS;
const PAUSES_SHARE = 1 / 25;

export async function torture({ minutes, seed, nodes, say }: TortureOptions): Promise<TortureReport> {
  const random = new SeededRandom(seed);
  const durability = happens(random.fork("durability"), OS_SHARE) ? "os" : "group";
  const cluster = await TorturedCluster.create({ nodes, replication: Math.min(REPLICATION, nodes), durability });
  const { violations } = cluster;
  const excuses = new Excuses();
  const checker = new Checker(new Ownership(cluster.shape.replication, excuses), undefined, excuses);
  const availability = new Availability();
  let fault: string | undefined;
  const load = new Load({ cluster, checker, availability, fault: () => fault });
  const mintedLoad = new MintedLoad(cluster, checker.ownership);
  const agreedLoad = new AgreedLoad(cluster);
  const bankLoad = new BankLoad(AGREED_BUCKET, violations, { timeoutMs: BANK_TIMEOUT_MS });
  const urls = cluster.ids.map((id) => cluster.member(id).url);
  const sweepAll = (tryMsMax: number) =>
    sweep(
      cluster,
      [...registerReadings(checker, violations), ...mintedLoad.readings(), ...agreedLoad.readings()],
      tryMsMax,
    );
  const torturer = new Torturer(cluster, excuses, sweepAll, say);
  let equalMs: number | undefined;
  const untilMs = performance.now() + minutes * MINUTE_MS;
  try {
    await torturer.heal();
    load.begin((label) => random.fork(label), CLIENTS);
    mintedLoad.begin((label) => random.fork(label), MINTED_CLIENTS);
    agreedLoad.begin((label) => random.fork(label), AGREED_CLIENTS);
    bankLoad.begin(urls, (label) => random.fork(label), BANK_CLIENTS);
    await sleep(1000);
    const pauseMsMax = Math.min(PAUSE_MS_MAX, minutes * MINUTE_MS * PAUSES_SHARE);
    for (const episode of episodes(random.fork("episodes"), String(seed), cluster.ids, pauseMsMax)) {
      if (performance.now() > untilMs || violations.length > 0) break;
      fault = episode.kind;
      await torturer.live(episode);
      fault = undefined;
      await sleep(500);
    }
    await Promise.all([load.end(), mintedLoad.end(), agreedLoad.end(), bankLoad.end()]);
    await bankLoad.audit(urls, EQUAL_MS_MAX);
    if (violations.length === 0) equalMs = await waitUntilEqual(cluster, sweepAll, say);
    agreedLoad.finish();
  } finally {
    await cluster.close(violations.length > 0);
  }
  return {
    seed,
    minutes,
    nodes,
    replication: cluster.shape.replication,
    durability,
    ok: violations.length === 0,
    violations,
    pauseMsMax: torturer.pauseMsMax,
    equalMs,

    operations: load.tally,
    changes: Object.fromEntries(mintedLoad.tallies),
    agreed: agreedLoad.tally,
    bank: bankLoad.tally,
    availability: availability.table(),
    deeds: sorted(torturer.deeds),
    episodes: sorted(torturer.episodes),
    codes: sorted(load.codes),
    wholeMs: sorted(torturer.wholeMs),
    ...(violations.length === 0 ? {} : { folder: cluster.folder }),
  };
}

/** Waits until all owners have the same bytes, then reads every key at ALL. Returns how long the first took. */
async function waitUntilEqual(
  cluster: TorturedCluster,
  sweepAll: (tryMsMax: number) => Promise<string | undefined>,
  say: (sentence: string) => void,
): Promise<number | undefined> {
  say("the load has ended; comparing replicas");
  const endedMs = performance.now();
  for (let lack = apart(cluster); lack !== undefined; lack = apart(cluster)) {
    if (performance.now() - endedMs > EQUAL_MS_MAX) {
      cluster.violations.push(`replicas not equal after ${EQUAL_MS_MAX} ms: ${lack}`);
      return undefined;
    }
    await sleep(LOOK_AGAIN_MS);
  }
  const equalMs = Math.round(performance.now() - endedMs);
  const failure = await sweepAll(EQUAL_MS_MAX);
  if (failure !== undefined) cluster.violations.push(failure);
  return equalMs;
}

function sorted(counts: ReadonlyMap<string, number>): Record<string, number> {
  return Object.fromEntries([...counts].sort(([, one], [, other]) => other - one));
}
