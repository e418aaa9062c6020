/**
 * The messages of one call of a script. The script may run several times, so they are held back until its change is
 * stored, and only those of its last run are published.
 */
import { bytesOfText } from "../../../core/crdt/redis/redis-value.js";
import { allowedChannel } from "../commands/pubsub.js";
import { asRefusal } from "../reply.js";
import type { Session } from "../session.js";
import type { ScriptMessage } from "./messages.js";
import { undone } from "./script-thread.js";

/** A message takes at most so many bytes between nodes, beside its channel and its text. */
const FRAMING_BYTES = 32;

export class Outbox {
  /** What PUBLISH returns for each channel that has been counted. For any other it returns 0. */
  readonly receivers: Map<string, number> = new Map();
  private messages: readonly ScriptMessage[] = [];

  constructor(private readonly session: Session) {}

  /** Takes the messages of a run in place of earlier ones. Throws a refusal unless the session may publish them all. */
  hold(messages: readonly ScriptMessage[]): void {
    this.messages = messages;
    try {
      for (const name of this.channels()) allowedChannel(this.session, "write", name);
    } catch (thrown) {
      throw undone(asRefusal(thrown).text);
    }
  }

  /** Counts the receivers of new channels. Returns whether there are any, so that the run has got a wrong response. */
  async findsReceivers(): Promise<boolean> {
    const { edge, keyspace } = this.session.node;
    const fresh = this.channels().filter((name) => !this.receivers.has(name));
    // Each channel is asked about twice: for its own subscribers, and for those of patterns.
    for (const names of this.inBatches(fresh, (name) => 2 * (name.length + FRAMING_BYTES))) {
      const channels = names.map((name) => keyspace.channelOf(name));
      const counts = await new Promise<readonly number[]>((done) => edge.node.pubsub.countReceivers(channels, done));
      for (const [index, name] of names.entries()) this.receivers.set(name, counts[index] ?? 0);
    }
    return fresh.some((name) => this.receivers.get(name) !== 0);
  }

  /** Sends the messages. The script has its counts already, so nothing waits for the responses of other nodes. */
  publish(): void {
    const { edge, keyspace } = this.session.node;
    for (const batch of this.inBatches(this.messages, ([name, text]) => name.length + text.length + FRAMING_BYTES)) {
      const messages = batch.map(([name, text]) => ({ channel: keyspace.channelOf(name), bytes: bytesOfText(text) }));
      edge.node.pubsub.publish(messages, () => {});
    }
  }

  private channels(): string[] {
    return [...new Set(this.messages.map(([name]) => name))];
  }

  /** Splits items so that each batch fits into a frame between nodes, which has room for the largest value. */
  private inBatches<Item>(items: readonly Item[], bytesOf: (item: Item) => number): Item[][] {
    const batches: Item[][] = [];
    let room = 0;
    for (const item of items) {
      if (bytesOf(item) > room) {
        batches.push([]);
        room = this.session.node.edge.limits.valueBytesMax;
      }
      batches.at(-1)?.push(item);
      room -= bytesOf(item);
    }
    return batches;
  }
}
