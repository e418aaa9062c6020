/** Checks that all nodes come to show the settings that a bucket or a table must have, and know the same tokens. */
import { isDeepStrictEqual } from "node:util";
import { MurmurError } from "../../../../src/client/client.js";
import {
  type Bucket,
  INDEX,
  kindOf,
  msOf,
  REPLICAS,
  replicationOf,
  type Settings,
  TABLE,
  traitsOf,
  ttlOf,
} from "./buckets.js";
import type { Doors } from "./doors.js";
import { type Regions, textOf } from "./regions.js";
import type { Site } from "./site.js";

export const TABLE_ARN = `arn:aws:dynamodb:local:123456789012:table/${TABLE}`;

type Listed = { bucket: string; settings: Record<string, { value: string; origin: string } | undefined> };
type Table = { TableStatus: string; GlobalSecondaryIndexes?: { IndexStatus: string }[] };

export async function expectSettings(site: Site, { name, regions, settings }: Bucket): Promise<void> {
  const expected = settings.isDropped
    ? undefined
    : name === TABLE
      ? expectedOfTable(settings)
      : expectedOf(settings, regions);
  // A bucket that only writes have made is known from the nodes' lists of stored buckets, unless those are too long.
  const mayBeUnlisted =
    site.script.listBounds !== undefined && name !== TABLE && !settings.declared && !settings.created;
  await site.until("settings", async () => {
    for (const id of site.cluster.ids) {
      const doors = site.doorsOf(id);
      const shown = await (name === TABLE ? shownOfTable(doors) : shownOf(doors, name));
      if (isDeepStrictEqual(shown, expected) || (shown === undefined && mayBeUnlisted)) continue;
      return `${id} shows ${name} as ${JSON.stringify(shown)}, not as ${JSON.stringify(expected)}`;
    }
    return undefined;
  });
}

export function expectSameStep(site: Site): Promise<void> {
  return site.until("topology", async () => {
    const stepAt = async (id: string) => (await site.doorsOf(id).http<{ step: number }>("GET /v1/cluster")).step;
    const steps = await Promise.all(site.cluster.ids.map(stepAt));
    return new Set(steps).size === 1 ? undefined : `the nodes are at the steps ${steps}`;
  });
}

export async function expectTokens(site: Site): Promise<void> {
  for (const [name, { secret, isRevoked }] of site.tokens) {
    for (const id of site.cluster.ids) {
      const doors = site.doors(`token ${name} at ${id}`, id, { token: secret });
      await site.until("tokens", async () => {
        const answer = await unless("unauthorized", doors.http("GET /v1/buckets"));
        return (answer === undefined) === isRevoked ? undefined : `${id} ${isRevoked ? "takes" : "refuses"} ${name}`;
      });
    }
  }
}

function expectedOf(settings: Settings, regions: Regions | undefined) {
  const { type, writes } = traitsOf(kindOf(settings)).settings;
  const { hasFeed = false, hasIndex = false, overrides } = settings;
  const replication = String(replicationOf(settings) ?? (regions ? textOf(regions.nodes) : REPLICAS));
  return { type, writes, replication, ttlMs: msOf(ttlOf(settings)), hedge: overrides?.hedge, hasFeed, hasIndex };
}

async function shownOf(doors: Doors, name: string): Promise<ReturnType<typeof expectedOf> | undefined> {
  const { buckets } = await doors.http<{ buckets: Listed[] }>("GET /v1/buckets");
  const settings = buckets.find(({ bucket }) => bucket === name)?.settings;
  if (settings === undefined) return undefined;
  return {
    type: settings.type?.value as string,
    writes: settings.writes?.value as "agreed" | undefined,
    replication: settings.replication?.value as string,
    ttlMs: msOf(settings.ttl?.value ?? "none"),
    hedge: settings.hedge?.origin === "set" ? settings.hedge.value : undefined,
    hasFeed: settings.feed?.value === "on",
    hasIndex: `indexes.${INDEX}` in settings,
  };
}

function expectedOfTable({ hasIndex = false, hasTimeToLive = false, hasTag = false }: Settings) {
  return { status: "ACTIVE", indexes: hasIndex ? ["ACTIVE"] : [], hasTimeToLive, hasTag };
}

async function shownOfTable(doors: Doors): Promise<ReturnType<typeof expectedOfTable> | undefined> {
  const input = { TableName: TABLE };
  const described = await unless("ResourceNotFoundException", doors.dynamodb<{ Table: Table }>("DescribeTable", input));
  if (described === undefined) return undefined;
  const { TableStatus: status, GlobalSecondaryIndexes = [] } = described.Table;
  const timeToLive = await doors.dynamodb("DescribeTimeToLive", input);
  const { Tags } = await doors.dynamodb<{ Tags: object[] }>("ListTagsOfResource", { ResourceArn: TABLE_ARN });
  const indexes = GlobalSecondaryIndexes.map(({ IndexStatus }) => IndexStatus);
  return { status, indexes, hasTimeToLive: JSON.stringify(timeToLive).includes("ENABLED"), hasTag: Tags.length > 0 };
}

/** Resolves to undefined if the call fails with this code. */
function unless<Answer>(code: string, call: Promise<Answer>): Promise<Answer | undefined> {
  return call.catch((error) =>
    error instanceof MurmurError && error.code === code ? undefined : Promise.reject(error),
  );
}
