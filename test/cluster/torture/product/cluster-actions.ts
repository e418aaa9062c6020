/** What an operator does to the nodes: edits of the cluster file, changes of the members, the upgrade, tokens and repairs. */
import { MurmurError } from "../../../../src/client/client.js";
import { happens, pick, type SeededRandom, shuffled } from "../../../../src/util/seeded-random.js";
import { drop, recreate } from "./bucket-actions.js";
import {
  type Bucket,
  bearsFewerReplicas,
  drawDeclaration,
  drawKind,
  fewerReplicasIn,
  kindOf,
  newSettings,
  REPLICAS,
  replicationOf,
  type Settings,
  TABLE,
} from "./buckets.js";
import type { Doors } from "./doors.js";
import type { Operator, Order } from "./operator.js";
import { expectTokens } from "./settings-check.js";
import { type Site, Violation } from "./site.js";

const WHOLE_MS_MAX = 90_000;
const SHARES = {
  declaredAgain: 0.7,
  editedLine: 0.9,
  removedLine: 0.5,
  otherType: 0.15,
  allAtOnce: 0.6,
  dead: 0.3,
  replaced: 0.3,
};

/**
 * Adds, changes or removes the lines of buckets. A restart takes long, so one edit is about several. Some lines would change
 * a type: `config check` must refuse them, and they are undone.
 */
export async function edit(operator: Operator): Promise<void> {
  const { random, site } = operator;
  const edited: Bucket[] = [];
  for (const bucket of site.buckets.values()) {
    const isDrawn = bucket === operator.bucket || happens(random, SHARES.editedLine);
    if (!isDrawn || bucket.name === TABLE || bucket.settings.isDropped) continue;
    const settings = withOtherLine(random, bucket);
    await operator.workloads.keepKeyIn(bucket, random);
    if (kindOf(settings) === kindOf(bucket.settings)) edited.push({ ...bucket, settings });
    else if ((await refusalOf(operator, [{ ...bucket, settings }])) === undefined) {
      throw new Violation(`config check: it lets ${bucket.name} change its type, to ${JSON.stringify(settings)}`);
    }
  }
  await applyEdit(operator, edited);
}

function withOtherLine(random: SeededRandom, bucket: Bucket): Settings {
  const before = bucket.settings;
  const kind = happens(random, SHARES.otherType) ? drawKind(random) : kindOf(before);
  // Only a change of the layout gives a bucket with keys another replication.
  const replication = replicationOf(before);
  const isRemoved =
    before.declared !== undefined && before.created?.replication === replication && happens(random, SHARES.removedLine);
  const declared = isRemoved ? undefined : { ...drawDeclaration(random, bucket, kind), replication };
  // What the file no longer declares ends, and what a command has made stays.
  const has = (feature: "hasFeed" | "hasIndex") =>
    declared?.[feature] === true || (before[feature] === true && !before.declared?.[feature]);
  return { ...before, declared, hasFeed: has("hasFeed"), hasIndex: has("hasIndex") };
}

/** Gives a declared bucket another type, by the steps of docs/buckets.md. */
export async function retype(operator: Operator): Promise<void> {
  const { bucket, random } = operator;
  if (bucket.settings.declared === undefined) {
    return happens(random, SHARES.declaredAgain) ? declareAgain(operator) : recreate(operator);
  }

  // A declared bucket keeps its replication through a drop.
  const replication = replicationOf(bucket.settings);
  let kind = drawKind(random, kindOf(bucket.settings));
  while (replication === fewerReplicasIn(bucket.regions) && !bearsFewerReplicas(kind))
    kind = drawKind(random, kindOf(bucket.settings));
  const settings = newSettings("declared", { ...drawDeclaration(random, bucket, kind), replication });
  await operator.workloads.without([bucket.name], async () => {
    await drop(operator);
    await applyEdit(operator, [{ ...bucket, settings }]);
  });
}

/** Drops a bucket that has no line, and gives it one while its programs go on. They take it for one of registers. */
async function declareAgain(operator: Operator): Promise<void> {
  const { bucket, random } = operator;
  await drop(operator);
  const declaration = drawDeclaration(
    random,
    bucket,
    pick(random, ["register", "register", "siblings", "agreed"] as const),
  );
  const declare = () => applyEdit(operator, [{ ...bucket, settings: newSettings("declared", declaration) }]);
  // Redis' clients cannot use siblings. The new file has no rule for their keys, which then go to the default bucket.
  await (declaration.kind === "siblings" ? operator.workloads.without([bucket.name], declare, "redis") : declare());
}

async function applyEdit(operator: Operator, edited: readonly Bucket[]): Promise<void> {
  const { site } = operator;
  await site.until("config check", () => refusalOf(operator, edited));
  const change = async ([first, ...others]: readonly Bucket[]): Promise<void> =>
    first === undefined
      ? roll(operator)
      : operator.change(first.settings, () => change(others), site.bucket(first.name));
  await change(edited);
}

/** Writes the cluster file with these settings, and returns what `murmur config check` has against it. */
async function refusalOf({ site, random }: Operator, edited: readonly Bucket[]): Promise<string | undefined> {
  site.writeFile(edited);
  try {
    await site.anyDoors(random).command("config check");
    return undefined;
  } catch (error) {
    if (error instanceof MurmurError) return error.detail;
    throw error;
  }
}

/** Restarts the nodes one after the other, or all at once. */
async function roll(operator: Operator): Promise<void> {
  const { site, random } = operator;
  if (happens(random, SHARES.allAtOnce)) return operator.acting(() => restart(site, site.cluster.ids));
  for (const id of shuffled(random, site.cluster.ids)) await operator.acting(() => restart(site, [id]));
}

export async function restart(site: Site, ids: readonly string[], whileStopped = async () => {}): Promise<void> {
  const { cluster } = site;
  await Promise.all(ids.map((id) => cluster.member(id).stop()));
  await whileStopped();
  await Promise.all(ids.map((id) => cluster.start(id)));
  await expectWhole(site);
}

export async function expectWhole({ cluster }: Site): Promise<void> {
  const lack = await cluster.whole(WHOLE_MS_MAX);
  if (lack !== undefined || cluster.violations.length > 0) throw new Violation(`not whole: ${lack}`);
}

export async function upgrade(operator: Operator): Promise<void> {
  const { site } = operator;
  for (const id of site.cluster.ids) {
    const member = site.cluster.member(id);
    if (member.earlierRelease === undefined) continue;
    const install = async () => {
      member.earlierRelease = undefined;
    };
    await operator.acting(() => restart(site, [id], install));
  }
  if (!site.script.hasArchive || site.isArchiving) return;
  site.isArchiving = true;
  site.writeFile();
  await roll(operator);
}

/** Adds a spare node, or lets it take the place of a member. */
export async function addNode(operator: Operator): Promise<void> {
  const { site, random } = operator;
  const { cluster } = site;
  const spares = [...cluster.members.values()].filter(({ id }) => !cluster.ids.includes(id));
  if (spares.length === 0) return removeNode(operator);
  const { id: node, datacenter } = pick(random.fork("spare"), spares);
  const member = happens(random, SHARES.replaced) ? pick(random, cluster.idsIn(datacenter)) : undefined;
  operator.say(`${node} joins${member === undefined ? "" : ` in the place of ${member}`}`);
  site.backup = undefined;
  cluster.ids = [...cluster.ids, node];
  site.writeFile();
  await cluster.start(node);
  if (member === undefined) {
    return changeLayout(operator, { joins: node }, [
      (doors) => doors.command("layout add", [node]),
      (doors) => doors.http("POST /v1/layout/add", { query: { node } }),
    ]);
  }
  await changeLayout(operator, { joins: node, leaves: member }, [
    (doors) => doors.command("layout replace", [member, node]),
    (doors) => doors.http("POST /v1/layout/replace", { query: { member, node } }),
  ]);
}

/** Removes a member, running or dead. The smallest cluster grows first. */
export async function removeNode(operator: Operator): Promise<void> {
  const { site, random } = operator;
  if (removableIn(site).length === 0) await addNode(operator);
  if (removableIn(site).length === 0) return;
  const node = pick(random, removableIn(site));
  const isDead = happens(random, SHARES.dead);
  operator.say(`${node} leaves${isDead ? " as dead" : ""}`);
  site.backup = undefined;
  if (isDead) await site.cluster.member(node).kill();
  await changeLayout(operator, { leaves: node }, [
    (doors) => doors.command("layout remove", [node]),
    (doors) => doors.http("POST /v1/layout/remove", { query: { node } }),
  ]);
}

/** The members of the datacenters that have more nodes than replicas. */
function removableIn({ cluster, script }: Site): string[] {
  return cluster.ids.filter((id) => {
    const { datacenter } = cluster.member(id);
    return cluster.idsIn(datacenter).length > (script.regions?.nodes[datacenter] ?? REPLICAS);
  });
}

async function changeLayout(
  operator: Operator,
  { joins, leaves }: { readonly joins?: string; readonly leaves?: string },
  stagings: readonly Order[],
): Promise<void> {
  const { site } = operator;
  const { cluster } = site;
  await operator.order(stagings, { endsWith: /already|staged/ });
  const commits: Order[] = [(doors) => doors.command("layout commit"), (doors) => doors.http("POST /v1/layout/commit")];
  await operator.order(commits, { endsWith: /nothing is staged|under way/ });
  const staying = cluster.ids.filter((id) => id !== leaves);
  type Layout = { settled: boolean; waitsFor: object[]; members: { node: string; role: string }[] };
  const complaintOf = async (doors: Doors) => {
    const { settled, waitsFor, members } = await doors.http<Layout>("GET /v1/layout");
    const ids = members.filter(({ role }) => role === "member").map(({ node }) => node);
    const isDone = settled && !ids.includes(leaves as string) && (joins === undefined || ids.includes(joins));
    return isDone ? undefined : `the members are ${ids}, and the change waits for ${JSON.stringify(waitsFor)}`;
  };
  for (const id of staying) await operator.acting(() => site.until("layout", () => complaintOf(site.doorsOf(id))));
  if (leaves !== undefined) {
    cluster.ids = staying;
    site.writeFile();
    const member = cluster.member(leaves);
    await member.stop();
    member.wipe();
    member.earlierRelease = undefined;
  }
  await expectWhole(site);
}

/** Creates a token, and revokes half of them at once. Each attempt has a new name, since a name is given out only once. */
export async function token(operator: Operator): Promise<void> {
  const { site, random } = operator;
  const nextName = () => `program-${site.nextId()}`;
  type Created = { readonly id: string; readonly token: string };
  const { id, token: secret } = (await operator.order<Created>([
    (doors) => doors.http("POST /v1/tokens", { query: { id: nextName(), role: "read" } }),
    async (doors) => JSON.parse((await doors.command("token create", [nextName(), "--role", "read"])).stdout),
  ])) as Created;
  const known = { secret, isRevoked: false };
  site.tokens.set(id, known);
  await expectTokens(site);
  if (happens(random, 0.5)) return;
  const revocations: Order[] = [
    (doors) => doors.http("DELETE /v1/tokens/{id}", { path: [id] }),
    (doors) => doors.command("token revoke", [id]),
  ];
  await operator.order(revocations, { endsWith: /not-found|revoked/ });
  known.isRevoked = true;
  await expectTokens(site);
}

export async function repair(operator: Operator): Promise<void> {
  await operator.order([(doors) => doors.command("repair"), (doors) => doors.command("hints", ["--wait"])]);
}
