/** An open screen of the dashboard says only what is true now, and alters no key, value or expiry in silence. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Overview } from "../../src/api/reports/survey-reports.js";
import { eventually } from "../eventually.js";
import { NARROW, skip, WIDE } from "./browser.js";
import { changeOverview, enter, type Scene, save, startScene, status } from "./scene.js";

const ALL = { consistency: "ALL" } as const;
const HOUR_MS = 3_600_000;
const SOON_MS = 2500;

const BUCKETS = {
  users: { type: "register" },
  news: { type: "register", feed: true },
  sessions: { type: "register", ttl: "30d" },
  carts: { type: "siblings", ttl: "30d" },
  visits: { type: "counter", ttl: "30d" },
  tags: { type: "set", ttl: "30d" },
  profiles: { type: "map", ttl: "30d" },
  timelines: { type: "row", ttl: "30d", indexes: { byTopic: ["topic"] } },
  days: { type: "row", cells: "counter", ttl: "30d" },
  seats: { type: "register", writes: "agreed", ttl: "30d" },
} as const;

interface Kind {
  /** A bucket, and the sort key if it has cells. */
  readonly place: readonly [bucket: string, sort?: string];
  /** The first value or operation, as a write of a batch. */
  readonly first: object;
  readonly typed: string;
  /** What the value has after the edit. */
  readonly shown: RegExp;
}

const PUT = { first: { json: "first" }, typed: '"edited"', shown: /edited/ };
const ADD = { first: { op: { add: 1 } }, typed: '{"add": 41}', shown: /42/ };
const KINDS: readonly Kind[] = [
  { place: ["users"], ...PUT },
  { place: ["sessions"], ...PUT },
  { place: ["carts"], ...PUT },
  { place: ["timelines", "day"], ...PUT },
  { place: ["seats"], ...PUT },
  { place: ["visits"], ...ADD },
  { place: ["days", "day"], ...ADD },
  { place: ["tags"], first: { op: { add: ["a"] } }, typed: '{"add": ["edited"], "remove": ["a"]}', shown: /edited/ },
  { place: ["profiles"], first: { op: { set: { a: 1 } } }, typed: '{"set": {"a": "edited"}}', shown: /edited/ },
];

async function write({ cluster }: Scene, item: { readonly bucket: string } & Record<string, unknown>): Promise<void> {
  const headers = { authorization: `Bearer ${cluster.tokens.admin}`, "content-type": "application/json" };
  const body = JSON.stringify({ writes: [item], partial: false, w: item.bucket === "seats" ? "QUORUM" : "ALL" });
  const response = await fetch(`${cluster.urls[0]}/v1/batch`, { method: "POST", headers, body });
  assert.equal(response.status, 200, await response.text());
}

async function stored({ ask }: Scene, [bucket, sort]: Kind["place"], key: string) {
  const response = await ask("GET", `/v1/buckets/${bucket}/keys/${key}?r=QUORUM${sort ? `&sort=${sort}` : ""}`);
  return { found: response.ok, text: await response.text(), expiresAt: response.headers.get("murmur-expires") };
}

async function open({ go, sees }: Scene, [bucket, sort]: Kind["place"], key: string): Promise<void> {
  await go("keys", bucket, key, ...(sort === undefined ? [] : [sort]));
  await sees(`get ${bucket} ${key} `);
}

async function type({ page }: Scene, text: string): Promise<void> {
  await page.getByRole("button", { name: /^(Edit|Change)$/ }).click();
  await page.locator("textarea").fill(text);
}

async function lookUp({ page, press }: Scene, text: string): Promise<void> {
  await page.getByLabel("Bucket and key").fill(text);
  await press("Look up");
}

const editorHasGone = ({ page }: Scene) => page.locator("textarea").waitFor({ state: "detached" });
const inMs = (ms: number) => new Date(Date.now() + ms).toISOString();
const textOf = ({ page }: Scene) => page.getByRole("main").innerText();

const STEPS: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  async "an edit keeps the exact expiry of every type, and a permanent key stays permanent"(scene) {
    for (const { place, first, typed, shown } of KINDS) {
      for (const [key, expiresAt] of Object.entries({ hour: inMs(HOUR_MS), permanent: null })) {
        const [bucket, sort] = place;
        await write(scene, { bucket, key, sort, ...first, ...(expiresAt === null ? { ttl: "none" } : { expiresAt }) });
        await open(scene, place, key);
        await type(scene, typed);
        await scene.sees(expiresAt === null ? "The key stays permanent." : `The key keeps its expiry, ${expiresAt}.`);
        if (expiresAt !== null) await scene.sees(new RegExp(`expires in \\d+ min, at ${expiresAt}`));
        if (bucket === "visits" && expiresAt !== null) await scene.look("counter-keeps-expiry");
        await scene.press("Save");
        await editorHasGone(scene);
        const after = await stored(scene, place, key);
        assert.match(after.text, shown, bucket);
        assert.equal(after.expiresAt, expiresAt, `${bucket}/${key}`);
      }
    }
    scene.assertQuiet();
  },

  async "a sibling that is kept has its own expiry, and a forced save that of the value which it replaces"(scene) {
    const { page, press, sees } = scene;
    const [sooner, later] = [inMs(HOUR_MS), inMs(2 * HOUR_MS)];
    await write(scene, { bucket: "carts", key: "two", json: "lemon", expiresAt: sooner });
    await write(scene, { bucket: "carts", key: "two", json: "milk", expiresAt: later });
    await open(scene, ["carts"], "two");
    await page.getByRole("listitem").filter({ hasText: sooner }).getByRole("button").click();
    await page.getByRole("button", { name: "Edit" }).waitFor();
    assert.equal((await stored(scene, ["carts"], "two")).expiresAt, sooner);

    await open(scene, ["sessions"], "hour");
    await type(scene, '"mine"');
    for (const json of ["second", "third"]) {
      await write(scene, { bucket: "sessions", key: "hour", json, expiresAt: sooner });
      await press("Save");
      await sees(new RegExp(`your change was not made.*${json}`, "s"));
    }
    await write(scene, { bucket: "sessions", key: "hour", json: "fourth", expiresAt: later });
    await press("Save over whatever is there");
    await editorHasGone(scene);
    assert.deepEqual(await stored(scene, ["sessions"], "hour"), { found: true, text: '"mine"', expiresAt: later });
    scene.assertQuiet();
  },

  async "a key that expires leaves its screen, and only a button of its own creates it again"(scene) {
    const { page, press, sees, look } = scene;
    for (const [bucket, { first, typed }, lasts] of [
      ["users", PUT, "never expires"],
      ["visits", ADD, "expires after 30d, the bucket's ttl"],
    ] as const) {
      // A slow machine may need longer to begin the edit than the key lives.
      let key = "";
      for (let lifeMs = SOON_MS; !(await page.locator("textarea").isVisible()); lifeMs *= 2) {
        assert.ok(lifeMs < 30 * SOON_MS, "the edit has never begun");
        key = `soon-${lifeMs}`;
        await write(scene, { bucket, key, ...first, expiresAt: inMs(lifeMs) });
        await open(scene, [bucket], key);
        await page.getByRole("button", { name: /^(Edit|Change|Write a value)$/ }).click();
        await page.locator("textarea").fill(typed);
        if (!/keeps its expiry|has expired/.test(await textOf(scene))) await press("Cancel");
      }
      await sees(/There is no such key.*The value was deleted or has expired since you began/s);
      await sees(`this creates a new key, which ${lasts}.`);
      assert.doesNotMatch(await textOf(scene), /expires in/);
      assert.equal(await page.locator("textarea").inputValue(), typed);
      assert.ok(await page.getByRole("button", { name: "Save", exact: true }).isDisabled());
      await look(`expired-${bucket}`);
      await press("Create the key again");
      await editorHasGone(scene);
      const { found, expiresAt } = await stored(scene, [bucket], key);
      assert.deepEqual([found, expiresAt === null], [true, bucket === "users"]);
    }
    scene.assertQuiet(status(404));
  },

  async "a save that finds its key gone creates nothing, even if it is forced"(scene) {
    const { page, press, sees } = scene;
    await open(scene, ["seats"], "permanent");
    await type(scene, '"mine"');
    for (const json of ["second", "third"]) {
      await write(scene, { bucket: "seats", key: "permanent", json });
      await press("Save");
      await sees(new RegExp(`your change was not made.*${json}`, "s"));
    }
    // The key goes after the click, so the screen cannot know of it.
    await page.evaluate(`addEventListener("submit", () => (window.isSubmitted = true))`);
    await page.route("**/v1/batch", async (route) => {
      if (await page.evaluate("window.isSubmitted")) await scene.db.bucket("seats").delete("permanent");
      await route.continue();
    });
    await press("Save over whatever is there");
    await sees("The value was deleted or has expired since you read it, so your change was not made.");
    await page.unrouteAll({ behavior: "wait" });
    assert.equal((await stored(scene, ["seats"], "permanent")).found, false);
    await press("Cancel");
    scene.assertQuiet(status(404));
  },

  async "an open screen shows the write of another, and the edit under way does not replace it unseen"(scene) {
    const { page, db, press, sees, look } = scene;
    await db.bucket("users").put("ada", "first", ALL);
    await open(scene, ["users"], "ada");
    await sees(/Read \d+ s ago, at \d/);
    await type(scene, "mi");
    await db.bucket("users").put("ada", "theirs", ALL);
    await sees(/The value has changed since you began your change.*theirs/s);
    await page.keyboard.type("ne");
    assert.equal(await page.locator("textarea").inputValue(), "mine");
    await look("changed-during-edit");
    await press("Save");
    await sees("your change was not made");
    assert.equal((await db.bucket("users").get("ada")).value, "theirs");
    await press("Cancel");

    await press("Delete");
    await db.bucket("users").put("ada", "newest", ALL);
    await sees(/The value has changed since you began your change.*newest/s);
    await press("Yes, delete it");
    await sees("your change was not made");
    assert.equal((await db.bucket("users").get("ada")).value, "newest");
    scene.assertQuiet();
  },

  async "lists drop what has expired, and say when they were read"(scene) {
    const { page, go, press, sees, look } = scene;
    await go("keys", "news");
    await sees(/No keys here.*Read \d+ s ago.*None since you opened this screen/s);
    await write(scene, { bucket: "news", key: "flash", json: "brief", expiresAt: inMs(SOON_MS) });
    // On a slow machine the feed finds the key gone already.
    await sees(/No keys here.*flash\s*(expired|deleted)/s);

    for (const screen of [
      ["keys", "timelines", "post"],
      ["buckets", "timelines", "byTopic"],
    ]) {
      const cell = { bucket: "timelines", key: "post", json: { topic: "tea" } };
      await write(scene, { ...cell, sort: "lasting" });
      await write(scene, { ...cell, sort: "brief", expiresAt: inMs(SOON_MS) });
      await go(...screen);
      await sees(screen[0] === "keys" ? /Cells(?!.*brief).*lasting/s : /Matches(?!.*brief).*post \/ lasting/s);
    }
    await write(scene, { bucket: "timelines", key: "post", sort: "later", json: { topic: "tea" } });
    await press("Read again");
    await page.getByRole("link", { name: "post / later" }).waitFor();
    await look("index-of-cells");
    scene.assertQuiet();
  },

  async "a tab that was hidden shows the changes that it has missed"(scene) {
    const { page, db, go, sees } = scene;
    const setHidden = (value: boolean) =>
      page.evaluate(`Object.defineProperty(document, "hidden", { value: ${value}, configurable: true });
        document.dispatchEvent(new Event("visibilitychange"))`);
    await go("keys", "news", "late");
    await sees(/There is no such key.*None since you opened this screen/s);
    await setHidden(true);
    await db.bucket("news").put("late", "missed", ALL);
    await setHidden(false);
    await sees(/The replicas are in sync.*missed.*Changes.*missed/s);
    scene.assertQuiet(status(404));
  },

  async "quotes are a part of a typed key, unless a screen would write them"(scene) {
    const { ask, go, sees, look } = scene;
    const keys = ["quoted", '"quoted"', '""', String.raw`"\ud800"`, " lead"];
    for (const [index, key] of keys.entries()) await write(scene, { bucket: "users", key, json: `value ${index}` });
    await go("keys");
    for (const [index, words] of keys.with(-1, '" lead"').entries()) {
      await lookUp(scene, `users/${words}`);
      await sees(`value ${index}`);
    }
    await sees('The name " lead" is shown as a JSON string. Its outer quotes are not a part of it.');
    await lookUp(scene, String.raw`users/"\"quoted\""`);
    await sees("value 1");
    await look("quoted-key");

    await go("ring");
    await sees("Type a bucket and a key");
    await lookUp(scene, 'users/"quoted"');
    const { token } = (await (await ask("GET", "/v1/owners/users/%22quoted%22")).json()) as { token: string };
    await sees(`hashes to the token ${token}`);
    scene.assertQuiet();
  },

  async "large integers keep their digits, and a ttl is shown in days"(scene) {
    const { page, go, press, sees, look } = scene;
    const digits = "1726275868403174267";
    await open(scene, ["profiles"], "hour");
    await save(scene, "Change", `{"set": {"id": ${digits}}}`);
    await editorHasGone(scene);
    await sees(`"id": ${digits}`);
    await open(scene, ["tags"], "hour");
    await save(scene, "Change", `{"add": [${digits}]}`);
    await sees(`takes a text, not ${digits}.`);
    await look("large-integer");
    await press("Cancel");

    await scene.db.alterBucket("tags", { ttl: "7d" });
    await go("buckets");
    await page.getByRole("row", { name: /^tags.*7d\s*overrides 30d/ }).waitFor();
    assert.match(
      await page
        .getByRole("row", { name: /^visits/ })
        .first()
        .innerText(),
      /30d/,
    );
    await look("ttl-in-days");
    scene.assertQuiet(status(400));
  },

  async "an open screen follows a replica that stops and returns"(scene) {
    const { page, cluster, db, sees, look } = scene;
    await db.bucket("users").put("eve", "before", ALL);
    await open(scene, ["users"], "eve");
    await sees("The replicas are in sync.");
    await type(scene, "typed with care");
    await cluster.kill("n3");
    await page.getByRole("link", { name: /n3 is down/ }).waitFor();
    assert.doesNotMatch(await textOf(scene), /in sync|has the newest/);
    await db.bucket("users").put("eve", "missed by n3");
    await sees(/Nothing is known of n3.*missed by n3/s);
    await look("replica-down");

    await cluster.start("n3");
    await sees("The replicas are in sync.");
    assert.equal(await page.locator(".holders .same", { hasText: "missed by n3" }).count(), 3);
    assert.equal(await page.locator("textarea").inputValue(), "typed with care");
    await look("replica-back");
    await scene.press("Cancel");
    scene.assertQuiet();
  },

  async "the bar has its whole verdict at every width"(scene) {
    const { page, look } = scene;
    const nodes = ["frankfurt-storage-01", "frankfurt-storage-02", "frankfurt-storage-03"];
    const findings: Overview["findings"] = [{ level: "error", kind: "down", nodes, sentence: "", command: "" }];
    await changeOverview(scene, (overview) => ({ ...overview, findings }));
    await page.getByRole("link", { name: /frankfurt-storage-03 are down/ }).waitFor();
    await scene.sees("The replicas are in sync.");
    for (const width of [WIDE.width, 1000, NARROW.width]) {
      await page.setViewportSize({ ...WIDE, width });
      const isWhole = `(({ clientWidth, scrollWidth, clientHeight, scrollHeight }) =>
        clientWidth > 0 && scrollWidth <= clientWidth && scrollHeight <= clientHeight)(document.querySelector(".bar .verdict"))`;
      await eventually(() => page.evaluate<boolean>(isWhole), Boolean);
    }
    await look("long-verdict");
    scene.assertQuiet();
  },
};

test("the dashboard tells the truth", { skip }, async (context) => {
  const scene = await startScene(context, BUCKETS);
  await enter(scene, scene.cluster.tokens.admin);
  await scene.sees("All is well.");
  scene.assertQuiet(status(401));
  for (const [name, step] of Object.entries(STEPS)) await context.test(name, () => step(scene));
});
