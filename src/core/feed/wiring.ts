/**
 * The wiring of the feeds: this node's journals and their upkeep, and the coordinator of readers.
 */

import type { DynamoCore } from "../dynamo-core.js";
import type { NodeId } from "../ports.js";
import { publicNameOf } from "../ring/generations.js";
import { Feeds } from "./feed.js";
import { JournalResponses } from "./journal-responses.js";
import { JournalUpkeep } from "./journal-upkeep.js";
import { Journals } from "./journals.js";

export interface FeedDeps {
  readonly journals: Journals;
  readonly responses: JournalResponses;
  readonly upkeep: JournalUpkeep;
  readonly readers: Feeds;
}

export function openFeeds(core: DynamoCore): FeedDeps {
  const { world, limits, ring, config, self, isAlive, latticeOf } = core;
  const { incarnation, local, network, coordinators } = core;
  const { hybridClock, readiness, horizon } = incarnation;
  const { replica, entryAges } = local;
  const shared = { world, limits, ring, replica, readiness, horizon, entryAges };
  const journals = new Journals({
    ...shared,
    storage: world.storage,
    clock: world.clock,
    log: world.log,
    latticeOf,
    hasClientStamps: (bucket) => (config.buckets.get(publicNameOf(bucket)) ?? config.defaults).clientStamps,
    onEntry: (feed, key) => responses.onEntry(feed, key),
  });
  const responses: JournalResponses = new JournalResponses({ ...shared, journals, hybridClock });
  const isReady = (member: NodeId) =>
    member === self ? readiness.rebuilding === 0 : network.peers.readyPartitionsOf(member)?.length === 0;
  const upkeep = new JournalUpkeep({ ...shared, jobs: core.jobs, journals, isAlive, isReady });
  const { many, lists, everyNode } = coordinators;
  core.derived.add(journals);
  journals.follow();
  const readers = new Feeds({ many, lists, everyNode, ring, config, isCalm: () => upkeep.isCalm });
  return { journals, responses, upkeep, readers };
}
