/**
 * Two datacenters with a long line between them: how long each level takes, what crosses the line, and what a cut does.
 *
 * Six hosts in network namespaces, three in each datacenter, with certificates and tokens. The client is in the first
 * one. It needs root, iproute2, vde-switch and vde-wirefilter.
 */
import { setTimeout as wait } from "node:timers/promises";
import { closingAfter } from "../shared/closing.js";
import type { BenchOptions, Result, Row, Table } from "../shared/report.js";
import type { Measured, Written } from "./client-child.js";
import { type Datacenter, TwoDatacenters } from "./hosts.js";
import { virtualLevels } from "./simulated-line.js";

interface Plan {
  readonly virtualRounds: number;
  readonly levelsMs: number;
  readonly crossingMs: number;
  readonly cutMs: number;
}

const LINE = { delayMs: 40, jitterMs: 5, lossPercent: 1 } as const;
const LEVELS = ["LOCAL_ONE", "LOCAL_QUORUM", "QUORUM", "EACH_QUORUM", "ALL"];
const VALUE_BYTES = 1024;
const [HERE, THERE] = ["dc1", "dc2"] as const;
/** Everything that was written must have arrived so long after the cut. */
const ARRIVAL_MS_MAX = 120_000;

export async function run(options: BenchOptions): Promise<Result> {
  const plan = planOf(options);
  const say = options.onProgress ?? (() => {});
  say("levels in virtual time");
  const virtual = virtualLevels(LINE, LEVELS, plan.virtualRounds);
  say("starting six hosts");
  const found = await closingAfter(async (keep) => {
    const hosts = keep(await TwoDatacenters.open(LINE));
    say("levels");
    await measure(hosts, LEVELS, plan.levelsMs / 4);
    const before = doubtsOf(hosts);
    const levels = await measure(hosts, LEVELS, plan.levelsMs);
    const doubts = doubtsOf(hosts).map((count, index) => count - (before[index] as number));
    say("bytes over the line");
    const relayed = await crossing(hosts, plan);
    say("a cut");
    return { levels, doubts, relayed, cut: await cutTable(hosts, plan) };
  });
  say("the same bytes without relays");
  const direct = await closingAfter(async (keep) =>
    crossing(keep(await TwoDatacenters.open(LINE, ["limits: { relayPeersMin: 1000 }"])), plan),
  );
  const { levels, doubts, relayed, cut } = found;
  return {
    name: "datacenters",
    command: "npm run bench -- datacenters",
    title: `Requests from ${HERE}, with ${THERE} ${LINE.delayMs} ms away`,
    columns: [
      { name: "level", isLabel: true },
      { name: "request", isLabel: true },
      ...["p50 ms", "p99 ms", "virtual p50", "virtual p99", "answers", "failures"].map((name) => ({ name })),
    ],
    rows: levels.map((measured, index) => rowOf(measured, virtual[index] as Measured)),
    more: [crossingTable(relayed, direct), cut],
    notes: [
      `The line takes ${LINE.delayMs} ms one way, give or take ${LINE.jitterMs}, and loses ${LINE.lossPercent} % of the packets.`,
      "virtual: the same in virtual time, where nodes need no time of their own. If it is far less, this machine was busy.",
      `While the levels were measured, nodes suspected others ${doubts[0]} times, and counted them as down ${doubts[1]} times.`,
    ],
  };
}

function planOf({ quick, tiny }: BenchOptions): Plan {
  if (tiny) return { virtualRounds: 10, levelsMs: 1000, crossingMs: 500, cutMs: 2500 };
  if (quick) return { virtualRounds: 200, levelsMs: 15_000, crossingMs: 5000, cutMs: 5000 };
  return { virtualRounds: 2000, levelsMs: 90_000, crossingMs: 20_000, cutMs: 20_000 };
}

function measure(hosts: TwoDatacenters, levels: readonly string[], lastingMs: number): Promise<Measured[]> {
  return hosts.ask(HERE, { kind: "measure", levels, lastingMs, valueBytes: VALUE_BYTES });
}

/** How often nodes have suspected others, and counted them as down. */
function doubtsOf(hosts: TwoDatacenters): [suspected: number, down: number] {
  return [hosts.logged("is suspected to be down"), hosts.logged("and counts as down")];
}

function rowOf({ level, request, ms, failures }: Measured, { ms: virtualMs }: Measured): Row {
  return {
    level,
    request,
    "p50 ms": quantile(ms, 0.5),
    "p99 ms": quantile(ms, 0.99),
    "virtual p50": quantile(virtualMs, 0.5),
    "virtual p99": quantile(virtualMs, 0.99),
    answers: ms.length,
    failures: sumOf(failures),
  };
}

function quantile(sorted: readonly number[], share: number): number | undefined {
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))];
}

interface Crossing {
  readonly idleBytesPerSecond: number;
  readonly bytesPerWrite: number;
}

/** What a write sends over the line, with all headers, beside what crosses it all the time. */
async function crossing(hosts: TwoDatacenters, { crossingMs }: Plan): Promise<Crossing> {
  const during = async (work: () => Promise<unknown>) => {
    const bytes = hosts.lineBytes;
    const startedMs = performance.now();
    await work();
    return { bytes: hosts.lineBytes - bytes, ms: performance.now() - startedMs };
  };
  const idle = await during(() => wait(crossingMs));
  const levels = Array.from({ length: 10 }, () => "LOCAL_QUORUM");
  let writes = 0;
  const busy = await during(async () => {
    for (const { request, ms } of await measure(hosts, levels, crossingMs)) if (request === "put") writes += ms.length;
  });
  const perMs = idle.bytes / idle.ms;
  return { idleBytesPerSecond: perMs * 1000, bytesPerWrite: (busy.bytes - perMs * busy.ms) / writes };
}

function crossingTable(relayed: Crossing, direct: Crossing): Table {
  const row = (relays: string, { idleBytesPerSecond, bytesPerWrite }: Crossing) => ({
    relays,
    "bytes a write": bytesPerWrite,
    "bytes/s without requests": idleBytesPerSecond,
  });
  return {
    title: `What crosses the line, in both directions, for writes of ${VALUE_BYTES} bytes`,
    columns: [
      { name: "relays", isLabel: true },
      { name: "bytes a write", digits: 0 },
      { name: "bytes/s without requests", digits: 0 },
    ],
    rows: [row("yes", relayed), row("no", direct)],
  };
}

/** Both datacenters write before, during and after a cut. Then each must have what the other one has acknowledged. */
async function cutTable(hosts: TwoDatacenters, { cutMs }: Plan): Promise<Table> {
  for (const datacenter of [HERE, THERE]) await hosts.ask(datacenter, { kind: "begin", level: "LOCAL_QUORUM" });
  await wait(cutMs / 4);
  hosts.cut();
  await wait(cutMs);
  hosts.mend();
  const mendedMs = performance.now();
  await wait(cutMs / 5);
  const rows: Row[] = [];
  const written = await Promise.all([HERE, THERE].map((datacenter) => hosts.ask<Written>(datacenter, { kind: "end" })));
  for (const [index, { keys, failures, gapMs }] of written.entries()) {
    const [datacenter, other] = (index === 0 ? [HERE, THERE] : [THERE, HERE]) as [Datacenter, Datacenter];
    let missing = keys;
    while (missing.length > 0) {
      missing = await hosts.ask<string[]>(other, { kind: "read", keys: missing, level: "LOCAL_ONE" });
      if (missing.length > 0 && performance.now() - mendedMs > ARRIVAL_MS_MAX)
        throw new Error(
          `${missing.length} acknowledged writes of ${datacenter} are missing in ${other}: ${missing[0]}`,
        );
    }
    const arrivedMs = performance.now() - mendedMs;
    rows.push({
      writer: datacenter,
      acknowledged: keys.length,
      failures: sumOf(failures),
      "longest gap ms": gapMs,
      "all arrived after s": arrivedMs / 1000,
    });
  }
  return {
    title: `Writes at LOCAL_QUORUM around a cut of ${cutMs / 1000} s`,
    columns: [
      { name: "writer", isLabel: true },
      ...["acknowledged", "failures", "longest gap ms", "all arrived after s"].map((name) => ({ name })),
    ],
    rows,
  };
}

function sumOf(failures: Readonly<Record<string, number>>): number {
  return Object.values(failures).reduce((sum, count) => sum + count, 0);
}
