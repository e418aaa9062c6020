/** What a datacenter must keep when it is cut off from the others, and what the others keep when its nodes are down. */
import { setTimeout as sleep } from "node:timers/promises";
import { pick } from "../../../../src/util/seeded-random.js";
import { expectWhole, restart } from "./cluster-actions.js";
import { documentOf } from "./entries.js";
import type { Operator } from "./operator.js";
import { ABROAD, HOME } from "./regions.js";
import { all } from "./requests.js";
import { MARK } from "./residency.js";
import { type Saved, Service } from "./service.js";
import { expectSameStep } from "./settings-check.js";
import { Violation } from "./site.js";

/** Well within this time the nodes take each other for dead. */
const CUT_MS = 5000;
/** So many keys lie in enough partitions that each node is a replica of some, and keeps the hints of some. */
const PEOPLE = 8;

/** The cut begins at once, so that the next steps meet it. */
export async function cutRegion(operator: Operator): Promise<void> {
  await duringCut(operator, pick(operator.random, operator.site.datacenters), () => sleep(CUT_MS));
  await expectWhole(operator.site);
}

async function duringCut<Result>(operator: Operator, datacenter: string, work: () => Promise<Result>): Promise<Result> {
  const { cluster } = operator.site;
  operator.say(`${datacenter} is cut off`);
  const heal = await cluster.cutOff(cluster.idsIn(datacenter));
  const result = await operator.acting(work);
  operator.say(`${datacenter} is connected again`);
  await heal();
  return result;
}

/** While one datacenter is cut off, a service starts and works in each of them. All catch up afterwards. */
export async function workInCut(operator: Operator): Promise<void> {
  const { site, random } = operator;
  if (site.excuses("region alone")) return cutRegion(operator);

  const tenant = `tenant${site.nextId()}/`;
  const servicesOf = () => site.datacenters.map((datacenter) => new Service(operator, datacenter, tenant));
  const running = servicesOf();
  const home = running.find(({ datacenter }) => datacenter === HOME) as Service;
  await startAll(operator, running);
  await home.insist("login", "put", (db) => db.bucket("logins").put(tenant, "ada"));
  for (const service of running) service.follow();
  await Promise.all(running.map(async (service) => service.expectInFeed(await service.save())));

  const started = servicesOf();
  const saved = await duringCut(operator, pick(random, site.datacenters), async () => {
    const [saved] = await Promise.all([
      Promise.all(started.map((service, at) => workAlone(service, running[at] as Service))),
      pay(home, operator),
      home.insist("login", "delete", (db) => db.bucket("logins").delete(tenant)),
    ]);
    await Promise.all(running.map((service) => expectNoGuess(service, tenant, saved)));
    return saved;
  });

  // Nothing waits for the nodes to meet again, so a session may be ahead of its new datacenter.
  const catchUp = async (service: Service, each: Saved) => {
    await service.insist("moved session", "session", (db) => service.visit(db, each));
    await Promise.all([service.expectInStore(each), service.expectInFeed(each)]);
  };
  await Promise.all(running.flatMap((service) => saved.map((each) => catchUp(service, each))));
  await Promise.all([...running, ...started].map((service) => service.end()));
  await expectWhole(site);
  site.tally.count("regions: cuts with services");
}

async function startAll({ site }: Operator, services: readonly Service[]): Promise<void> {
  await Promise.all(services.map((service) => service.start()));
  await expectSameStep(site);
}

/** `running` has followed the feed since before the cut, and `service` starts in it. */
async function workAlone(service: Service, running: Service): Promise<Saved> {
  await service.start();
  service.follow();
  const saved = await service.save();
  await service.insist("local session", "session", (db) => service.visit(db, saved));
  await Promise.all([running.expectInFeed(saved), service.expectInFeed(saved), service.expectInWatch(saved)]);
  return saved;
}

/** A transaction of a regional bucket needs only that bucket's datacenter. */
function pay(service: Service, { site }: Operator): Promise<unknown> {
  const writes = ["ada", "bob"].map((name) => ({ bucket: "wallets", key: MARK + name, value: site.nextId() }));
  return service.insist("regional transaction", "transact", (db) => db.transact({ writes }));
}

/** What needs a datacenter that cannot be reached must fail, and must not make do with the local replicas. */
async function expectNoGuess(service: Service, tenant: string, saved: readonly Saved[]): Promise<void> {
  const [hasCaughtUp, named, usual, deleted] = await Promise.all([
    service.claimsToHaveCaughtUp(),
    service.attempt("get", (db) => db.bucket("logins").get(tenant, { consistency: "LOCAL_QUORUM" })),
    service.attempt("get", (db) => db.bucket("logins").get(tenant)),
    service.attempt("deleteAll", (db) => db.bucket("profiles").deleteAll({ prefix: `other ${tenant}` })),
    ...saved.map((each) => service.attempt("session", (db) => service.visit(db, each))),
  ]);
  if (hasCaughtUp) throw service.violation("feed", "it claims to have caught up without a datacenter");
  if (named !== undefined) throw service.violation("local agreed read", "a read at LOCAL_QUORUM was served");
  if (usual?.found) throw service.violation("revoked login", "a read has found it");
  if (deleted !== undefined) throw service.violation("deleteAll", "it has succeeded without a datacenter");
}

/** Stops one node at home, and then all nodes of another datacenter. */
export async function outage(operator: Operator): Promise<void> {
  const { site, random } = operator;
  const { cluster } = site;
  const stopped = pick(random, cluster.idsIn(HOME));
  if (site.excuses("region alone")) return operator.acting(() => restart(site, [stopped]));

  const tenant = `tenant${site.nextId()}/`;
  const home = new Service(operator, HOME, tenant);
  const abroad = new Service(operator, ABROAD, tenant);
  const moving = new Service(operator, ABROAD, tenant, [HOME]);
  await startAll(operator, [home, abroad, moving]);

  operator.say(`${stopped} is down`);
  await operator.acting(() =>
    restart(site, [stopped], async () => {
      await Promise.all([home, abroad].map((service) => writeAtHome(service, operator)));
      await deleteTenant(home, abroad, tenant);
      site.checkResidency();
    }),
  );
  if (!site.residency.isVisibleAtHome()) throw new Violation(`residency: the search finds nothing even in ${HOME}`);
  site.tally.count("regions: disks searched beside a node that is down");

  operator.say(`${ABROAD} is down`);
  await operator.acting(() =>
    restart(site, cluster.idsIn(ABROAD), async () => home.expectInStore(await moving.save())),
  );
  await expectReturn(operator, moving, abroad);
  await Promise.all([home, abroad, moving].map((service) => service.end()));
  site.tally.count("regions: clients that have fallen back and returned");
}

/** Under the defaults, a regional bucket takes calls from any datacenter. */
async function writeAtHome(service: Service, { site }: Operator): Promise<void> {
  const write = (bucket: string) => {
    const id = site.nextId();
    site.residency.noteValue(id);
    return service.insist("regional write", "put", (db) => db.bucket(bucket).put(MARK + id, documentOf(id)));
  };
  await Promise.all(["people", "wallets"].flatMap((bucket) => Array.from({ length: PEOPLE }, () => write(bucket))));
}

/** A `deleteAll` needs only a majority in each datacenter, and finds what any of them has just acknowledged. */
async function deleteTenant(home: Service, abroad: Service, prefix: string): Promise<void> {
  await Promise.all([home.save(), abroad.save()]);
  await home.insist("deleteAll", "deleteAll", (db) => db.bucket("profiles").deleteAll({ prefix }));
  for (const service of [home, abroad]) {
    const left = await service.insist("listing", "eachKey", (db) => all(db.bucket("profiles").eachKey({ prefix })));
    if (left.length > 0) throw service.violation("deleteAll", `it has left ${left}`);
  }
}

/** Across a cut, a write reaches the client's own datacenter only if the client is back there. */
async function expectReturn(operator: Operator, moving: Service, own: Service): Promise<void> {
  const { site } = operator;
  const complaintOf = async () => {
    const { key, value } = await moving.save();
    const found = await own.attempt("get", (db) => db.bucket("profiles").get(key));
    return found?.value === value ? undefined : `it does not write in ${own.datacenter} again`;
  };
  await duringCut(operator, own.datacenter, () => site.until("return of a client", complaintOf));
  await expectWhole(site);
}
