/** The dashboard in Chromium, before a real cluster: each screen, and each action. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { OwnersStatus } from "../../src/api/reports/reports.js";
import type { Overview } from "../../src/api/reports/survey-reports.js";
import { computeLayout, isRefusal, partitionOf, replicasIn } from "../../src/core/ring/layout.js";
import { commandName } from "../../src/server/http/web-files.js";
import { tokenOf } from "../../src/util/hash.js";
import { list } from "../../src/util/words.js";
import { Deadline, eventually } from "../eventually.js";
import { skip, WIDE } from "./browser.js";
import { changeOverview, enter, type Scene, save, startScene, status } from "./scene.js";

const MARKUP = `<img src=x onerror="alert(1)"><script>alert(2)</script>`;

const STEPS: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  async "it asks for a token, and says what a token with few roles cannot show"(scene) {
    const { page, cluster, sees, go, press, look, assertQuiet } = scene;
    await sees("This cluster asks for a token.");
    assert.doesNotMatch(await page.locator("body").innerText(), /n1|users/);
    await enter(scene, "murmur_wrong");
    await sees("there is no such token");
    await look("token");
    await enter(scene, cluster.tokens.shop);
    await sees(/All nodes are up.*lacks the role metrics/);
    await press("Forget token");
    await enter(scene, cluster.tokens.viewer);
    await sees("All is well.");
    await sees("also checks the cluster file for edits that are not in effect");
    await go("keys", "visits", "home");
    await save(scene, "Change", '{"add": 1}');
    await sees(/The change has failed.*lacks the role write:visits/);
    await press("Forget token");
    await enter(scene, cluster.tokens.admin);
    await sees("There is no such key.");
    assertQuiet(status(401, 403, 404));
  },

  async "the first screen shows the requests of all nodes"(scene) {
    const { page, cluster, db, go, sees, press, look, assertQuiet } = scene;
    await db.bucket("users").put("ada", { name: "Ada", city: "Lisbon" });
    await go();
    let isSeen = false;
    const waves = page.locator(".wave .reads[d^=M]").nth(2).waitFor({ state: "attached" });
    const seen = Promise.all([waves, sees(/requests? a second/), sees("users/ada")]).finally(() => (isSeen = true));
    // The client library sends a key's reads to the nodes that it likes best, and one may get none.
    const headers = { authorization: `Bearer ${cluster.tokens.admin}` };
    const readAt = async (url: string) => (await fetch(`${url}/v1/buckets/users/keys/ada`, { headers })).text();
    const load = async () => {
      for (const deadline = new Deadline(); !isSeen; deadline.check())
        await Promise.all([...cluster.urls.map(readAt), db.bucket("visits").add("about", 1)]);
    };
    await Promise.all([seen, load()]);
    await sees(/Stored.* B in 6 records.*users\s*3 records/s);
    await look("now");
    await press("n2");
    await sees(/64 partitions with all replicas.*64 owned by n2/s);
    await press("Light or dark");
    await page.reload();
    await sees("All is well.");
    assert.equal(await page.locator("html").getAttribute("data-theme"), "dark");
    await page.evaluate("localStorage.clear(); delete document.documentElement.dataset.theme");
    assertQuiet();
  },

  async "the keyboard reaches the nodes and the buckets"({ page, db, sees, look, assertQuiet }) {
    for (const key of ["Tab", "Tab", "Tab", "Enter"]) await page.keyboard.press(key);
    await sees("3 of 3 nodes are up.");
    assert.match(await page.getByRole("row", { name: /^n3/ }).innerText(), /\d+\.\d+\.\d+.*MiB/s);
    await look("nodes");
    await db.alterBucket("carts", { hedge: "p99" });
    await page.getByRole("link", { name: "Buckets" }).click();
    await sees("both stay until somebody decides");
    assert.match(
      await page.getByRole("row", { name: /^carts/ }).innerText(),
      /siblings\s+cluster file.*p99\s+overrides max/s,
    );
    await look("buckets");
    assertQuiet();
  },

  async "an index is listed, and finds keys by their fields"({ page, db, go, sees, press, look, assertQuiet }) {
    const orders = [
      ["ada", "2026-11-30"],
      ["ada", "2026-12-24"],
      [MARKUP, "2026-12-01"],
    ];
    for (const [at, [id, createdAt]] of orders.entries())
      await db.bucket("orders").put(`o${at}`, { customer: { id }, createdAt });
    await sees(/byCustomer.*customer.id, -createdAt.*built/s);
    await page.getByRole("link", { name: "byCustomer" }).click();
    await sees(/o2.*onerror.*o1.*o0/s);
    await page.getByLabel("customer.id is").fill("ada");
    await page.getByLabel("createdAt from").fill("2026-11");
    await page.getByLabel("Reverse").check();
    await press("Find");
    await sees(/o0.*o1/s);
    await look("index");
    await page.getByLabel("createdAt from").fill("2026");
    await press("Find");
    await sees("Nothing matches. 2026 was read as JSON");
    await press("Back");
    await page.getByRole("link", { name: "o1" }).click();
    await sees(/The replicas are in sync.*2026-12-24/s);
    await go("buckets", "orders", "other");
    await sees("has no index of this name");
    await go("buckets");
    assertQuiet();
  },

  async "a key is found, read at each level, edited and deleted"(scene) {
    const { page, db, sees, press, look, assertQuiet } = scene;
    await page.getByRole("link", { name: "users" }).click();
    await page.getByRole("link", { name: "ada" }).click();
    await sees(/The replicas are in sync.*"city": "Lisbon".*2 of 3 after/s);
    await page.getByLabel("ALL", { exact: true }).check();
    await sees("3 of 3 after");
    await press("Read again");
    await look("key");
    await press("Copy the command");
    await page.getByRole("button", { name: "Copied" }).waitFor();
    assert.equal(
      await page.evaluate("navigator.clipboard.readText()"),
      `${commandName(process.env)} get users ada --trace`,
    );
    await save(scene, "Edit", '{"id":12345678901234567890,"city":"Oslo"}');
    await sees('"id": 12345678901234567890');
    assert.deepEqual((await db.bucket("users").get("ada")).value, { id: 12345678901234567890n, city: "Oslo" });
    assertQuiet();
    await press("Delete");
    await press("Yes, delete it");
    await sees(/There is no such key.*deleted or expired/s);
    await page.getByLabel("Bucket and key").fill("visits/home");
    await press("Look up");
    await save(scene, "Change", '{"add": 5}');
    await sees(/The replicas are in sync|is behind/);
    assert.equal((await db.bucket("visits").count("home")).value, 5);
    await scene.go("keys", "no such bucket", "key");
    await sees("a bucket's name is 1 to 64");
    assertQuiet(status(400, 404));
  },

  async "no change replaces a value that the page has not shown, whatever its type"(scene) {
    const { page, ask, db, go, sees, press, look, assertQuiet } = scene;
    const ALL = { consistency: "ALL" } as const;
    const writers: Readonly<Record<string, (text: string) => Promise<unknown>>> = {
      users: (text) => db.bucket("users").put("raced", text, ALL),
      carts: (text) => db.bucket("carts").put("raced", text, ALL),
      locks: (text) => db.bucket("locks").put("raced", text),
      "timelines/day": (text) => db.bucket("timelines").put("raced", text, { ...ALL, sort: "day" }),
      visits: () => db.bucket("visits").add("raced", 1, ALL),
      tags: (text) => db.bucket("tags").addTo("raced", [text], ALL),
      profiles: (text) => db.bucket("profiles").editMap("raced", { set: { name: text } }, ALL),
    };
    for (const [place, write] of Object.entries(writers)) {
      const [bucket = "", ...sort] = place.split("/");
      const path = `/v1/buckets/${bucket}/keys/raced?r=ALL${sort.map((each) => `&sort=${each}`).join("")}`;
      const stored = async () => (await ask("GET", path)).text();
      const isRefusedAfter = async (text: string, button: string) => {
        await write(text);
        const newer = await stored();
        await press(button);
        await sees(
          new RegExp(`your change was not made.*${bucket === "visits" ? JSON.parse(newer).value : text}`, "s"),
        );
        assert.equal(await stored(), newer, place);
      };
      await write("first");
      await go("keys", bucket, "raced", ...sort);
      await sees(`get ${bucket} raced`);
      await page.getByRole("button", { name: /^(Edit|Change)$/ }).click();
      await isRefusedAfter("second", "Save");
      await press("Cancel");
      await press("Delete");
      await isRefusedAfter("third", "Yes, delete it");
      await press("Cancel");
    }

    // The edit is kept. A key that changes all the time can be saved by insisting.
    await go("keys", "users", "raced");
    await sees("get users raced");
    await press("Edit");
    await page.locator("textarea").fill("mine");
    for (const text of ["fourth", "fifth"]) {
      await writers.users?.(text);
      await press("Save");
      await sees(new RegExp(`your change was not made.*${text}`, "s"));
    }
    await look("outdated");
    await writers.users?.("sixth");
    await press("Save over whatever is there");
    await page.getByRole("button", { name: "Edit" }).waitFor();
    assert.equal((await db.bucket("users").get("raced")).value, "mine");

    await sees(/^(?!.*fifth).*mine/s);
    await page.route("**/v1/batch", async (route) => {
      if (route.request().postData()?.includes('"delete"')) await writers.users?.("between the read and the delete");
      await route.continue();
    });
    await press("Delete");
    await press("Yes, delete it");
    await sees(/a newer value was written meanwhile, and has stayed.*between the read and the delete/s);
    await page.unrouteAll();
    await db.bucket("locks").delete("raced");
    await go("keys", "usres", "raced");
    await sees(/No bucket usres is known here.*has no value/s);
    await look("no-such-key");
    assertQuiet(status(404));
  },

  async "keys and values stay text, and an edit keeps the expiry"(scene) {
    const { page, db, ask, go, sees, look, assertQuiet } = scene;
    const key = `../${MARKUP} %2F#?${"é".repeat(200)}`;
    await db.bucket("users").put(key, MARKUP, { contentType: "text/html", ttl: "1h", consistency: "ALL" });
    await db.bucket("users").put("..", Buffer.of(0, 255, 16), { consistency: "ALL" });
    const odd = [" ", " lead", "a\nb", "a\u200bb"];
    for (const each of odd) await db.bucket("users").put(each, 1, { consistency: "ALL" });
    await go("keys", "users");
    for (const name of ['" "', '" lead"', '"a\\nb"', '"a\\u200bb"'])
      await page.getByRole("link", { name, exact: true }).waitFor();
    assert.match(await page.getByRole("row", { name: /^\.\. / }).innerText(), /00 ff 10 \(bytes\)/);
    assert.equal(await page.getByRole("cell", { name: MARKUP }).innerText(), MARKUP);
    await look("key-list");
    await page.getByRole("link", { name: key }).click();
    await sees("expires in 60 min");
    assert.equal(await page.locator(".value.full").innerText(), MARKUP);
    await look("markup");
    await save(scene, "Edit", `${MARKUP}!`);
    await sees(`${MARKUP}!`);
    assert.match(await (await ask("GET", `/v1/replicas/users/${encodeURIComponent(key)}`)).text(), /expiresAt/);
    assert.equal(await page.locator("main img, main script").count(), 0);
    await go("keys", "users", "..");
    await sees("00 ff 10 (bytes)");
    await go("keys", "users", "it's\x1b[201~\n");
    await sees(String.raw`murmur get users $'it\047s\033[201~\n'`);
    assertQuiet(status(404));
  },

  async "siblings are resolved, and the cells of a row are paged"(scene) {
    const { page, db, go, sees, press, look, assertQuiet } = scene;
    const carts = db.bucket("carts");
    for (const key of ["ada", "eve"]) {
      for (const item of ["lemon", "milk"]) await carts.put(key, ["tea", item], { consistency: "ALL" });
    }
    await go("keys", "carts");
    await sees(/eve(\["tea","(lemon|milk)"\]){2}/);
    await go("keys", "carts", "ada");
    await sees("Two siblings, and both may be right.");
    const { siblings } = await carts.get("ada", { written: true });
    for (const [index, { written }] of siblings.entries()) {
      const text = await page.locator(".sibling").nth(index).innerText();
      assert.ok(text.includes(`ago through ${written?.node}\ndot ${written?.node}@${written?.time}`), text);
      assert.equal(text.includes("newest"), text.includes("milk"));
    }
    const latest = new Map(siblings.map(({ written }) => [written?.node, `${written?.node}@${written?.time}`]));
    const entries = await page.getByRole("region", { name: "Vector clock" }).locator("li code").allInnerTexts();
    assert.deepEqual(entries.sort(), [...latest.values()].sort());
    assert.equal(await page.locator(".held-dot").count(), 6);
    await look("siblings");
    await page.getByRole("listitem").filter({ hasText: "milk" }).getByRole("button").click();
    await page.getByRole("button", { name: "Edit" }).waitFor();
    assert.deepEqual((await carts.get("ada")).values, [["tea", "milk"]]);
    await go("keys", "carts", "eve");
    await sees("Two siblings, and both may be right.");
    await press("Write a value");
    await page.locator("textarea").fill('["tea", "lemon", "milk"');
    await sees("This is no JSON");
    await look("editor");
    await press("Cancel");
    await save(scene, "Write a value", '["tea", "lemon", "milk"]');
    await page.getByRole("button", { name: "Edit" }).waitFor();
    assert.deepEqual((await carts.get("eve")).values, [["tea", "lemon", "milk"]]);
    const days = Array.from({ length: 62 }, (_, index) => `day-${100 + index}`);
    await Promise.all(
      days.map((sort) => db.bucket("timelines").put("ada", `at ${sort}`, { sort, consistency: "ALL" })),
    );
    await go("keys", "timelines");
    await sees(/First cell.*ada.*at day-100/s);
    await look("row-list");
    await go("keys", "timelines", "ada");
    await press("Next");
    await page.getByRole("link", { name: "day-161" }).click();
    await sees("--sort day-161");
    await page.goBack();
    await sees(/at day-160.*at day-161/s);
    await look("cells");
    await press("Start at the end");
    await sees(/at day-161.*at day-102/s);
    await press("Next");
    await sees(/at day-101.*at day-100/s);
    await page.getByLabel("Prefix of the sort keys").fill("day-10");
    await press("Filter");
    await sees(/at day-109.*at day-100/s);
    await press("Count");
    await sees("10 cells");
    await page.getByRole("link", { name: "day-100" }).click();
    await sees(/at day-100.*--sort day-100/s);
    assertQuiet();
  },

  async "a value that joins siblings lasts as the longest, and a change without a response is not called failed"(
    scene,
  ) {
    const { page, db, go, sees, press, assertQuiet } = scene;
    const carts = db.bucket("carts");
    for (const [key, ttls] of Object.entries({ mia: ["1h", "3h", "2h"], ben: ["1h", "none", "2h"] })) {
      for (const [index, ttl] of ttls.entries()) await carts.put(key, [index], { ttl, consistency: "ALL" });
      await go("keys", "carts", key);
      await sees(/3 siblings.*expires in 60 min/s);
      await save(scene, "Write a value", "[0, 1, 2]");
      await sees(key === "mia" ? /json, \d+ \w+, expires in 3 h/ : /json, \d+ \w+(?![\w,])/);
      assert.equal((await carts.get(key, { consistency: "ALL" })).expiresAt === undefined, key === "ben");
    }
    await go("keys", "visits", "home");
    await press("Change");
    await page.route("**/v1/batch", (route) =>
      route.request().postData()?.includes('"writes"') ? route.abort() : route.continue(),
    );
    await press("Save");
    await sees("The change may have been made");
    await page.unrouteAll();
    assertQuiet(/net::ERR_/);
  },

  async "the changes of a bucket with a feed are shown as they come"({ page, db, ask, go, sees, look, assertQuiet }) {
    assert.equal((await ask("PUT", "/v1/feeds/sales")).status, 200);
    const sales = db.bucket("sales");
    await sales.put("16", { teas: 1 });
    await go("keys", "sales");
    await sees("None since you opened this screen.");
    await sales.put("17", { teas: 2 });
    await sales.put("18", MARKUP);
    await sales.delete("16");
    for (const text of [/Changes.*\{"teas":2\}/s, MARKUP, /16\s*deleted/]) await sees(text);
    const listed = page.getByRole("table", { name: "Keys" }).getByRole("link");
    await eventually(
      () => listed.allInnerTexts(),
      (keys) => keys.sort().join() === "17,18",
    );
    await look("changes");
    await go("keys", "sales", "17");
    await sees(/"teas": 2.*None since you opened this screen/s);
    await sales.put("17", { teas: 3 });
    await sees('{"teas":3}');
    await look("changes-of-a-key");
    assertQuiet();
  },

  async "a slow request of another node is listed with its late replica and its id"(scene) {
    const { cluster, go, sees, look, assertQuiet } = scene;
    const headers = { authorization: `Bearer ${cluster.tokens.admin}`, "x-request-id": MARKUP };
    await cluster.slow("n3", { percent: 100, delayMs: 120 });
    await fetch(`${cluster.urls[1]}/v1/buckets/users/keys/late?r=ALL`, { headers });
    await cluster.heal();
    await go("slow", "users");
    await sees(/get users\/late at ALL.*n3: [\d,]+\sms.*404n2, http.*<img src=x/);
    await look("slow");
    assertQuiet();
  },

  async "lost updates of another node are listed, and locks with their holders"(scene) {
    const { page, cluster, db, go, sees, press, look, assertQuiet } = scene;
    const headers = { authorization: `Bearer ${cluster.tokens.admin}` };
    const put = (body: string, context?: string | null) =>
      fetch(`${cluster.urls[2]}/v1/buckets/users/keys/ben?w=ALL`, {
        method: "PUT",
        body,
        headers: { ...headers, ...(context && { "murmur-context": context }) },
      });
    const context = (await put("first")).headers.get("murmur-context");
    await put("second", context);
    await put("third", context);
    await go("lost", "users");
    await sees(/users\/ben.*had read an older value.*through n3/);
    await put("plain");
    await sees(/through n3.*Overwritten without a read.*users\/ben/s);
    assert.equal(await page.getByRole("table", { name: "Lost updates" }).getByRole("row").count(), 2);
    await look("lost-updates");
    await db.bucket("locks").put("setting", { is: "no lock" });
    const lock = await db.bucket("locks").lock("scheduler", { ttl: "10m" });
    await go("locks");
    await sees(/locks\/scheduler.*of 10 min/);
    assert.equal(await page.getByRole("row").count(), 2);
    await look("locks");
    await page.getByRole("link", { name: "scheduler" }).click();
    await sees('"holder"');
    await press("Delete");
    await lock.renew();
    await press("Yes, delete it");
    await sees("The value has changed since you read it");
    await lock.release();
    await go("locks");
    await sees("No lock is held.");
    // After the refused delete the page has read the key again, perhaps after its release.
    assertQuiet(status(404));
  },

  async "the ring shows the token, the partition and the replicas of a typed key"(scene) {
    const { page, ask, go, sees, press, look, assertQuiet } = scene;
    await go("ring");
    await sees("The ring has 64 partitions, each with N = 3 replicas.");
    const key = `../${MARKUP}`;
    await page.getByLabel("Bucket and key").fill(`users/${key}`);
    await press("Look up");
    const found = await ask("GET", `/v1/owners64/users/${Buffer.from(key).toString("base64url")}`);
    const { token, partition, owners } = (await found.json()) as OwnersStatus;
    await sees(`The key ${key} hashes to the token ${token}, which lies in partition ${partition} of 64.`);
    const marked = await page.locator(".ring-rows [aria-current] li").allInnerTexts();
    assert.deepEqual(
      marked,
      owners.map(({ node }) => node),
    );
    assert.equal(await page.locator("main img, main script").count(), 0);
    await go("keys", "users", "mia");
    await page.getByRole("link", { name: "where the key is on the ring" }).click();
    await sees("The key mia hashes");
    await look("ring-3");
    await go("ring", "no such bucket", "key");
    await sees(/The key cannot be located.*The ring has 64 partitions/s);
    assertQuiet(status(400, 404));
  },

  async "the ring of a larger cluster follows its table, and marks the replica that is down"(scene) {
    const { page, go, sees, look, assertQuiet } = scene;
    const token = tokenOf(Buffer.from("ada"));
    for (const [count, partitions] of [
      [5, 1024],
      [25, 1024],
      [100, 4096],
    ] as const) {
      const ids = Array.from({ length: count }, (_, index) => `n${index + 1}`);
      const members = ids.map((id) => ({ id, rack: id, datacenter: "dc1", capacity: 1 }));
      const layout = computeLayout(undefined, { partitions, members, placements: [{ replication: 3 }] });
      assert.ok(!isRefusal(layout));
      const partition = partitionOf(partitions, token);
      const replicas = replicasIn(layout, 0, partition);
      const joining = ids.find((id) => !replicas.includes(id));
      const placements = [{ replication: 3, owners: layout.owners[0] }];
      const alsoWritten = count === 100 ? [{ owners: layout.owners[0]?.map(() => [joining]) }] : undefined;
      await page.route("**/v1/ring", (route) => route.fulfill({ json: { partitions, placements, alsoWritten } }));
      await page.route("**/v1/owners64/**", (route) => route.fulfill({ json: { token: String(token), partition } }));
      await go("ring", "users", "ada");
      await changeOverview(scene, (overview) => {
        const first = overview.cluster.nodes[0] as Overview["cluster"]["nodes"][number];
        const nodes = ids.map((node) => ({
          ...first,
          node,
          state: node === replicas[1] ? ("down" as const) : first.state,
        }));
        return { ...overview, cluster: { ...overview.cluster, nodes } };
      });
      await sees(`Its N = 3 replicas are ${list(replicas)}. ${replicas[1]} is down.`);
      if (alsoWritten !== undefined) await sees(`writes of this key also go to ${joining}.`);
      const counts = [".track", ".hit", ".hit.away"].map((marks) => page.locator(marks).count());
      assert.deepEqual(await Promise.all(counts), [count, 3, 1]);
      await look(`ring-${count}`);
      await page.unrouteAll();
    }
    await go();
    await page.reload();
    await sees("All is well.");
    assertQuiet();
  },

  async "a node that is down is named, with the command that helps"(scene) {
    const { page, cluster, db, go, sees, look, assertQuiet } = scene;
    await go();
    await cluster.kill("n3");
    await sees(/n3 is down or cut off\. Every key still answers\..*murmur node n3/);
    await db.bucket("users").put("eve", "missed by n3");
    await sees(/waits? for it.*64 partitions with 1 replica down/);
    await look("one-down");
    await go("keys", "users", "eve");
    await sees("Nothing is known of n3.");
    await look("key-one-down");
    await page.getByLabel("ALL", { exact: true }).check();
    await sees("The read has failed");
    await go("ring", "users", "eve");
    await sees(/replicas are .*\. n3 is down\./);
    await cluster.start("n3");
    await go();
    await sees("All is well.");
    assertQuiet(status(503));
  },

  async "beside a cut, no replica is called in sync, and a bucket whose level fails is named"(scene) {
    const { page, cluster, db, go, sees, look, assertQuiet } = scene;
    await db.createBucket("strict", { consistency: "ALL" });
    await db.bucket("users").put("cut", "first", { consistency: "ALL" });
    await cluster.partition(["n3"], ["n1", "n2"]);
    await go();
    await sees(/n3 is down or cut off\. Some keys may not answer\..*level of strict \(ALL\).*murmur status/);
    await look("cut-off");

    await go("keys", "users", "cut");
    await sees(/Only 2 of 3 replicas have responded\..*Nothing is known of n3.*has this value/s);
    assert.doesNotMatch(await page.getByRole("main").innerText(), /in sync|has the newest/);
    await scene.press("Edit");
    await page.locator("textarea").fill("typed with care");
    await page.getByLabel("ALL", { exact: true }).check();
    await sees("The read has failed");
    assert.equal(await page.locator("textarea").inputValue(), "typed with care");
    await look("edit-beside-failure");
    await cluster.heal();
    await page.getByLabel("QUORUM", { exact: true }).check();
    await sees(/first.*New value/s);
    await scene.press("Save");
    await page.getByRole("button", { name: "Edit" }).waitFor();
    assert.equal((await db.bucket("users").get("cut")).value, "typed with care");
    await db.dropBucket("strict");
    assertQuiet(status(503, 504));
  },

  async "an edit outlasts a node that does not answer, and a link that the user does not confirm"(scene) {
    const { page, user, go, sees, press, look, assertQuiet } = scene;
    await go("keys", "users", "lovelace");
    await press("Write a value");
    await page.locator("textarea").fill("Lovelace");
    await sees(/This is no JSON.*change the content type to text\/plain/);
    await page.route("**/v1/**/*64/**", (route) => route.abort());
    await press("Read again");
    await sees(/This key cannot be read at present.*the node does not answer/s);
    await look("edit-without-node");
    await page.unrouteAll();
    await sees("There is no such key.");

    user.agrees = false;
    await Promise.all([page.waitForEvent("dialog"), page.getByRole("link", { name: "Locks" }).click()]);
    await page.waitForURL(/lovelace$/);
    assert.equal(await page.locator("textarea").inputValue(), "Lovelace");
    user.agrees = true;
    await page.getByRole("link", { name: "Locks" }).click();
    await page.locator("textarea").waitFor({ state: "detached" });
    assertQuiet(/status of 404|net::ERR_/);
  },

  async "Look up looks again, takes keys as they are shown, and finds cells"(scene) {
    const { page, db, go, sees, press, look, assertQuiet } = scene;
    const lookUp = (text: string) =>
      page
        .getByLabel("Bucket and key")
        .fill(text)
        .then(() => press("Look up"));
    const words = db.bucket("words", { consistency: "ALL" });
    await go("keys", "words", "late");
    await sees("There is no such key.");
    await words.put("late", "has come");
    await press("Look up");
    await sees("has come");

    await go("keys", "words");
    await sees("has come");
    const keys = ["🧑‍💻 dev", "🏳️‍🌈", "👩🏽‍🚀", "می‌خواهم"];
    for (const key of [...keys, "a\u200db"]) await words.put(key, `of ${key.length}`);
    await press("Look up");
    await sees(String.raw`"a\u200db"`);
    const shown = await page.locator("main a.key").allTextContents();
    for (const key of keys) assert.ok(shown.includes(key), `${key} is not among ${shown}`);
    await look("emoji");
    await lookUp(String.raw`words/"a\u200db"`);
    await sees(/in sync.*of 3/s);

    await lookUp("timelines/new/row");
    await sees("No cells here. To write one, open it by its sort key.");
    await look("no-cells");
    await page.getByLabel("Sort key of a cell").fill("2026/11");
    await press("Open cell");
    await save(scene, "Write a value", '"first post"');
    await page.getByRole("button", { name: "Edit" }).waitFor();
    await go("keys");
    await lookUp("timelines/new/row/2026/11");
    await sees(/The cell 2026\/11 of.*first post/s);
    assertQuiet(status(404));
  },

  async "links that have broken a moment ago are not called cut"(scene) {
    await scene.go();
    const sentence = "n3 counts as cut off from n1 and n2, because their links keep breaking: check the MTU.";
    const findings: Overview["findings"] = [{ level: "error", kind: "cut-off", nodes: ["n3"], sentence, command: "" }];
    await changeOverview(scene, (overview) => ({ ...overview, findings }));
    await scene.sees(/n3 is up, but its links broke a moment ago\..*30 seconds/);
    await scene.look("links-broke");
    await scene.page.unrouteAll();
    await scene.page.reload();
    await scene.sees("All is well.");
  },

  async "an owner that is behind is shown with its own value, and repaired by a click"(scene) {
    const { page, db, go, sees, press, look, assertQuiet } = scene;
    await db.bucket("users").put("mia", "new", { consistency: "ALL" });
    // Real owners do not stay behind for long enough.
    await page.route("**/v1/replicas64/**", async (route) => {
      const json = await (await route.fetch()).json();
      Object.assign(json.replicas[2], { state: "behind", values: [{ contentType: "text/plain", value: btoa("old") }] });
      await route.fulfill({ json });
    });
    await go("keys", "users", "mia");
    await sees(/n\d is behind\..*is behind.*old/s);
    await look("behind");
    await page.unrouteAll();
    const repairing = page.waitForRequest(/keys64.*\?r=3&merge=never$/);
    await press("Repair");
    await repairing;
    await sees("The replicas are in sync.");
    assertQuiet();
  },

  async "a change of the layout is shown from its plan to its end"({ cluster, ask, go, sees, look, assertQuiet }) {
    const post = (path: string) =>
      eventually(
        () => ask("POST", `/v1/layout/${path}`),
        ({ ok }) => ok,
      );
    await cluster.spare();
    await go("layout");
    await sees("murmur layout add n4");
    await post("add?node=n4");
    await sees(/A change is staged.*murmur layout commit \d+/);
    await look("layout-staged");
    // The newcomer reaches too few old owners, so the change cannot end before it is seen.
    await cluster.partition(["n4"], ["n2", "n3"]);
    await post("commit");
    await sees(/The layout is changing.*% copied.*It waits for n4/);
    await look("layout-changing");
    await cluster.heal();
    await sees(/The layout is settled.*4 members/);
    assertQuiet();
  },

  async "the headline has the time of the whole chart, not that of its last seconds"(scene) {
    const { page, go, sees, assertQuiet } = scene;
    await go();
    await changeOverview(scene, (overview) => {
      const figures = { reads: 9, writes: 0, failed: 0, readRepairs: 0, hedges: 0, hedgesWon: 0, p99Ms: 50 };
      const now = Math.floor(overview.at / 1000);
      const seconds = Array.from({ length: 60 }, (_, ago) => ({
        ...figures,
        at: now - ago,
        p50Ms: ago < 5 ? 0.3 : 12,
      }));
      return { ...overview, findings: [], missing: [], vitals: overview.vitals.map((each) => ({ ...each, seconds })) };
    });
    await sees(/typically took 12\sms.*half take less than 12\sms/s);
    await page.unrouteAll();
    assertQuiet();
  },

  async "a hundred nodes and a thousand buckets fit, and peers without a report are named"(scene) {
    const { page, go, sees, press, look, assertQuiet } = scene;
    await go();
    await changeOverview(scene, hundredLike);
    await sees(/n42 is out of disk.*34 of 34 up.*Without n100 \(no readable report/);
    await look("hundred");
    await multiply(
      scene,
      "/v1/buckets",
      "buckets",
      BUCKETS.map((bucket) => ({ bucket })),
    );
    await multiply(
      scene,
      "/v1/indexes",
      "indexes",
      BUCKETS.map((bucket) => ({ bucket })),
    );
    await multiply(
      scene,
      "/v1/layout",
      "members",
      BUCKETS.slice(0, 100).map((_, at) => ({ node: `n${at + 1}` })),
    );
    const lists = {
      nodes: /16 of 100 nodes.*n42.*n77.*n1/s,
      layout: "16 of 100 members",
      keys: /16 of 1,0\d\d buckets/,
      lost: /16 of \d+ buckets/,
      locks: "16 of 100 agreed buckets",
      slow: /16 of 1,0\d\d buckets/,
      buckets: /16 of 1,000 buckets.*16 of 1,000 indexes/s,
    };
    for (const [screen, text] of Object.entries(lists)) {
      await go(screen);
      await sees(text);
      await look(`thousand-${screen}`);
      const lastList = await page.getByRole("searchbox").last().boundingBox();
      assert.ok(Number(lastList?.y) < 3 * WIDE.height && (await page.locator(".chips a").count()) <= 17, screen);
    }
    await page.getByLabel("Filter buckets").fill("Tenant-7");
    await press("Show all 111");
    await sees(/111 of 1,000 buckets.*tenant-7\D.*tenant-70\D.*tenant-799/s);
    await go();
    await page.unrouteAll();
    assertQuiet();
  },

  async "a node that refuses a report, and one that has gone, leave no false calm"(scene) {
    const { page, cluster, sees, look, assertQuiet } = scene;
    await page.route("**/v1/cluster/*", (route) => route.fulfill({ status: 404, json: { detail: "no such path" } }));
    await page.reload();
    await sees(/All nodes are up.*no such path/);
    await look("refused-report");
    await page.unrouteAll();
    await sees("All is well.");
    await cluster.kill("n1");
    await sees("n1 does not answer.");
    assert.equal(await page.locator(".notice a").first().getAttribute("href"), `${cluster.urls[1]}/#/`);
    await look("gone");
    assertQuiet(/status of 404|net::ERR_/);
  },
};

const BUCKETS = Array.from({ length: 1000 }, (_, index) => `tenant-${(index * 7) % 1000}`);

/** Lets the node seem to respond with a longer list: its first item, once with each of these changes. */
async function multiply({ page, ask }: Scene, path: string, list: string, changes: readonly object[]): Promise<void> {
  const report = (await (await ask("GET", path)).json()) as Record<string, object[]>;
  const json = { ...report, [list]: changes.map((change) => ({ ...report[list]?.[0], ...change })) };
  await page.route(`**${path}`, (route) => route.fulfill({ json }));
}

/** The same cluster with a thousand buckets, and a hundred nodes in three datacenters. The last of them cannot tell anything. */
function hundredLike(overview: Overview): Overview {
  const { cluster, vitals } = overview;
  const ids = Array.from({ length: 100 }, (_, index) => `n${index + 1}`);
  const nodes = ids.map((node, index) => ({
    ...(cluster.nodes[0] as (typeof cluster.nodes)[number]),
    node,
    datacenter: `dc${(index % 3) + 1}`,
    rebuilding: node === "n77" ? 9 : 0,
  }));
  const buckets = BUCKETS.map((bucket, index) => ({
    ...cluster.defaults,
    bucket,
    ...(index % 10 === 0 && { writes: "agreed" as const }),
  }));
  const secondsOf = (index: number) =>
    Array.from({ length: 180 }, (_, before) => {
      const swell = 2 + Math.sin(before / 7 + index) + Math.sin(before * index) / 2;
      const figures = { reads: 200 * swell, writes: 50 * swell, failed: 0, readRepairs: 0, hedges: 0, hedgesWon: 0 };
      return { at: Math.floor(overview.at / 1000) - before, ...figures, p50Ms: swell / 2, p99Ms: 4 * swell };
    });
  const sentence = "The disk of n42 is full: make room, and `murmur buckets n42` on its host shows what takes it.";
  return {
    ...overview,
    cluster: { ...cluster, nodes, buckets },
    findings: [{ level: "error", kind: "disk", nodes: ["n42"], sentence, command: "murmur buckets n42" }],
    vitals: ids
      .slice(0, -1)
      .map((self, index) => ({ ...(vitals[0] as Overview["vitals"][number]), self, seconds: secondsOf(index) })),
    missing: [{ node: "n100", why: "unable" }],
  };
}

test("the dashboard", { skip }, async (context) => {
  const scene = await startScene(context, {
    users: { type: "register" },
    carts: { type: "siblings", ttl: "5h" },
    visits: { type: "counter" },
    tags: { type: "set" },
    profiles: { type: "map" },
    timelines: { type: "row" },
    orders: { indexes: { byCustomer: ["customer.id", "-createdAt"] } },
    locks: { type: "register", writes: "agreed" },
  });
  for (const [name, step] of Object.entries(STEPS)) await context.test(name, () => step(scene));
});
