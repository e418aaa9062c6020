/** Long lists of ids, which are joined in their bytes. idempotency.test.ts has the laws, on short ones. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { IdList } from "../../../../src/core/crdt/idempotency/id-list.js";
import { withIds } from "../../../../src/core/crdt/idempotency/idempotency.js";
import { register } from "../../../../src/core/crdt/register.js";
import { Reader, Writer } from "../../../../src/util/bytes.js";
import { idOf } from "../named-facts.js";

const NUMBERS = Array.from({ length: 300 }, (_, number) => number);
const idNumber = (number: number) => idOf(`${number}`, { kind: "delete" });
const stampOf = (number: number) => ({ timeUs: 1 + 1000 * number, actor: BigInt(1 + (number % 3)) });
const listOf = (numbers: readonly number[]) =>
  numbers.reduce((list, number) => list.with(idNumber(number), stampOf(number)), IdList.EMPTY);

function bytesOf(list: IdList): Uint8Array {
  const writer = new Writer();
  list.write(writer);
  return writer.finish();
}

test("a join of long lists finds each difference, with the same table of stamps and with another", () => {
  const all = bytesOf(listOf(NUMBERS));
  for (const [every, first] of [
    [100, 5],
    [7, 3],
    [50, 0],
    [3, 1],
  ] as const) {
    const ours = listOf(NUMBERS.filter((number) => number % every !== first));
    const theirs = listOf(NUMBERS.filter((number) => number % every !== first + 1));
    const { ids, inOurs, inTheirs } = ours.join(IdList.read(new Reader(bytesOf(theirs))));
    assert.deepEqual(bytesOf(ids), all);
    assert.deepEqual([ours.count + inOurs.length, theirs.count + inTheirs.length], [300, 300]);
    for (const number of NUMBERS) assert.deepEqual(ids.find(idNumber(number)), stampOf(number));
  }
});

test("an id with two stamps is found among many equal ones", () => {
  const theirs = listOf(NUMBERS.toSpliced(150, 1)).with(idNumber(150), stampOf(151));
  const { ids } = listOf(NUMBERS).join(theirs);
  assert.deepEqual(ids.repeatedStamps(), [[stampOf(150), stampOf(151)]]);
  assert.equal(IdList.read(new Reader(bytesOf(ids))).count, 300);
});

test("a recent state with many ids is decoded once, and is not taken for another of the same length", () => {
  const { mutate, encode, decode, bottom } = withIds(register);
  const changeOf = (number: number) =>
    ({ op: { kind: "delete" }, id: idNumber(number), stamp: stampOf(number), context: EMPTY_CONTEXT }) as const;
  const full = Array.from({ length: 1000 }, (_, number) => changeOf(number)).reduce(mutate, bottom);
  const first = decode(encode(full));
  assert.equal(decode(encode(full)), first);
  for (let number = 1000; number < 1004; number++) {
    const bytes = encode(mutate(full, changeOf(number)));
    assert.deepEqual(encode(decode(bytes)), bytes);
  }
  assert.notEqual(decode(encode(full)), first, "only a few are kept");
});
