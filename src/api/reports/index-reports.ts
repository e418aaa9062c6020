/**
 * The reports about secondary indexes: see routes/indexes.ts.
 */
import { z } from "zod";
import { count, flag, number, report, type TypeOf, text, texts } from "./fields.js";
import { NODE } from "./reports.js";
import { MISSING } from "./survey-reports.js";

const DEFINITION = {
  bucket: text("The bucket's name."),
  name: text("The name of the index."),
  fields: texts("Its fields. A minus orders a field downwards."),
};

const AT_NODE = {
  built: flag("Whether the node has built the index, so that it answers queries."),
  progress: number("The share of the building that is done, from 0 to 1."),
  entries: count("The node's stored values with an entry. During the building, those that it has passed."),
  unindexed: count("The node's values without an entry, counted in the same way: not JSON, or without a field."),
  unindexedExample: report("UnindexedValue", {
    key: text("Its key, if that is UTF-8.").optional(),
    key64: text("Otherwise its key in base64url.").optional(),
    sort: text("Its sort key, if it is a cell.").optional(),
  }).optional(),
};

export type OwnIndexes = TypeOf<typeof OWN_INDEXES>;
/** What a node tells a peer of its indexes. `number` keeps an index apart from an earlier one of the same name. */
export const OWN_INDEXES = z.object({
  node: z.string(),
  indexes: z.array(z.object({ number: z.number(), ...AT_NODE })),
});

export type IndexReport = TypeOf<typeof INDEX_REPORT>;
const INDEX_REPORT = report("IndexStatus", {
  ...DEFINITION,
  state: z
    .enum(["waiting", "building", "built"])
    .describe("waiting: the cluster file declares it, but it is not in effect. built: at all nodes that answer."),
  waitsFor: text("Why it is not in effect.").optional(),
  progress: number("The progress of the slowest node, from 0 to 1."),
  nodes: z.array(report("IndexAtNode", { node: text("Its id."), ...AT_NODE })),
});

export type IndexesReport = TypeOf<typeof INDEXES>;
export const INDEXES = report("Indexes", { node: NODE, indexes: z.array(INDEX_REPORT), missing: MISSING });

export type ChangedIndex = TypeOf<typeof CHANGED_INDEX>;
export const CHANGED_INDEX = report("ChangedIndex", {
  node: NODE,
  ...DEFINITION,
  changed: flag("False: the index was there before, with these fields."),
});
