/**
 * The parameters of the routes that change the cluster.
 */

import { BUCKET_NAME_EXPECTED, isBucketName } from "../../../api/address.js";
import { NAME_SCHEMA } from "../../../api/json-schemas.js";
import { badRequest, type Problem, quoted } from "../../../api/problem.js";
import { type Changeable, NO_TTL } from "../../../core/config/bucket-overrides.js";
import type { Replication } from "../../../core/config/cluster.js";
import type { Parameter } from "./route.js";

const NAME_EXPECTED = "1 to 64 of A-Z a-z 0-9 _ . -";
/** The range of a member's weight. Beyond it, rounding decides what a member owns. */
const WEIGHT = { least: 0.01, most: 100 };

/** A parameter that names a node, a rack or a datacenter. These names follow the same rule as those of buckets. */
export function nameParameter(name: string, description: string): Parameter<string | undefined> {
  return {
    description,
    schema: NAME_SCHEMA,
    parse: ([text]) =>
      text === undefined || isBucketName(text)
        ? text
        : badRequest(`${name} takes ${NAME_EXPECTED}, not ${quoted(text)}`),
  };
}

export function requiredName(name: string, description: string): Parameter<string> {
  const optional = nameParameter(name, description);
  return {
    ...optional,
    required: true,
    parse: ([text = ""], limits) => optional.parse([text], limits) as string | Problem,
  };
}

export const BUCKET_NAME: Parameter<string> = {
  description: "Its name.",
  schema: NAME_SCHEMA,
  required: true,
  parse: ([name = ""]) => (isBucketName(name) ? name : badRequest(BUCKET_NAME_EXPECTED)),
};

export const SOME_NODES: Parameter<string[]> = {
  description: "Ids of nodes, with commas between them.",
  schema: { type: "string" },
  parse: ([text]) => (text === undefined ? [] : idsOf(text)),
};

export const NODES: Parameter<string[]> = { ...SOME_NODES, required: true, parse: ([text = ""]) => idsOf(text) };

function idsOf(text: string): string[] | Problem {
  const ids = [...new Set(text.split(","))];
  return ids.every(isBucketName) ? ids : badRequest(`node takes ids of ${NAME_EXPECTED}, not ${quoted(text)}`);
}

export const TRAITS = {
  rack: nameParameter("rack", "What fails together."),
  datacenter: nameParameter("datacenter", "Its datacenter."),
  weight: {
    description: "With twice the weight, a member owns twice the partitions.",
    schema: { type: "number", minimum: WEIGHT.least, maximum: WEIGHT.most },
    parse([text]) {
      if (text === undefined) return undefined;
      const weight = /^\d+(\.\d+)?$/.test(text) ? Number(text) : 0;
      if (weight >= WEIGHT.least && weight <= WEIGHT.most) return weight;
      return badRequest(`weight takes a number from ${WEIGHT.least} to ${WEIGHT.most}, not ${quoted(text)}`);
    },
  } satisfies Parameter<number | undefined> as Parameter<number | undefined>,
};

export const REPLICATION: Parameter<Replication | undefined> = {
  description: "The number of replicas, or one for each datacenter.",
  schema: { type: "string", examples: ["3", "dc1:3,dc2:2"] },
  parse([text]) {
    if (text === undefined) return undefined;
    if (/^[1-9]\d{0,2}$/.test(text)) return Number(text);
    const pairs = text.split(",").map((pair) => /^ *([\w.-]{1,64}) *: *([1-9]\d{0,2}) *$/.exec(pair) ?? []);
    const names = new Set(pairs.flatMap(([, name]) => (name === undefined || name === "__proto__" ? [] : name)));
    if (names.size === pairs.length)
      return Object.fromEntries(pairs.map(([, name, replicas]) => [name, Number(replicas)]));
    return badRequest(
      `replication takes a number from 1 on, or one for each datacenter: dc1:3,dc2:2; not ${quoted(text)}`,
    );
  },
};

/** A setting of a bucket. The rules of the cluster file check it. */
export function setting(description: string): Parameter<string | undefined> {
  return { description, schema: { type: "string" }, parse: ([text]) => text };
}

/** The parameters for the settings of a bucket that can also be changed later. */
export const CHANGEABLE_SETTINGS = {
  read: setting("The default consistency level of reads."),
  write: setting("The default consistency level of writes."),
  hedge: setting("When a slow read goes to one more replica, such as p95 or never."),
  hedgeBudget: setting("The most additional reads, in percent of all reads."),
  ttl: setting(`How long values live, or ${NO_TTL}.`),
} satisfies Record<Changeable, unknown>;

export type GivenSettings = Readonly<Record<Changeable, string | undefined>>;

/** The values of these parameters as a cluster file would have them. */
export function asInFile({ read, write, hedge, hedgeBudget, ttl }: GivenSettings) {
  const typed = (text: string | undefined) => (/^\d{1,9}(\.\d+)?$/.test(text ?? "") ? Number(text) : text);
  return {
    consistency: { read: typed(read), write: typed(write) },
    hedge: { after: hedge, budgetPercent: typed(hedgeBudget?.replace(/ ?%$/, "")) },
    ttl: ttl === NO_TTL ? undefined : ttl,
  };
}
