/**
 * The checker of ranges. A page must have every cell that its level must meet, in order and within the bounds, unless
 * the cell may have been deleted or expired. A page that ends early says where it ends, and is checked up to there.
 *
 * Which state of a cell a read must meet is decided by the checker of registers (registers.ts) and the models of
 * the other types.
 */

import type { Hedge } from "../../core/config/cluster.js";
import type { RangeOutcome, RangeRequest } from "../../core/coordinator/rows/range.js";
import { EMPTY_CONTEXT } from "../../core/crdt/causal-context.js";
import type { View } from "../../core/crdt/lattice.js";
import { compareBytes } from "../../util/bytes.js";
import { type CellType, isCell, keyOf, rowBucketOf, rowOfCell, sortOfCell, typeOfCell } from "../cells.js";
import { operationsOf, type RangeReading, type Script } from "../script/script.js";
import type { SimCluster } from "../sim-cluster.js";
import { failureText } from "../trace.js";
import type { Model } from "./model.js";
import type { Checker } from "./registers.js";

export const RANGE_CUT = "a range was cut";
export const RANGE_GAP = "a range passed over a cell that is gone";

export type Page = Extract<RangeOutcome, { ok: true }>;

/** The request of a page. */
export interface PageAsked extends Pick<RangeReading, "key" | "client" | "level" | "cellsMax"> {
  readonly name: string;
  readonly from: Uint8Array | undefined;
  readonly to: Uint8Array | undefined;
  readonly isReverse?: boolean | undefined;
  readonly readRepair: boolean;
  readonly datacenter: string | undefined;
}

/** A cell of a range that has begun. */
interface CellCheck {
  readonly sort: Uint8Array;
  /** Called with the cell; undefined: the page has no such cell, although it covers its place. */
  readonly onResponse: (view: View | undefined, judge: string | undefined) => void;
}

const LAST_CELLS_MAX = 5;
const LAST_CLIENT = -1;
const NOTHING: View = { contents: [], context: EMPTY_CONTEXT };

export class RowChecker {
  /** The cells of each row, in the order of their sort keys. */
  private readonly rows = new Map<number, number[]>();

  constructor(
    { steps }: Pick<Script, "steps">,
    private readonly checker: Checker,
    private readonly models: Readonly<Record<CellType, Model>>,
    private readonly noted: Set<string>,
  ) {
    const requests = steps.flatMap(({ deed }) => operationsOf(deed));
    const changes = steps.flatMap(({ deed }) => ("change" in deed ? deed.change : []));
    const cells = new Set([...requests, ...changes].map(({ key }) => key));
    for (const cell of cells.values().filter(isCell)) this.rows.getOrInsert(rowOfCell(cell), []).push(cell);
    for (const row of this.rows.values()) row.sort((a, b) => compareBytes(sortOfCell(a), sortOfCell(b)));
  }

  /** Begins a page. The result is to be called with the response. `judge`: see `Checker.onRead`. */
  begin(asked: PageAsked): (page: Page, judge: string | undefined) => void {
    const checks = this.cellsIn(asked).map((cell) => {
      const type = typeOfCell(cell);
      return type === undefined ? this.checkRegister(cell, asked) : this.checkTyped(type, cell, asked);
    });
    return (page, judge) => this.onPage(asked, checks, page, judge);
  }

  /** The cells of the script that lie in a range. */
  cellsIn({ key, from, to }: Pick<PageAsked, "key" | "from" | "to">): number[] {
    return this.cellsOf(key).filter((cell) => isBetween(sortOfCell(cell), from, to));
  }

  /** Reads every row at ALL, page after page; returns the first failure, if any. */
  readAll(cluster: SimCluster, hedge: Hedge, timeoutMs: number): string | undefined {
    for (const key of this.rows.keys()) {
      const node = cluster.memberFor(key);
      const rest = {
        to: undefined,
        readRepair: true,
        level: "ALL",
        cellsMax: LAST_CELLS_MAX,
        client: LAST_CLIENT,
      } as const;
      let from: Uint8Array | undefined;
      do {
        const name = `last range of row ${key} at ${node}`;
        const onPage = this.begin({ ...rest, key, name, from, datacenter: undefined });
        const outcome = cluster.range(node, {
          ...rest,
          from,
          bucket: rowBucketOf(key),
          key: keyOf(key),
          timeoutMs,
          hedge,
        });
        if (!outcome.ok) return failureText(name, outcome);
        onPage(outcome, undefined);
        from = outcome.next;
      } while (from !== undefined);
    }
    return undefined;
  }

  private checkRegister(cell: number, { name, level, datacenter, readRepair }: PageAsked): CellCheck {
    const opStart = this.checker.begin(cell, `${name} cell ${cell}`, level, datacenter);
    const onResponse: CellCheck["onResponse"] = (view, judge) => {
      if (view !== undefined) this.checker.onRead(opStart, view, readRepair, judge);
      else if (this.checker.onAbsent(opStart)) this.noted.add(RANGE_GAP);
    };
    return { sort: sortOfCell(cell), onResponse };
  }

  /** Begins the check of a cell that is no register. A missing one counts as 0, or as empty. */
  private checkTyped(
    type: CellType,
    cell: number,
    { name, level, client, datacenter, readRepair }: PageAsked,
  ): CellCheck {
    const parts = this.checker.ownership.partsOf(cell, level, datacenter);
    const operationId = `${name} cell ${cell}`;
    const onView = this.models[type].read(
      { name: operationId, operationId, key: cell, client, parts, firstParts: parts, isOfRange: true },
      readRepair,
    );
    return { sort: sortOfCell(cell), onResponse: (view) => onView(view ?? NOTHING) };
  }

  private onPage(asked: PageAsked, checks: readonly CellCheck[], page: Page, judge: string | undefined): void {
    this.checkShape(asked, page);
    const shown = new Map(page.cells.map(({ sort, view }) => [textOf(sort), view]));
    for (const { sort, onResponse } of checks) {
      const view = shown.get(textOf(sort));
      shown.delete(textOf(sort));
      const isCovered = asked.isReverse ? isBetween(sort, page.next, undefined) : isBetween(sort, undefined, page.next);
      if (view !== undefined || isCovered) onResponse(view, judge);
    }
    for (const sort of shown.keys()) this.violate(asked, `read a cell that nobody wrote: ${sort}`);
  }

  private checkShape(asked: PageAsked, { cells, next }: Page): void {
    this.checker.checks.count("rangeShape");
    if (cells.length > asked.cellsMax)
      this.violate(asked, `${cells.length} cells, and ${asked.cellsMax} were asked for`);
    const direction = asked.isReverse ? -1 : 1;
    let last: Uint8Array | undefined;
    for (const { sort } of cells) {
      if (last !== undefined && direction * compareBytes(last, sort) >= 0)
        this.violate(asked, `cells out of order: ${textOf(sort)}`);
      if (!isBetween(sort, asked.from, asked.to)) this.violate(asked, `a cell outside of the range: ${textOf(sort)}`);
      last = sort;
    }
    if (next === undefined) return;
    this.noted.add(RANGE_CUT);
    const [restFrom, restTo] = asked.isReverse ? [undefined, next] : [next, undefined];
    if (last !== undefined && isBetween(last, restFrom, restTo)) this.violate(asked, "goes on at what it told already");
    const start = asked.isReverse ? asked.to : asked.from;
    if (start !== undefined && direction * compareBytes(start, next) >= 0) this.violate(asked, "does not go on");
  }

  private violate({ name }: PageAsked, what: string): void {
    this.checker.violations.push(`${name}: ${what}`);
  }

  private cellsOf(key: number): readonly number[] {
    return this.rows.get(rowOfCell(key)) ?? [];
  }
}

/** The request as a node takes it. */
export function requestOf(asked: PageAsked, { deadlineMs: timeoutMs }: RangeReading, hedge: Hedge): RangeRequest {
  const { key, from, to, isReverse, level, cellsMax, readRepair } = asked;
  return {
    bucket: rowBucketOf(key),
    key: keyOf(key),
    from,
    to,
    isReverse,
    level,
    cellsMax,
    readRepair,
    timeoutMs,
    hedge,
  };
}

function isBetween(sort: Uint8Array, from: Uint8Array | undefined, to: Uint8Array | undefined): boolean {
  if (from !== undefined && compareBytes(sort, from) < 0) return false;
  return to === undefined || compareBytes(sort, to) < 0;
}

function textOf(sort: Uint8Array): string {
  return Buffer.from(sort).toString();
}
