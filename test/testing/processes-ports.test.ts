/** Clusters of tests that run side by side never get the same port, even while their nodes are down. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { freePorts, releasePorts, reserve } from "../../src/testing/processes.js";

function reserveElsewhere(port: number): string {
  const file = JSON.stringify(new URL("../../src/testing/processes.js", import.meta.url));
  const script = `import(${file}).then(async ({ reserve }) => process.stdout.write(String(await reserve(${port}))))`;
  return execFileSync(process.execPath, ["-e", script], { encoding: "utf8" });
}

test("a port stays reserved for all processes until it is given back, or its process ends", async () => {
  const [port] = (await freePorts(1)) as [number];
  assert.equal(await reserve(port), false);
  assert.equal(reserveElsewhere(port), "false");
  releasePorts([port]);
  assert.equal(reserveElsewhere(port), "true");
  assert.equal(await reserve(port), true);
  releasePorts([port]);
});
