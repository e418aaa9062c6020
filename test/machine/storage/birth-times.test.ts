/** The identity of a store where Node.js gives a file's last change as its birth time, as it does without statx. */
import assert from "node:assert/strict";
import fs, { type BigIntStats } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { after, type TestContext, test } from "node:test";
import { identityOf, isUniqueIdentity } from "../../../src/machine/storage/files.js";
import { eventually } from "../../eventually.js";
import { makeTemporaryDirectory } from "./storage-real.js";

const root = makeTemporaryDirectory();
after(() => fs.rmSync(root, { recursive: true }));

const { statSync } = fs;
const statsOf = (path: string) => statSync(path, { bigint: true });

function fakeBirthTimes(context: TestContext, birthOf: (path: string, stats: BigIntStats) => bigint): void {
  const fake = (path: string) => {
    const stats = statsOf(path);
    return Object.assign(stats, { birthtimeNs: birthOf(path, stats) });
  };
  Object.assign(fs, { statSync: fake });
  syncBuiltinESMExports();
  context.after(() => {
    Object.assign(fs, { statSync });
    syncBuiltinESMExports();
  });
}

test("without birth times, a store keeps its identity when it changes, and a copy has another", async (context) => {
  fakeBirthTimes(context, (_, { ctimeNs }) => ctimeNs);
  const file = join(root, "old.db");
  fs.writeFileSync(file, "");
  const [identity, { ctimeNs }] = [identityOf(file), statsOf(file)];
  await eventually(() => {
    fs.appendFileSync(file, "x");
    return statsOf(file).ctimeNs !== ctimeNs;
  });
  assert.equal(identityOf(file), identity);
  assert.equal(isUniqueIdentity(identity), false);
  fs.copyFileSync(file, `${file}.copy`);
  assert.notEqual(identityOf(`${file}.copy`), identity);
});

test("a new file in a new folder keeps its birth time, although that is also its last change", (context) => {
  fakeBirthTimes(context, (path, { ctimeNs }) => (path.startsWith(root) ? ctimeNs : 1n));
  const file = join(root, "new.db");
  fs.writeFileSync(file, "");
  assert.equal(identityOf(file), `${statsOf(file).ino} ${statsOf(file).ctimeNs}`);
});
