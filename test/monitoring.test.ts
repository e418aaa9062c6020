/** The alert rules and the dashboard in monitoring/ ask for metrics and codes that exist, and the alerts fire. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { test } from "node:test";
import { PROBLEMS } from "../src/api/problem.js";
import { PromMeter } from "../src/machine/system/meter.js";
import { METRICS } from "../src/machine/system/metrics.js";
import { pageText, ROOT } from "./pages.js";

test("every metric named in monitoring/ exists, and none by its former name", async () => {
  const scraped = [...(await new PromMeter().text()).matchAll(/^# TYPE (\w+)/gm)].map(([, name]) => name as string);
  const known = new Set([...Object.keys(METRICS), ...scraped.filter((name) => !name.startsWith("murmur_"))]);
  for (const file of readdirSync(new URL("monitoring/", ROOT))) {
    const named = pageText(`monitoring/${file}`).match(/\b(murmur|process|nodejs)_\w+/g) ?? [];
    assert.ok(named.length > 10, file);
    const unknown = named.filter((name) => !known.has(name) && !known.has(name.replace(/_(bucket|sum|count)$/, "")));
    assert.deepEqual(unknown, [], file);
  }
});

test("the alerts on failing requests know each code that is no fault of the client", () => {
  // It is in order that a node stops or builds an index. `not-built` is a request that no node can serve.
  const expected = Object.entries(PROBLEMS)
    .filter(([code, { status }]) => status >= 500 && !["draining", "index-building", "not-built"].includes(code))
    .map(([code]) => code);
  const lists = [
    ...pageText("monitoring/alerts.yml").matchAll(/murmur_(?!redis|feed)\w+\{[^}]*(?:result|code)=~"([^"]+)"/g),
  ];
  assert.equal(lists.length, 4);
  for (const [, codes] of lists) assert.deepEqual(codes?.split("|").toSorted(), expected.toSorted());
});

test("the alerts fire as monitoring/alerts.test.yml expects", (context) => {
  const words = ["test", "rules", "monitoring/alerts.test.yml"];
  const { error, status, stdout, stderr } = spawnSync("promtool", words, { cwd: ROOT, encoding: "utf8" });
  if (error !== undefined) {
    assert.ok(process.env.MURMUR_REQUIRE_ALL !== "1", "promtool is not installed");
    return context.skip("promtool is not installed");
  }
  assert.equal(status, 0, stdout + stderr);
});
