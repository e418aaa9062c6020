/**
 * A shop that sells tea, and a stock that hears of each sale by an event: docs/agreement.md.
 *
 * It needs the agreed buckets `orders`, `stock` and `locks`, and a bucket `pending` of the type `set`.
 *
 *     node examples/shop.js http://127.0.0.1:8101
 */
import { randomUUID } from "node:crypto";
import { MurmurClient } from "murmurdb/client";
import { applyOnce, Outbox } from "./outbox.js";

const db = new MurmurClient({ nodes: process.argv.slice(2) });
const stock = db.bucket("stock");

// Stands for a queue and its receiver. It delivers each event twice, as any queue may.
async function send(event) {
  for (const { item, quantity } of [event, event]) {
    await applyOnce(stock, item, event, ({ sold } = { sold: 0 }) => ({ sold: sold + quantity }));
  }
}

const outbox = new Outbox(db, send);

/** The order keeps the ids of its requests, so one that is repeated changes nothing. */
function orderTea(key, requestId, quantity) {
  return outbox.change(key, ({ teas = 0, requests = [] } = {}) => {
    if (requests.includes(requestId)) return undefined;
    return { state: { teas: teas + quantity, requests: [...requests, requestId] }, event: { item: "tea", quantity } };
  });
}

// The customer clicks twice.
const requestId = randomUUID();
const [order] = await Promise.all([orderTea("17", requestId, 2), orderTea("17", requestId, 2)]);

// A service calls `sweep` every few seconds. One process does that for all; two at once would do no harm.
await db.bucket("locks").lead("sweeper", { ttl: "10s" }, () => outbox.sweep());

const { value: tea } = await stock.get("tea");
console.log(`ordered: ${order.teas}, sold: ${tea.state.sold}`);
await db.close();
