/**
 * What an open dashboard costs: requests a second with and without it.
 *
 * A browser on the same machine takes CPU time from the nodes, which one elsewhere does not. So there are two variants:
 * the page's requests alone, and the page in Chromium, where that is installed. They take turns with no page at all.
 */
import type { Browser } from "playwright-core";
import { openTab, skip, startBrowser } from "../../test/web/browser.js";
import { closedLoop, type Load, withConnections } from "../shared/closed-loop.js";
import { closingAfter } from "../shared/closing.js";
import { benchCluster, portsOf } from "../shared/cluster.js";
import type { BenchOptions, Result } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";

type Close = () => Promise<void>;

interface Arm {
  readonly page: string;
  open(url: string): Promise<Close>;
  readonly rounds: Load[];
}

const NODES = 3;
const CONNECTIONS = 64;
const KEYS = 5000;
const NONE = "none";
const OF_NONE = "of none";
const VALUE = "v".repeat(100);

export async function run({ quick, tiny, onProgress: say = () => {} }: BenchOptions): Promise<Result> {
  const [rounds, roundMs] = tiny ? [1, 30] : quick ? [2, 1000] : [8, 2000];
  return closingAfter(async (keep) => {
    say("starting the cluster");
    const cluster = await benchCluster(keep, { nodes: NODES, partitions: 1024 });
    const browser = skip === false && !tiny ? keep(await startBrowser()) : undefined;
    const arms: Arm[] = [
      { page: NONE, open: async () => async () => {}, rounds: [] },
      { page: "its requests alone", open: askAsPage, rounds: [] },
    ];
    if (browser) arms.push({ page: "in Chromium, on this machine", open: (url) => show(browser, url), rounds: [] });
    const load = () =>
      withConnections(portsOf(cluster)[0] as number, CONNECTIONS, (all) => closedLoop(all, next, roundMs));
    for (let round = 0; round < Math.min(2, rounds); round++) await load();
    for (let round = 0; round < rounds; round++) {
      say(`round ${round + 1} of ${rounds}`);
      for (const arm of round % 2 === 0 ? arms : arms.toReversed()) {
        const close = await arm.open(cluster.urls[0] as string);
        arm.rounds.push(await load());
        await close();
      }
    }
    return resultOf(arms, `${rounds} alternating rounds of ${roundMs} ms`);
  });
}

let sent = 0;

/** Writes all keys first. Then one request in ten is a write. */
function next(): string {
  const isWrite = sent < KEYS || sent % 10 === 0;
  const key = sent < KEYS ? sent : Math.floor(Math.random() * KEYS);
  sent++;
  const head = `${isWrite ? "PUT" : "GET"} /v1/buckets/values/keys/key-${key}?timeout=30s HTTP/1.1\r\nHost: 127.0.0.1\r\n`;
  return isWrite ? `${head}Content-Length: ${VALUE.length}\r\n\r\n${VALUE}` : `${head}\r\n`;
}

/** The stream, and the two reports that the first screen asks for every 5 s. Here they come once in each round. */
async function askAsPage(url: string): Promise<Close> {
  const stop = new AbortController();
  const { body } = await fetch(`${url}/v1/cluster/events`, { signal: stop.signal });
  const reading = body?.pipeTo(new WritableStream()).catch(() => {});
  const reports = ["top", "conflicts"].map(async (name) => (await fetch(`${url}/v1/cluster/${name}`)).text());
  return async () => {
    await Promise.all(reports);
    stop.abort();
    await reading;
  };
}

async function show(browser: Browser, url: string): Promise<Close> {
  const { page } = await openTab(browser, url);
  await page.locator("canvas").waitFor();
  return () => page.context().close();
}

function resultOf(arms: readonly Arm[], plan: string): Result {
  const ratesOf = (arm?: Arm) => arm?.rounds.map(({ perSecond }) => perSecond) ?? [];
  return {
    name: "dashboard",
    command: "npm run bench -- dashboard",
    title: `Requests at QUORUM with and without an open dashboard, ${NODES} nodes`,
    columns: [{ name: "page", isLabel: true }, { name: "requests/s" }, { name: OF_NONE }],
    rows: arms.map((arm) => ({
      page: arm.page,
      "requests/s": spreadOf(ratesOf(arm)),
      [OF_NONE]: ratioSpread(ratesOf(arm), ratesOf(arms[0])),
    })),
    notes: [
      `${CONNECTIONS} connections in a closed loop to the node of the page; 90 % reads, of ${KEYS} keys of ${VALUE.length} bytes.`,
      `${plan}; median (least - most). The ratio is of neighbouring rounds.`,
    ],
    charted: OF_NONE,
    reference: NONE,
  };
}
