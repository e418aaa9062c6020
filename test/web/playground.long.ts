/**
 * The playground of `murmur up` in a browser: each action, each lesson, and what it refuses.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { after, before, describe, test } from "node:test";
import type { Browser, Locator, Page } from "playwright-core";
import type { OwnersStatus } from "../../src/api/reports/reports.js";
import { LESSONS } from "../../src/cli/lessons/course/all.js";
import type { Scene } from "../../src/cli/playground/api.js";
import { list } from "../../src/util/words.js";
import { type Running, start } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { DETECTS_FAILURES } from "../patience.js";
import { ProcessCluster } from "../process-cluster.js";
import { openTab, skip, startBrowser, type Tab } from "./browser.js";

/** What comes true in each step, as a learner would pick it. */
const ANSWERS: Readonly<Record<string, readonly RegExp[]>> = {
  quorums: [/all three replicas/, /^Lisbon/, /refuses/, /is refused/, /^QUORUM/],
  sessions: [/^Lisbon/, /refuses/, /^one/],
  hints: [/succeeds/, /one for each/, /deliver their hints/, /^Oslo/],
  cart: [/neither/, /^both/, /^one/],
  hedging: [/^200 ms/, /a little more/, /slowest few/],
  repair: [/^two/, /^Oslo/, /^Oslo/],
  ring: [/a table names/, /a sixth/, /^one of its/],
  clocks: [/^3$/, /lists it/, /^4$/],
  once: [/^1$/, /^2$/, /^3$/],
  doubt: [/is up$/, /is down/, /nothing but time/, /depends/],
  locks: [/after a second/, /^Ada/, /^Ben/],
  agreement: [/all five/, /exactly one/, /^only/],
  transactions: [/^only/, /nobody/, /hers/],
  election: [/one elected/, /succeeds/, /learns/, /the three/],
};
/** A node's start takes long on a busy machine. */
const PATIENCE_MS = 90_000;

let cluster: ProcessCluster;
let up: Running;
let url: string;
let browser: Browser;
let tab: Tab;
let page: Page;

const button = (name: string) => page.getByRole("button", { name, exact: true });
const section = (name: string) => page.getByRole("region", { name, exact: true });
const rowOf = (id: string) => page.locator(".actor", { has: page.locator(".name b", { hasText: id }) });
const seen = (place: Locator, text: string | RegExp) => place.getByText(text).first().waitFor();

async function post(path: string, body: string, headers: Readonly<Record<string, string>> = {}): Promise<number> {
  const sent = request(`${url}${path}`, {
    method: "POST",
    headers: { "Content-Type": "application/json", ...headers },
  });
  const [response] = (await once(sent.end(body), "response")) as [IncomingMessage];
  return response.resume().statusCode as number;
}

async function lessonStates(): Promise<string[]> {
  const options = { method: "POST", headers: { "Content-Type": "application/json" }, body: "{}" };
  const { nodes } = (await (await fetch(`${url}/api/lesson/look`, options)).json()) as Scene;
  return nodes.map(({ state, apart }) => [state, ...apart].join(" "));
}

/** Clicks Write or Read until its outcome matches: the other nodes need a moment to notice a fault, or its end. */
async function send(verb: "Write" | "Read", level: string, outcome: RegExp): Promise<void> {
  await page
    .getByRole("group", { name: `Level of the ${verb.toLowerCase()}` })
    .getByLabel(level)
    .check();
  const attempt = async () => {
    await Promise.all([page.waitForResponse(`**/api/${verb.toLowerCase()}`), button(verb).click()]);
    await page.locator('.asks button[aria-disabled="false"]').first().waitFor();
    return page.locator(".outcome").innerText();
  };
  await eventually(attempt, (text) => outcome.test(text));
}

/** Clicks a fault, and waits until it is in effect: only then its cure can be clicked. */
async function disturb(fault: string, cure: string): Promise<void> {
  await button(fault).click();
  await button(cure).and(page.locator('[aria-disabled="false"]')).waitFor();
}

describe("the playground", { skip }, () => {
  before(async () => {
    cluster = await ProcessCluster.create({
      nodes: 3,
      lines: ["durability: os"],
      pace: DETECTS_FAILURES,
    });
    up = start(["up", "--config", cluster.file, "--playground", "0"]);
    let output = "";
    up.process.stdout?.on("data", (text: string) => {
      output += text;
    });
    browser = await startBrowser();
    await eventually(() => output.includes("Ctrl-C stops") || up.process.exitCode !== null);
    url = /open (http:\/\/127\.0\.0\.1:\d+) in a browser/.exec(output)?.[1] ?? assert.fail(output);
    await eventually(
      () => cluster.put("n1", "users", "ada", "mine"),
      ({ status }) => status === 204,
    );
    tab = await openTab(browser, url);
    page = tab.page;
    page.setDefaultTimeout(PATIENCE_MS);
  });

  after(async () => {
    await browser?.close();
    up.process.kill("SIGKILL");
    await cluster.close();
  });

  test("only its own page can use it, and wrong requests change nothing", async () => {
    const stop = JSON.stringify({ node: "n1", action: "stop" });
    const otherPort = { Origin: cluster.url("n1"), "Sec-Fetch-Site": "same-site" };
    assert.equal(await post("/api/act", stop, otherPort), 403);
    assert.equal(await post("/api/act", stop, { Origin: "null" }), 403);
    assert.equal(await post("/api/act", stop, { Host: "shop.example", Origin: "http://shop.example" }), 403);
    assert.equal(await post("/api/act", stop, { "Content-Type": "text/plain" }), 400);
    assert.equal(await post("/api/act", "{"), 400);
    assert.equal(await post("/api/act", JSON.stringify({ node: "n9", action: "stop" })), 404);
    assert.equal(await post("/api/lesson/step", JSON.stringify({ id: 7, index: 0 })), 409);
    assert.equal((await fetch(`${url}/api/heal`)).status, 404);
    assert.match((await fetch(url)).headers.get("content-security-policy") ?? "", /frame-ancestors 'none'/);
    assert.equal((await cluster.get("n1", "users", "ada", "?r=ONE")).status, 200);
  });

  test("the dashboard that it opens links back", async () => {
    await page.getByRole("link", { name: "Dashboard" }).click();
    await page.waitForURL(`${cluster.url("n1")}/**`);
    await page.getByRole("link", { name: "Playground", exact: true }).waitFor();
    await tab.look("dashboard-of-playground");
    await page.getByRole("link", { name: "Playground", exact: true }).click();
    await button("Write").waitFor();
    tab.assertQuiet();
  });

  test("a write and a read show their way, and a slow node is in it", async () => {
    await button("Write").waitFor();
    await send("Write", "ALL", /You have written/);
    await seen(section("One request"), /^3 of 3 after/);
    await send("Read", "ONE", /You have read \d+\.$/);
    await seen(section("One request"), /N = 3 replicas.*W = 3.*R = 1.*R \+ W > N: 1 \+ 3 is more than 3/s);
    await disturb("Slow n3", "Speed up n3");
    await seen(rowOf("n3"), "slow");
    await send("Write", "ALL", /You have written/);
    await seen(page.locator(".way li", { hasText: "n3" }), /^\d{3} ms$/);
    await button("Speed up n3").click();
    await button("Slow n3").waitFor();
  });

  test("the ring shows where a typed key lies, and which of its replicas are away", async () => {
    const key = "../<b>é</b> ?#";
    const path = `/v1/owners64/murmur-playground/${Buffer.from(key).toString("base64url")}`;
    const { token, partition, owners } = (await (await fetch(cluster.url("n1") + path)).json()) as OwnersStatus;
    const ring = section("The ring");
    await ring.getByLabel("Key").fill(key);
    await seen(ring, `The key ${key} hashes to the token ${token}, which lies in partition ${partition} of`);
    await seen(ring, `Its N = 3 replicas are ${list(owners.map(({ node }) => node))}.`);
    await disturb("Cut off n2", "Connect n2");
    await seen(ring, "n2 is cut off.");
    assert.deepEqual([await ring.locator(".hit").count(), await ring.locator(".hit.away").count()], [3, 1]);
    await tab.look("playground-ring");
    await button("Connect n2").click();
    await ring.getByLabel("Key").fill("");
    await seen(ring, /^The ring has \d+ partitions, each with N = 3 replicas/);
    await ring.getByLabel("Key").fill("note");
    tab.assertQuiet();
  });

  test("a node that is cut off responds with a stale value", async () => {
    await disturb("Cut off n3", "Connect n3");
    await seen(rowOf("n3"), "cut off");
    await send("Write", "QUORUM", /You have written/);
    await page.getByLabel("through").selectOption("n3");
    await send("Read", "ONE", /That is stale/);
    await button("Connect n3").click();
    await page.getByLabel("through").selectOption("n1");
  });

  test("hints pile up for a stopped node and drain, and a paused node goes on", async () => {
    await button("Stop n2").click();
    await seen(rowOf("n2"), /writes wait for it/);
    await assert.rejects(cluster.get("n2", "users", "ada"));
    await send("Write", "ALL", /^503 unavailable/);
    await send("Write", "QUORUM", /You have written/);
    await seen(section("One request"), "keeps a hint for n2");
    await button("Pause n3").click();
    await seen(rowOf("n3"), "paused");
    await tab.look("playground-hints");
    await button("Resume n3").click();
    await button("Start n2").click();
    await button("Stop n2").waitFor();
    await rowOf("n2").locator(".wave").waitFor();
    await button("Slow n1").click();
    await button("Heal all").click();
    await button("Slow n1").waitFor();
    await send("Write", "ALL", /You have written/);
  });

  test("a node that was started by hand is up, is not started again, and can be started here after its end", async () => {
    await disturb("Stop n2", "Start n2");
    await cluster.start("n2");
    await seen(rowOf("n2"), "Started elsewhere");
    await send("Write", "ALL", /You have written/);
    await tab.look("playground-outside");
    assert.equal(await post("/api/heal", "{}"), 200);
    assert.equal(await post("/api/act", JSON.stringify({ node: "n2", action: "stop" })), 409);
    await cluster.kill("n2");
    await button("Start n2").click();
    await button("Stop n2").waitFor();
    await send("Write", "ALL", /You have written/);
  });

  test("the experiments draw what they have measured", async () => {
    await page.getByLabel("Some traffic").uncheck();
    await button("Measure").click();
    const columns = section("Fresh or fast?").getByRole("listitem");
    await seen(columns.last(), "to write and read");
    assert.ok((await columns.first().locator(".fresh, .stale").count()) > 0);
    assert.equal(await columns.nth(1).locator(".stale").count(), 0);
    const detail = "another measurement is running: wait for its end";
    await page.route("**/api/race", (route) => route.fulfill({ status: 409, json: { detail } }), { times: 1 });
    await Promise.all([page.waitForResponse("**/api/race"), button("Race").click()]);
    await button("Race").waitFor();
    // That measurement has ended already.
    await page.getByText(detail).waitFor({ state: "detached" });
    tab.assertQuiet(/status of 409/);
    await button("Race").click();
    await seen(section("The slow one in a hundred"), /hedging on: 1 in 100 took \d/);
    await tab.look("playground-measured");
    assert.equal(await page.getByText("no spare replica").count(), 0);
    await disturb("Stop n3", "Start n3");
    await button("Race").click();
    await seen(section("The slow one in a hundred"), /n3 was not healthy. So no spare replica was left/);
    await tab.look("playground-no-spare");
    await button("Start n3").click();
    await button("Stop n3").waitFor();
    const json = { kind: "tail", off: [1, 400], on: [1, 430], failed: 0, unmade: 996 };
    await page.route("**/api/race", (route) => route.fulfill({ json }));
    await button("Race").click();
    await seen(section("The slow one in a hundred"), /The time ran out after 4 reads/);
    await tab.look("playground-cut-short");
    await page.unrouteAll();
    tab.assertQuiet();
  });

  test("a lesson that is left in the middle heals its cluster", async () => {
    await page.getByRole("link", { name: "Lessons" }).click();
    await page.getByRole("link", { name: /Do not wait for the slow one/ }).click();
    await button("Read without hedging").click();
    await button("Read with hedging").waitFor();
    assert.ok((await lessonStates()).includes("slow"));
    await page.getByRole("link", { name: "Lessons" }).first().click();
    await eventually(lessonStates, (states) => states.every((state) => state === "up"));
  });

  for (const { name, title } of LESSONS) {
    test(`the lesson ${name} shows what it says, and heals its cluster`, async () => {
      await page.goto(`${url}/#/lessons/${name}`);
      await page.getByRole("heading", { name: title, level: 1 }).waitFor();
      for (const [index, answer] of (ANSWERS[name] ?? assert.fail("it has no answers here")).entries()) {
        await page.getByRole("radio", { name: answer }).check();
        if (index === 1 && name === "repair") await tab.look(`lesson-${name}`);
        if (index === 2 && name === "ring") await tab.look(`lesson-${name}`);
        await page.locator(".steps .next > div > button").click();
        const found = page.locator(".found").nth(index);
        const outcome = await found.or(page.locator(".failure:not(:empty)")).innerText();
        // Hedging gains nothing on a machine that is busy, and the lesson says so.
        assert.match(outcome, /and so it was|a busy node does not hedge/);
      }
      await page.locator(".steps .value").waitFor();
      if (["quorums", "cart", "hedging", "ring", "transactions"].includes(name)) await tab.look(`lesson-${name}-end`);
      assert.deepEqual(await lessonStates(), ["up", "up", "up", "up", "up"]);
      tab.assertQuiet();
    });
  }

  test("an earlier step can be shown again", async () => {
    await button("Show step 2 again").click();
    await seen(section("What was seen"), "The nodes after step 2");
    await seen(section("What was seen"), /^down$/);
  });

  test("the user's keys are as they were, and Ctrl-C also stops a paused node", async () => {
    await page.goto(`${url}/#/lessons`);
    await page.getByRole("heading", { name: "Things that go wrong" }).waitFor();
    assert.equal(await page.locator(".index .done").count(), LESSONS.length);
    await tab.look("lessons");
    assert.equal(String((await cluster.get("n1", "users", "ada")).body), "mine");
    await page.goto(`${url}/#/`);
    await button("Pause n1").click();
    await seen(rowOf("n1"), "paused");
    const { headers } = await fetch(`${url}/dashboard`, { redirect: "manual" });
    assert.equal(new URL(headers.get("location") ?? "").origin, cluster.url("n2"));
    tab.assertQuiet();
    up.process.kill("SIGINT");
    const { code, stderr } = await up.ended;
    assert.equal(code, 0, stderr);
    assert.match(stderr, /n2 was stopped in the playground/);
    await seen(page.getByRole("alert"), "The playground does not answer");
  });
});
