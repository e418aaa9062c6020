/**
 * A disk that takes a millisecond: what reads of keys that are not cached do to the others, and how many of them are made.
 *
 * Two single nodes with the same keys take turns, one of them without threads that read ahead. The delay comes from a
 * small library that is loaded before the C library: it sleeps before each read that the page cache cannot answer.
 */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { LoadProcess } from "../../src/testing/load/process.js";
import type { LoadReport } from "../../src/testing/load/report.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { closingAfter, temporaryFolder } from "../shared/closing.js";
import type { BenchOptions, Result } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";
import { evict, warm } from "../size/page-cache.js";
import { filledCluster, p99Ms, readsOf, startWith, VALUE_BYTES } from "./large-stores.js";

const DELAY_SOURCE = `
#define _GNU_SOURCE
#include <errno.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>
ssize_t pread64(int file, void *bytes, size_t count, off64_t at) {
  struct iovec part = { bytes, count };
  ssize_t cached = preadv2(file, &part, 1, at, RWF_NOWAIT);
  if (cached == (ssize_t)count) return cached;
  if (cached > 0 || (cached < 0 && errno == EAGAIN)) usleep(1000);
  return syscall(SYS_pread64, file, bytes, count, at);
}
`;

const ON_THE_LOOP = "on the event loop";
const WAYS = { [ON_THE_LOOP]: { readThreadsMax: 0 }, "by threads": {} };
const HOT_KEYS = 200;
const HOT_PER_SECOND = 600;
/** As many as the event loop can still wait for by itself. */
const COLD_PER_SECOND = 150;
const MEASURES = {
  cachedRate: "reads a second, all cached",
  coldRate: "reads a second, not cached",
  usual: "p99 of cached keys, ms: alone",
  besideSome: `beside ${COLD_PER_SECOND} others a second`,
  besideMost: "beside 64 others in flight",
};
type Round = Record<keyof typeof MEASURES, number>;

export async function run({ quick, tiny, onProgress = () => {} }: BenchOptions): Promise<Result> {
  const [rounds, keys, turnMs] = tiny ? [1, 300, 100] : quick ? [1, 100_000, 2000] : [5, 200_000, 2000];
  return closingAfter(async (keep) => {
    const env = delayIn(keep(temporaryFolder()).path);
    const loads = { hot: keep(new LoadProcess()), cold: keep(new LoadProcess()) };
    const arms: { way: string; cluster: TestCluster; cachedRates: number[]; rounds: Round[] }[] = [];
    for (const [way, limits] of Object.entries(WAYS).slice(tiny ? 1 : 0)) {
      onProgress(`filling a store with ${keys} keys`);
      const cluster = await filledCluster(keep, 1, keys);
      await startWith(cluster, "n1", limits, env);
      await Promise.all([loads.hot, loads.cold].map((load) => load.run(readsOf(cluster, HOT_KEYS, turnMs))));
      arms.push({ way, cluster, cachedRates: [], rounds: [] });
    }
    // These turns come first: later, threads of the round before would end during them.
    onProgress("all keys are cached");
    for (let round = 0; round < rounds; round++) {
      for (const { cluster, cachedRates } of round % 2 === 0 ? arms : arms.toReversed()) {
        warm([cluster.node("n1").folder]);
        cachedRates.push(rateOf(await loads.cold.run(readsOf(cluster, keys, turnMs))));
      }
    }
    for (let round = 0; round < rounds; round++) {
      onProgress(`round ${round + 1} of ${rounds}`);
      for (const arm of arms) {
        const cachedRate = arm.cachedRates[round] as number;
        arm.rounds.push({ cachedRate, ...(await measure(arm.cluster, loads, keys, turnMs)) });
      }
    }
    const rows = (Object.keys(MEASURES) as (keyof Round)[]).flatMap((name) =>
      arms.map(({ way, rounds }) => {
        const of = (some: readonly Round[] = [], measure = name) => some.map((round) => round[measure]);
        const usual = name.startsWith("beside") ? ratioSpread(of(rounds), of(rounds, "usual")) : undefined;
        const ratios = { "of the loop's": ratioSpread(of(rounds), of(arms[0]?.rounds)), "of alone": usual };
        return { measure: MEASURES[name], read: way, value: spreadOf(of(rounds)), ...ratios };
      }),
    );
    return {
      name: "slow-disk",
      command: "npm run bench -- slow-disk",
      title: "Reads from a disk that takes 1 ms",
      columns: [
        { name: "measure", isLabel: true },
        { name: "read", isLabel: true },
        ...["value", "of the loop's", "of alone"].map((name) => ({ name })),
      ],
      rows,
      charted: "of the loop's",
      reference: ON_THE_LOOP,
      notes: [
        `One node, ${keys} keys of ${VALUE_BYTES} bytes, ${rounds} rounds. Cached: ${HOT_KEYS} keys, ${HOT_PER_SECOND} reads a second.`,
        ...(env === undefined ? ["The disk was not delayed: that needs Linux and a C compiler named cc."] : []),
      ],
    };
  });
}

/** The environment of a process whose disk is slow; undefined if the library cannot be compiled. */
function delayIn(folder: string): { LD_PRELOAD: string } | undefined {
  const library = join(folder, "delay.so");
  const { status } = spawnSync("cc", ["-O2", "-shared", "-fPIC", "-o", library, "-xc", "-"], { input: DELAY_SOURCE });
  return status === 0 ? { LD_PRELOAD: library } : undefined;
}

function rateOf({ answered, seconds }: LoadReport): number {
  return answered / seconds;
}

async function measure(
  cluster: TestCluster,
  { hot, cold }: Record<"hot" | "cold", LoadProcess>,
  keys: number,
  turnMs: number,
): Promise<Omit<Round, "cachedRate">> {
  const hotP99 = async () => p99Ms(await hot.run(readsOf(cluster, HOT_KEYS, turnMs, HOT_PER_SECOND)));
  warm([cluster.node("n1").folder]);
  const usual = await hotP99();
  evict([cluster.node("n1").folder]);
  // The node notices that its disk is slow and starts its threads, and the cached keys come back.
  await cold.run(readsOf(cluster, keys, turnMs));
  await hot.run(readsOf(cluster, HOT_KEYS, turnMs / 4));
  const [besideSome] = await Promise.all([hotP99(), cold.run(readsOf(cluster, keys, turnMs, COLD_PER_SECOND))]);
  const [besideMost, most] = await Promise.all([hotP99(), cold.run(readsOf(cluster, keys, turnMs))]);
  return { coldRate: rateOf(most), usual, besideSome, besideMost };
}
