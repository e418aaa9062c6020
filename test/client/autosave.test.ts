/** The autosave of docs/client.md, with puts that end when the test says so. samples.long.ts runs it on a cluster. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { samples } from "../samples.js";

const [code] = /^function autosave[\s\S]*?^\}/m.exec(samples().get("autosave.mjs") ?? "") ?? [];
const autosave: (bucket: object, key: string) => (value: number) => Promise<unknown> = new Function(`return ${code}`)();

test("the autosave of the manual has one put under way, and sends the last value also after a failure", async () => {
  const puts: { value: number; resolve: (result: string) => void; reject: (error: Error) => void }[] = [];
  const put = (_key: string, value: number) => new Promise((resolve, reject) => puts.push({ value, resolve, reject }));
  const sent = () => nextTurn().then(() => puts.map(({ value }) => value));
  const save = autosave({ put }, "draft");

  const first = save(1);
  assert.deepEqual(await sent(), [1]);
  const later = [save(2), save(3)];
  assert.deepEqual(await sent(), [1]);

  puts[0]?.reject(new Error("no quorum"));
  await assert.rejects(first, /no quorum/);
  assert.deepEqual(await sent(), [1, 3]);
  puts[1]?.resolve("saved");
  assert.deepEqual(await Promise.all(later), ["saved", "saved"]);

  void save(4);
  assert.deepEqual(await sent(), [1, 3, 4]);
});
