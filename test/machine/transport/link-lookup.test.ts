/** The DNS lookup for a peer runs once at a time, however often the peer is dialled meanwhile. */
import assert from "node:assert/strict";
import dns from "node:dns";
import { syncBuiltinESMExports } from "node:module";
import { after, test } from "node:test";
import { sharedLookup } from "../../../src/machine/transport/link.js";

type OnResult = (error: null, address: string, family: number) => void;

const { lookup } = dns;
const lookups: OnResult[] = [];
dns.lookup = ((_host: string, _options: object, onResult: OnResult) =>
  void lookups.push(onResult)) as unknown as typeof lookup;
syncBuiltinESMExports();
after(() => {
  dns.lookup = lookup;
  syncBuiltinESMExports();
});

test("a dial takes over the running lookup of the one before it, and a result that comes between two is for the next", async () => {
  let isDialling = true;
  const resolveName = sharedLookup(() => isDialling);
  const results: string[] = [];
  const dial = (name: string) => resolveName("peer", {}, (_error, address) => results.push(`${name} ${address}`));
  dial("first");
  dial("second");
  assert.equal(lookups.length, 1);
  lookups.pop()?.(null, "10.0.0.1", 4);
  assert.deepEqual(results.splice(0), ["second 10.0.0.1"]);
  dial("third");
  isDialling = false;
  lookups.pop()?.(null, "10.0.0.2", 4);
  isDialling = true;
  await new Promise<void>((resolve) =>
    resolveName("peer", {}, (_error, address) => resolve(void results.push(`fourth ${address}`))),
  );
  assert.deepEqual([results, lookups.length], [["fourth 10.0.0.2"], 0]);
  dial("fifth");
  assert.equal(lookups.length, 1, "a result serves one dial");
});
