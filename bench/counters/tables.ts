/**
 * The results of the bench "counter" as tables: how many increments, at what cost, with what traffic, and whether all
 * of them count.
 */
import { availableParallelism } from "node:os";
import { Histogram } from "../../src/testing/load/report.js";
import type { Result, Row } from "../shared/report.js";
import type { CounterReport } from "./client-process.js";
import { ARMS, type Arm } from "./variants.js";

export const DISTANCE_MS = 20;
export const DATACENTERS = ["dc1", "dc2", "dc3"];
export const KILLED = "dc1-1";
const TARGET = 1_000_000;
/** From this share on the cores count as fully used; the system needs the rest. */
const BUSY_SHARE = 0.85;

export interface Plan {
  /** In each datacenter. Every node has every counter. */
  readonly nodes: number;
  readonly keys: number;
  readonly warmUpMs: number;
  readonly lastingMs: number;
  /** Callers in each datacenter, by how many increments one call makes. */
  readonly callers: Readonly<Record<Arm["callers"], { readonly count: number; readonly perCall: number }>>;
}

export interface Counts {
  readonly updates: number;
  /** Bytes sent to other datacenters. */
  readonly farBytes: number;
}

export interface Costs extends Counts {
  /** CPU time of the nodes that are not killed. */
  readonly cpuMicros: number;
}

export interface Measured {
  readonly arm: Arm;
  readonly reports: readonly CounterReport[];
  readonly used: Costs;
  readonly total: number;
}

type Figure = "acknowledged" | "unknown" | "failed" | "cpuMicros" | "bytesOut" | "bytesIn";

export function sumOf(reports: readonly CounterReport[], name: Figure): number {
  return reports.reduce((sum, report) => sum + report[name], 0);
}

export function resultOf(plan: Plan, measured: readonly Measured[]): Result {
  const { singles, batches } = plan.callers;
  const costs = ["clients' CPU", "nodes' CPU", "client us", "node us", "cores for the target", "node us per update"];
  const traffic = [
    "updates/s",
    "increments per update",
    "bytes to coordinators",
    "bytes back",
    "bytes between datacenters",
  ];
  return {
    name: "counter",
    command: "npm run bench -- counter",
    title: `${plan.keys} counters counted up in three datacenters at LOCAL_QUORUM, ${plan.nodes} nodes each, ${DISTANCE_MS} ms apart`,
    columns: [
      label("increments"),
      ...["callers", "increments a call", "acknowledged/s", "of the target %", "p50 ms", "p99 ms"].map(named),
      named("limited by"),
    ],
    rows: measured.map((each) => rateRow(plan, each)),
    more: [
      table("what an increment costs: CPU in cores, then CPU for each increment", costs, measured, costRow),
      table("what travels, for each increment", traffic, measured, trafficRow),
      table("what became of them", ["acknowledged", "unknown", "refused", "total"], measured, endRow),
    ],
    charted: "acknowledged/s",
    reference: ARMS[0]?.name ?? "",
    notes: [
      `Closed loop: in each datacenter ${singles.count} callers make one increment per call, or fewer callers ${batches.perCall} and more. Each increment is by 1, of a counter that it names.`,
      `The target is ${TARGET} a second. ${KILLED} is killed (SIGKILL) after a third of the time and started again after two thirds; its CPU is not counted, its updates of counters are.`,
      "The bench fails if the total at ALL is less than the acknowledged increments, or more than these and the unknown ones. With an Idempotency-Key none is unknown.",
    ],
  };
}

function table(title: string, names: readonly string[], measured: readonly Measured[], rowOf: (each: Measured) => Row) {
  return { title, columns: [label("increments"), ...names.map(named)], rows: measured.map(rowOf) };
}

function named(name: string): { readonly name: string } {
  return { name };
}

function label(name: string): { readonly name: string; readonly isLabel: true } {
  return { name, isLabel: true };
}

function secondsOf({ reports }: Measured): number {
  return Math.max(...reports.map((report) => report.seconds));
}

function rateRow(plan: Plan, measured: Measured): Row {
  const { arm, reports } = measured;
  const { count, perCall } = plan.callers[arm.callers];
  const perSecond = sumOf(reports, "acknowledged") / secondsOf(measured);
  const took = new Histogram();
  for (const { tookMs } of reports) took.add(tookMs);
  return {
    increments: arm.name,
    callers: count * DATACENTERS.length,
    "increments a call": perCall,
    "acknowledged/s": perSecond,
    "of the target %": (100 * perSecond) / TARGET,
    "p50 ms": took.quantile(0.5),
    "p99 ms": took.quantile(0.99),
    "limited by": limitOf(measured),
  };
}

function coresOf(measured: Measured): { readonly clients: number; readonly nodes: number } {
  const seconds = secondsOf(measured);
  return {
    clients: sumOf(measured.reports, "cpuMicros") / 1e6 / seconds,
    nodes: measured.used.cpuMicros / 1e6 / seconds,
  };
}

/** What limits the result. If cores are idle, more callers would get more done. */
function limitOf(measured: Measured): string {
  const { clients, nodes } = coresOf(measured);
  if (clients + nodes < BUSY_SHARE * availableParallelism()) return "callers that wait";
  return clients > nodes ? "CPU, most of it callers'" : "CPU, most of it nodes'";
}

function costRow(measured: Measured): Row {
  const { arm, reports, used } = measured;
  const acknowledged = sumOf(reports, "acknowledged");
  const { clients, nodes } = coresOf(measured);
  const micros = sumOf(reports, "cpuMicros") + used.cpuMicros;
  return {
    increments: arm.name,
    "clients' CPU": clients,
    "nodes' CPU": nodes,
    "client us": sumOf(reports, "cpuMicros") / acknowledged,
    "node us": used.cpuMicros / acknowledged,
    "cores for the target": (micros / acknowledged / 1e6) * TARGET,
    "node us per update": used.cpuMicros / used.updates,
  };
}

function trafficRow(measured: Measured): Row {
  const { arm, reports, used } = measured;
  const acknowledged = sumOf(reports, "acknowledged");
  return {
    increments: arm.name,
    "updates/s": used.updates / secondsOf(measured),
    "increments per update": acknowledged / used.updates,
    "bytes to coordinators": sumOf(reports, "bytesOut") / acknowledged,
    "bytes back": sumOf(reports, "bytesIn") / acknowledged,
    "bytes between datacenters": used.farBytes / acknowledged,
  };
}

function endRow({ arm, reports, total }: Measured): Row {
  return {
    increments: arm.name,
    acknowledged: sumOf(reports, "acknowledged"),
    unknown: sumOf(reports, "unknown"),
    refused: sumOf(reports, "failed"),
    total,
  };
}
