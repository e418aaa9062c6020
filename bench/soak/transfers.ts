/** Transactions: each moves money between two accounts, and leaves a receipt that expires. */
import { below } from "../../src/util/seeded-random.js";
import { checkedGet, forAll, type Load, type LoadParts, namesOf, zipfian } from "./load.js";
import { Counts, Registers } from "./model.js";
import { TTL_MS } from "./waits.js";

const ACCOUNTS = 1000;

/** An account counts its transfers, because the sum of the balances would not show that a whole one is lost. */
interface Account {
  readonly balance: number;
  readonly transfers: number;
}

const NEW_ACCOUNT: Account = { balance: 0, transfers: 0 };

export function transfers({ db, checks, random, scale }: LoadParts): Load {
  const accounts = db.bucket("accounts");
  const counts = new Counts("accounts", checks);
  const receipts = new Registers("receipts", checks, TTL_MS);
  const keys = namesOf("account", ACCOUNTS * scale);
  const draw = zipfian(random, keys);
  let count = 0;
  const transfer = (pair: readonly string[], receipt: string, version: number) =>
    db.transaction(async (tx) => {
      const amount = 1 + below(random, 100);
      const found = await tx.getMany<Account>("accounts", pair);
      for (const [index, key] of pair.entries()) {
        const { balance, transfers } = found[index]?.value ?? NEW_ACCOUNT;
        tx.put("accounts", key, { balance: balance + (index === 0 ? -amount : amount), transfers: transfers + 1 });
      }
      tx.put("receipts", receipt, { version, amount });
    });
  return {
    fill: () => forAll(keys, (key) => accounts.create(key, NEW_ACCOUNT)),
    operate() {
      const pair = [draw(), draw()];
      while (pair[0] === pair[1]) pair[1] = draw();
      const receipt = `receipt-${++count}`;
      return counts.increment(pair, () => receipts.put(receipt, (version) => transfer(pair, receipt, version)));
    },
    sweep: () => ({ accounts: keys.length, receipts: receipts.sweep() }),
    async audit() {
      await forAll(receipts.keys(), (key) => checkedGet(db.bucket("receipts"), receipts, key));
      let sum = 0;
      await forAll(keys, (key) =>
        counts.read(key, async () => {
          const { value } = await accounts.get<Account>(key);
          sum += value?.balance ?? 0;
          return value?.transfers ?? Number.NaN;
        }),
      );
      checks.note("sum of the balances", sum === 0 ? undefined : `it is ${sum}, and should be 0`);
    },
  };
}
