/**
 * The load generator against a fake server: every request that was due is counted. All delays are made by the server, so no
 * test needs a fast machine.
 */
import assert from "node:assert/strict";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { afterEach, test } from "node:test";
import { parseServerTiming } from "../../../src/client/values/values.js";
import { Generator } from "../../../src/testing/load/generator.js";
import { SCHEDULE_STREAM } from "../../../src/testing/load/metronome.js";
import { MIXES } from "../../../src/testing/load/mix.js";
import type { LoadPlan } from "../../../src/testing/load/plan.js";
import { poisson } from "../../../src/testing/load/plan.js";
import { LoadProcess } from "../../../src/testing/load/process.js";
import { allErrors, type LoadReport, merged } from "../../../src/testing/load/report.js";
import { hedgesAmong, NEVER_SENT, NO_RESPONSE } from "../../../src/testing/load/sender.js";
import { SeededRandom } from "../../../src/util/seeded-random.js";
import { problem } from "../../cli/harness.js";

type Handler = (request: IncomingMessage, response: ServerResponse) => void;

const servers: Server[] = [];
afterEach(async () => {
  for (const server of servers.splice(0)) {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  }
});

async function serve(handler: Handler): Promise<string> {
  const server = createServer((request, response) => {
    request.resume().on("end", () => handler(request, response));
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function planFor(url: string, changed: Partial<LoadPlan> = {}): LoadPlan {
  return {
    urls: [url],
    bucket: "bench",
    keys: 100,
    distribution: "uniform",
    valueBytes: 20,
    readShare: 1,
    via: "http",
    readLevel: "QUORUM",
    writeLevel: "ALL",
    arrivals: { kind: "poisson", perSecond: 200 },
    lastingMs: 500,
    timeoutMs: 30_000,
    underWayMax: 16,
    seed: "test",
    ...changed,
  };
}

/** The report of a plan with one side, with its histograms and errors as objects. */
async function outcomeOf(generator: Generator) {
  const [report] = (await generator.run()) as [LoadReport];
  return { ...report, reads: merged(report.readRounds), writes: merged([report.writes]), errors: allErrors([report]) };
}

test("a stall counts for all requests that were due during it, not only for those under way", async () => {
  const STALL_MS = 300;
  let asked = 0;
  let held: Array<() => void> | undefined;
  const url = await serve((_request, response) => {
    asked++;
    if (asked === 20) {
      held = [];
      setTimeout(() => {
        for (const respond of held ?? []) respond();
        held = undefined;
      }, STALL_MS);
    }
    const respond = () => response.end();
    if (held === undefined) respond();
    else held.push(respond);
  });
  // A closed loop with two connections would have measured only two slow requests.
  const generator = new Generator(planFor(url, { underWayMax: 2, lastingMs: 1000 }));
  const { reads, answered, errors } = await outcomeOf(generator);
  assert.deepEqual([answered, errors.size], [reads.count, 0]);
  const shareAbove = reads.steps().findLast(({ ms }) => ms < STALL_MS / 3)?.shareAbove ?? 1;
  // At 200 requests a second, 40 are due in two thirds of the stall.
  assert.ok(shareAbove * reads.count > 25, `${shareAbove * reads.count} of ${reads.count} were slow`);
});

test("sides alternate on one schedule, without a wait for responses, and the warm-up does not count", async () => {
  const schedule = poisson(new SeededRandom("test").fork(SCHEDULE_STREAM), 20, 3000);
  const due: number[] = [];
  for (let dueMs = schedule.next(0); dueMs !== undefined; dueMs = schedule.next(0)) due.push(Math.floor(dueMs / 1000));
  const [warmUp, hedged, floor] = [0, 1, 2].map((slot) => due.filter((each) => each === slot).length) as number[];
  const held: ServerResponse[] = [];
  const policies: Array<string | undefined> = [];
  const url = await serve((request, response) => {
    policies.push(/hedge=(\w+)/.exec(request.url ?? "")?.[1]);
    response.setHeader(
      "Server-Timing",
      'n1;dur=1;desc="self same", n2;dur=1;desc="first same", n3;start=2;desc="late pending"',
    );
    // No request gets a response before the last one has arrived.
    if (held.push(response) === Number(warmUp) + Number(hedged)) for (const each of held) each.end();
  });
  const plan = planFor(url, {
    sides: [{ kind: "cluster", hedge: "never" }, { kind: "cluster", hedge: "p95" }, { kind: "floor" }],
    slots: [
      { side: 0, round: undefined },
      { side: 1, round: 0 },
      { side: 2, round: 0 },
    ],
    arrivals: { kind: "poisson", perSecond: 20 },
    lastingMs: 3000,
    underWayMax: 1000,
  });
  const reports = await new Generator(plan).run();
  assert.deepEqual(
    reports.map(({ answered, nodeHedges }) => [answered, nodeHedges]),
    [
      [0, 0],
      [hedged, hedged],
      [floor, 0],
    ],
  );
  assert.equal(policies.filter((policy) => policy === "never").length, warmUp);
});

test("a hedge counts whether or not its spare has replied, a spare for a failed replica does not", () => {
  const count = (...calls: string[]) =>
    hedgesAmong(parseServerTiming(calls.map((call) => `n;desc="${call}"`).join(", ")));
  assert.equal(count("self same", "first same"), 0);
  assert.equal(count("self same", "late pending", "hedge same"), 1);
  assert.equal(count("self same", "first same", "late pending"), 1);
  assert.equal(count("self same", "first behind", "hedge same"), 1);
  assert.equal(count("self same", "first failed", "hedge same"), 0);
});

test("errors are counted by code, and requests without a response count with the time that they waited", async () => {
  const url = await serve((request, response) => {
    const key = Number(/murmur-bench-(\d+)\?/.exec(request.url ?? "")?.[1]);
    if (key < 3) problem(response, 503, "unavailable");
    else if (key < 5) problem(response, 504, "timeout");
    else if (key < 6) response.writeHead(502).end("<html>");
    else if (key < 7) response.destroy();
    else if (key < 9) return;
    else response.writeHead(204).end();
  });
  const generator = new Generator(planFor(url, { keys: 20, arrivals: { kind: "each" }, timeoutMs: 1500 }));
  const { writes, reads, errors, answered } = await outcomeOf(generator);
  assert.deepEqual(Object.fromEntries(errors), {
    unavailable: 3,
    timeout: 2,
    "status 502": 1,
    ECONNRESET: 1,
    [NO_RESPONSE]: 2,
  });
  assert.deepEqual([answered, writes.count, reads.count], [11, 11 + 2 + 2, 0]);
});

test("no more requests are under way than allowed, and all that were due are counted", async () => {
  let underWay = 0;
  let most = 0;
  const waiting: ServerResponse[] = [];
  const url = await serve((_request, response) => {
    most = Math.max(most, ++underWay);
    waiting.push(response);
    response.on("close", () => underWay--);
  });
  const generator = new Generator(planFor(url, { underWayMax: 3, timeoutMs: 50, lastingMs: 300 }));
  const { reads, errors, answered } = await outcomeOf(generator);
  assert.equal(answered, 0);
  assert.ok(most > 0 && most <= 3);
  const schedule = poisson(new SeededRandom("test").fork(SCHEDULE_STREAM), 200, 300);
  let due = 0;
  while (schedule.next(0) !== undefined) due++;
  assert.deepEqual([reads.count, (errors.get(NO_RESPONSE) ?? 0) + (errors.get(NEVER_SENT) ?? 0)], [due, due]);
});

test("an idle connection that the node has closed causes no error", async () => {
  let closed = 0;
  const url = await serve((request, response) => {
    response.end();
    closed++;
    setTimeout(() => request.socket.destroy(), 1);
  });
  const generator = new Generator(planFor(url, { arrivals: { kind: "each" }, keys: 30, underWayMax: 1 }));
  const { answered, errors } = await outcomeOf(generator);
  assert.deepEqual([answered, [...errors]], [30, []]);
  assert.ok(closed >= 30);
});

test("the same seed gives the same requests, another seed gives others", async () => {
  const asked: string[][] = [];
  const url = await serve((request, response) => {
    asked.at(-1)?.push(`${request.method} ${request.url}`);
    response.end();
  });
  for (const seed of ["one", "one", "other"]) {
    asked.push([]);
    await new Generator(planFor(url, { seed, readShare: 0.5, lastingMs: 200, underWayMax: 1 })).run();
  }
  const [first, again, other] = asked as [string[], string[], string[]];
  assert.deepEqual(again, first);
  assert.notDeepEqual(other, first);
  assert.ok(first.some((line) => /^GET \/v1\/buckets\/bench\/keys\/murmur-bench-\d+\?r=QUORUM$/.test(line)));
  assert.ok(first.some((line) => /^PUT \/v1\/buckets\/bench\/keys\/murmur-bench-\d+\?w=ALL$/.test(line)));
});

/** The requests of a mix, one after the other, as method and rank. */
async function requestsOf(mix: string) {
  const asked: [method: string, rank: number][] = [];
  const url = await serve((request, response) => {
    if (asked.push([request.method as string, Number(/bench-(\d+)/.exec(request.url as string)?.[1])]) === 200)
      generator.stop();
    response.end();
  });
  const closed = { arrivals: { kind: "closed" }, underWayMax: 1, lastingMs: 60_000, distribution: "zipfian" } as const;
  const generator = new Generator(planFor(url, { ...MIXES[mix], ...closed }));
  return { asked, ...(await outcomeOf(generator)) };
}

test("YCSB's D inserts new keys, and reads the latest most often", async () => {
  let latest = 99;
  let latestReads = 0;
  for (const [method, rank] of (await requestsOf("D")).asked) {
    if (method === "PUT") assert.equal(rank, ++latest);
    else if (rank === latest) latestReads++;
    assert.ok(rank <= latest && rank > latest - 100);
  }
  assert.ok(latest > 102 && latestReads > 20, `${latest}, ${latestReads}`);
});

test("YCSB's F reads a key before it writes it, and times both as one write", async () => {
  const { asked, reads, writes } = await requestsOf("F");
  for (const [index, [method, rank]] of asked.entries()) {
    if (method === "PUT") assert.deepEqual(asked[index - 1], ["GET", rank]);
  }
  assert.ok(writes.count > 40);
  assert.equal(reads.count + 2 * writes.count, asked.length);
});

test("with `each`, every key is written once, with a value of the right length", async () => {
  const keys: string[] = [];
  const url = await serve((request, response) => {
    assert.deepEqual([request.method, request.headers["content-length"]], ["PUT", "20"]);
    keys.push(request.url as string);
    response.end();
  });
  await new Generator(planFor(url, { arrivals: { kind: "each" }, keys: 50 })).run();
  assert.deepEqual([keys.length, new Set(keys).size], [50, 50]);
});

test("a load process runs one plan after another, and reports progress and results", async () => {
  const url = await serve((_request, response) => response.end());
  const load = new LoadProcess();
  try {
    const filled = await load.run(planFor(url, { arrivals: { kind: "each" } }));
    assert.deepEqual([filled.answered, merged([filled.writes]).count], [100, 100]);
    let progressed = 0;
    const report = await load.run(planFor(url, { lastingMs: 600 }), ({ answered }) => {
      progressed = answered;
    });
    assert.ok(progressed > 0);
    assert.equal(merged(report.readRounds).count, report.answered);
    assert.equal(merged([report.waits]).count, report.answered);
    assert.deepEqual([...allErrors([filled, report])], []);
    assert.ok(report.cpuMicros > 0 && report.loopLagMs >= 0 && report.seconds >= 0.5);
  } finally {
    await load.close();
  }
});

test("a run that is stopped early still reports its results", async () => {
  const load = new LoadProcess();
  let isAsked = false;
  const url = await serve((_request, response) => {
    response.end();
    if (!isAsked) load.stop();
    isAsked = true;
  });
  try {
    const report = await load.run(planFor(url, { lastingMs: 3_600_000 }));
    assert.ok(report.answered > 0);
  } finally {
    await load.close();
  }
});

test("errors of several runs are added up, the most frequent first", () => {
  const errors = (...list: Array<[string, number]>) => ({ errors: list });
  const all = allErrors([errors(["timeout", 1], ["unavailable", 2]), errors(["timeout", 5])]);
  assert.deepEqual(
    [...all],
    [
      ["timeout", 6],
      ["unavailable", 2],
    ],
  );
});
