/** One node runs for a while with a cluster file that contradicts the others about a bucket. That must cost no key. */
import { setTimeout as sleep } from "node:timers/promises";
import { between, happens, pick, type Random } from "../../../../src/util/seeded-random.js";
import { afterDrop, drop, orderDrop } from "./bucket-actions.js";
import {
  type Bucket,
  type Declaration,
  drawKind,
  fewerReplicasIn,
  kindOf,
  msOf,
  replicationOf,
  traitsOf,
  ttlOf,
} from "./buckets.js";
import { restart } from "./cluster-actions.js";
import type { Operator } from "./operator.js";

const SHARES = { dropBefore: 0.5, dropMeanwhile: 0.25, stall: 0.4, missingLine: 0.5, otherReplication: 0.3 };
const STRAY_MS = { least: 1000, most: 2000 };
/** After this time the node takes its stalled peers for dead, and is left to its own file. */
const STALL_MS = 4000;

export async function strayFile(operator: Operator): Promise<void> {
  const { site, bucket, random } = operator;
  const { cluster } = site;
  const isDeclared = bucket.settings.declared !== undefined;
  if (isDeclared && happens(random, SHARES.dropBefore)) await drop(operator);
  // A line may give an empty bucket another type.
  await operator.workloads.keepKeyIn(bucket, random);

  const member = cluster.member(pick(random, cluster.ids));
  const stray = { ...bucket.settings, declared: drawStrayLine(random, bucket) };
  const dropsMeanwhile = isDeclared && happens(random, SHARES.dropMeanwhile);
  operator.say(`${member.id} gets a file in which ${bucket.name} has the line ${JSON.stringify(stray.declared)}`);
  for (const settings of [stray, ...(dropsMeanwhile ? [afterDrop(stray)] : [])])
    bucket.model.beginTtl(msOf(ttlOf(settings)));

  await operator.change(dropsMeanwhile ? afterDrop(bucket.settings) : bucket.settings, async () => {
    await member.stop();
    member.ownFile = `${cluster.file}.${member.id}.yaml`;
    site.writeFile([{ ...bucket, settings: stray }], member.ownFile);
    await cluster.start(member.id);
    await operator.workloads.tryWrite(bucket, member.id, "QUORUM", random.fork("write"));

    if (dropsMeanwhile) await orderDrop(operator);
    if (happens(random, SHARES.stall)) await stallAllBut(operator, member.id);
    await operator.acting(() => sleep(between(random, STRAY_MS.least, STRAY_MS.most)));

    member.ownFile = undefined;
    await restart(site, [member.id]);
  });
}

function drawStrayLine(random: Random, { settings, regions }: Bucket): Declaration | undefined {
  if (settings.declared !== undefined && happens(random, SHARES.missingLine)) return undefined;
  const line = { kind: kindOf(settings), replication: replicationOf(settings), hasFeed: false, hasIndex: false };
  if (happens(random, SHARES.otherReplication)) {
    return { ...line, replication: line.replication === undefined ? fewerReplicasIn(regions) : undefined };
  }

  // The file must keep the bucket's rule for Redis' clients, whose keys would otherwise go to another bucket.
  for (;;) {
    const kind = drawKind(random, line.kind);
    if (traitsOf(kind).redisShapes || !traitsOf(line.kind).redisShapes) return { ...line, kind };
  }
}

async function stallAllBut(operator: Operator, id: string): Promise<void> {
  const { site, bucket, workloads, random } = operator;
  const others = site.cluster.ids.filter((each) => each !== id).map((each) => site.cluster.member(each));
  operator.say(`all nodes but ${id} stall`);
  for (const other of others) other.pause();
  await sleep(STALL_MS);
  await workloads.tryWrite(bucket, id, "ONE", random);
  for (const other of others) other.resume();
}
