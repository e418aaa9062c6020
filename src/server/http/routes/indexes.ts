/**
 * The routes that list, create and drop secondary indexes. find.ts queries one.
 */

import { BUCKET_NAME_EXPECTED, isBucketName } from "../../../api/address.js";
import { badRequest, Problem } from "../../../api/problem.js";
import { CHANGED_INDEX, type ChangedIndex, INDEXES } from "../../../api/reports/index-reports.js";
import type { ClusterState } from "../../../core/cluster-log/state.js";
import { indexesFault, indexFault } from "../../../core/config/index-definition.js";
import { alterBucket, ensureFeatures, featuresIn } from "../../layout/altering.js";
import { settingsOf } from "../../layout/cluster-view.js";
import { conflict } from "../../layout/deciding.js";
import { noSuchIndex } from "./find.js";
import { checkGeneration, DROP_PARAMETERS, type DropQuery, NONE } from "./generations.js";
import { bucketParameter, type Parameter, type Route, type RouteCall, route } from "./route.js";

const FIELDS: Parameter<string[]> = {
  description:
    "One to four fields of the JSON values, with commas between them. A minus orders a field downwards, and tags[] is each element of an array.",
  schema: { type: "string", examples: ["email", "customer.id,-createdAt"] },
  required: true,
  parse: ([text = ""]) => (text === "" ? [] : text.split(",")),
};

export const INDEX_ROUTES: readonly Route[] = [
  route({
    method: "GET",
    path: "/v1/indexes",
    // The response names keys, as examples of values without an entry.
    role: "read",
    name: "listIndexes",
    summary: "The secondary indexes, how far each node has built them, and how many values have no entry.",
    parameters: { bucket: bucketParameter("Only the indexes of this bucket.") },
    response: { schema: INDEXES },
    problems: ["bad-request"],
    handle: ({ survey, query }) => survey.indexes(query.bucket),
  }),
  route({
    method: "PUT",
    path: "/v1/indexes/{bucket}/{index}",
    role: "admin",
    name: "createIndex",
    summary: "Creates a secondary index. The bucket may have data: the nodes build the index in the background.",
    subject: "an index",
    parameters: { fields: FIELDS },
    response: { schema: CHANGED_INDEX, description: "It is there, but may not be built yet." },
    problems: ["bad-request", "forbidden", "conflict", "bucket-dropped", "unavailable"],
    handle: (call) => createIndex(call, call.query.fields),
  }),
  route({
    method: "DELETE",
    path: "/v1/indexes/{bucket}/{index}",
    role: "admin",
    name: "dropIndex",
    summary: "Drops a secondary index. The values stay, and the nodes delete its entries in the background.",
    subject: "the drop of an index",
    parameters: DROP_PARAMETERS,
    destroys: true,
    response: { schema: CHANGED_INDEX, description: "It is gone." },
    problems: ["bad-request", "forbidden", "no-such-index", "conflict", "unavailable"],
    handle: dropIndex,
  }),
];

function namesIn({ path }: RouteCall): { readonly bucket: string; readonly name: string } {
  const [bucket = "", name = ""] = path.split("/").slice(-2);
  return { bucket, name };
}

async function createIndex(call: RouteCall, fields: readonly string[]): Promise<ChangedIndex | Problem> {
  const { bucket, name } = namesIn(call);
  const mistake = isBucketName(bucket) ? indexFault(name, fields) : BUCKET_NAME_EXPECTED;
  if (mistake !== undefined) return badRequest(mistake);
  let changed = false;
  const view = await ensureFeatures(call, (before) => {
    const { indexes } = featuresIn(before, bucket);
    changed = !indexes.some((index) => index.name === name);
    const all = new Map(indexes.map((index) => [index.name, index.fields])).set(name, fields);
    const fault = indexesFault(settingsOf(before, bucket), all);
    return fault === undefined ? [{ kind: "create-index", bucket, name, fields }] : conflict(`${bucket}: ${fault}`);
  });
  return view instanceof Problem ? view : { node: view.self, bucket, name, fields, changed };
}

async function dropIndex(call: RouteCall<DropQuery>): Promise<ChangedIndex | Problem> {
  const { bucket, name } = namesIn(call);
  if (!isBucketName(bucket)) return badRequest(BUCKET_NAME_EXPECTED);
  let fields: readonly string[] | undefined;
  let unknown: Problem | undefined;
  const generationIn = (state: ClusterState) =>
    featuresIn({ state }, bucket).indexes.find((index) => index.name === name)?.number ?? NONE;
  const view = await alterBucket(call, (before) => {
    const what = `the index ${name} of ${bucket}`;
    const meant = generationIn(before.state) === NONE || checkGeneration(call, before, what, generationIn);
    if (meant !== true) return meant || new Problem("no-such-index", `${what} is of another generation, and stays`);
    const { indexes } = featuresIn(before, bucket);
    fields ??= indexes.find((index) => index.name === name)?.fields;
    unknown = noSuchIndex(bucket, name, indexes);
    return [{ kind: "drop-index", bucket, name }];
  });
  if (view instanceof Problem) return view;
  return fields === undefined ? (unknown as Problem) : { node: view.self, bucket, name, fields, changed: true };
}
