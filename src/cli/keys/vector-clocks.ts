/**
 * The part of `murmur get --replicas` that shows why a key has siblings: the dot of each, and the key's vector clock.
 */
import type { ReplicasReport } from "../../api/reports/reports.js";
import { dotText, list } from "../../util/words.js";
import { paint, print, say, shown, table } from "../output/terminal.js";
import { withLastCut } from "../output/width.js";
import { contentLine } from "./siblings.js";

type Replica = ReplicasReport["replicas"][number];

const WHY_SIBLINGS =
  "the siblings are concurrent: none was written with a context (a vector clock) that covers the dot of another";

/** Prints one table for each group of replicas that hold the same. */
export function printVectorClocks(replicas: readonly Replica[]): void {
  const withRecord = replicas.filter(({ written }) => written !== undefined);
  const groups = Map.groupBy(withRecord, ({ vectorClock, values }) =>
    JSON.stringify([vectorClock, values.map(({ dot }) => dot)]),
  );
  for (const group of groups.values()) {
    const nodes = list(group.map(({ node }) => shown(node)));
    print(`\n${paint("dim", `on ${nodes}:`)}\n${table(withLastCut(rowsOf(group[0] as Replica)))}`);
  }
  if (withRecord.some(({ values }) => values.length > 1)) say(WHY_SIBLINGS);
}

function rowsOf({ values, vectorClock }: Replica): string[][] {
  const { vector = [], dots = [] } = vectorClock ?? {};
  const siblings = values.map(({ dot, value }) => [
    "  sibling with dot",
    dot === undefined ? "?" : shown(dotText(dot)),
    contentLine(Buffer.from(value, "base64")),
  ]);
  const entries = [
    ...vector.map((entry) => [shown(dotText(entry)), ""]).sort(),
    ...dots.map((dot) => [shown(dotText(dot)), "(this write alone)"]),
  ];
  return [...siblings, ...entries.map((entry, index) => [index === 0 ? "  vector clock" : "", ...entry])];
}
