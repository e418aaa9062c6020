/**
 * An outbox and an inbox: a shop changes its orders, and tells other services of each change by events.
 *
 * The state of an order and the events that tell of it are one value in an agreed bucket. So both are written, or none.
 * Each event is published at least once, also if the shop is killed between two steps. A receiver that keeps the ids of
 * the events with its own state applies each once. It needs these buckets:
 *
 *     buckets:
 *       orders: { type: register, writes: agreed }
 *       pending: { type: set }
 *       stock: { type: register, writes: agreed }
 *
 * The set `pending` lists the orders that may have unpublished events. A change of an order takes these steps:
 *
 * 1. It reads the order.
 * 2. It adds the order's key to `pending`. This comes before the write, so no crash hides an event from the sweep.
 * 3. It writes the new state and the event by compare-and-set. If the order has changed, it starts again at step 1.
 * 4. It publishes the events, and only then removes them. A crash in between repeats an event, but never loses one.
 * 5. It removes the key from `pending` with the context of step 2, so a later addition by another process survives.
 *
 * The sweep reads `pending`, writes each listed order back unchanged, and takes steps 4 and 5 with the context of its
 * read. The unchanged write protects a change between steps 2 and 3, whose key the sweep is about to remove: that change
 * fails its compare-and-set, and adds the key again. This works only because step 2 comes after the read.
 *
 * The example has these limits:
 *
 * - A `change` that fails may have been made. To repeat it safely, keep the request's id in the state, as shop.js does.
 * - An event that the queue refuses holds up the later events of its order. If the queue will never accept it, let
 *   `publish` store it elsewhere.
 * - While the queue is down, events pile up in their orders.
 * - The inbox, `applyOnce`, remembers the last 1,000 ids of each key.
 * - Beyond a few hundred changes a second, spread the pending keys over several sets.
 */
import { randomUUID } from "node:crypto";

/** The set of all orders that may have events to publish. */
const PENDING = "orders";

export class Outbox {
  /** `publish` sends an event to a queue, and resolves when the queue has stored it. */
  constructor(db, publish) {
    this.orders = db.bucket("orders");
    this.pending = db.bucket("pending");
    this.publish = publish;
  }

  /**
   * Changes an order. `decide` gets its state, undefined for a new order, and returns the next `state` and the `event`
   * that tells of it. It may be called several times. Without an `event` nothing is published, and if it returns
   * undefined, the order stays as it is. Returns the state of the order.
   */
  async change(key, decide) {
    let context;
    let latest;
    const order = await updateOrKeep(this.orders, key, async ({ state, events } = { events: [] }) => {
      const next = await decide(state);
      latest = next === undefined ? state : next.state;
      context = undefined;
      if (next === undefined) return undefined;
      if (!next.event) return { state: next.state, events };
      // After the order was read, and before it is written.
      ({ context } = await this.pending.addTo(PENDING, key));
      return { state: next.state, events: [...events, { id: randomUUID(), order: key, ...next.event }] };
    });
    // If the event cannot be published now, a sweep does it later.
    if (context !== undefined) await this.deliver(key, order, context).catch(() => {});
    return latest;
  }

  /**
   * Publishes the events of an order in their order, and removes them. One that the queue refuses stays, with those behind
   * it. `context`: what was in the set before the order was written.
   */
  async deliver(key, { events }, context) {
    const published = new Set();
    try {
      for (const event of events) {
        await this.publish(event);
        published.add(event.id);
      }
    } finally {
      // Other processes may have added events meanwhile. Their keys are in the set again, and stay there.
      const isLeft = ({ id }) => !published.has(id);
      if (published.size > 0) await this.orders.update(key, (now) => ({ ...now, events: now.events.filter(isLeft) }));
    }
    await this.pending.removeFrom(PENDING, key, { context });
  }

  /**
   * Publishes what was left behind. Call it every few seconds, in any process. An order that fails holds up no other: at
   * the end the sweep rejects with an AggregateError, which has an error with the `order` for each.
   */
  async sweep() {
    const { value: keys, context } = await this.pending.elements(PENDING);
    const errors = [];
    for (const key of keys) {
      try {
        // It is written as it is: a change that has read the order before must begin again, and add its key again.
        const order = await this.orders.update(key, (now = { events: [] }) => now);
        await this.deliver(key, order, context);
      } catch (cause) {
        errors.push(Object.assign(new Error(`order ${key}: ${cause?.message ?? cause}`, { cause }), { order: key }));
      }
    }
    if (errors.length === 0) return;
    throw new AggregateError(errors, `${errors.length} of ${keys.length} orders still wait, such as ${errors[0].message}`);
  }
}

/** More than are repeated after the longest outage. */
const IDS_MAX = 1000;

/** Applies an event to a key of an agreed bucket, once. `apply` gets the state, and returns the next one. */
export async function applyOnce(bucket, key, event, apply) {
  await updateOrKeep(bucket, key, ({ state, seen } = { seen: [] }) => {
    if (seen.includes(event.id)) return undefined;
    return { state: apply(state, event), seen: [...seen, event.id].slice(-IDS_MAX) };
  });
}

/**
 * An update whose function may find nothing left to do. If its attempt to create the key hangs at a node, `update` then
 * rejects, because that attempt could succeed after a delete. These keys are not deleted, so it cannot.
 */
async function updateOrKeep(bucket, key, change) {
  let isKept = false;
  try {
    return await bucket.update(key, async (value) => {
      const next = await change(value);
      isKept = next === undefined;
      return next;
    });
  } catch (error) {
    if (isKept && error.code === "precondition-failed") return undefined;
    throw error;
  }
}
