/**
 * Collects a simulated client's reads and writes, and sends them as one batch. Each gets the outcome of its item, so
 * the checkers treat it like a request of its own.
 */
import type { ReadOutcome, ReadRequest, WriteOutcome, WriteRequest } from "../core/coordinator/requests.js";
import type { Node } from "../core/node/node.js";
import type { BackgroundRequest } from "../core/queue/background-queue.js";

type Done<Outcome> = (outcome: Outcome) => void;

export class BatchSender implements Pick<Node, "read" | "write"> {
  private readonly reads = new Map<ReadRequest, Done<ReadOutcome>>();
  private readonly writes = new Map<WriteRequest, Done<WriteOutcome>>();

  read(request: ReadRequest, done: Done<ReadOutcome>): void {
    this.reads.set(request, done);
  }

  write(request: WriteRequest, done: Done<WriteOutcome>): void {
    this.writes.set(request, done);
  }

  sendTo(member: Node, background: BackgroundRequest | undefined): void {
    member.batch(
      { reads: [...this.reads.keys()], writes: [...this.writes.keys()] },
      ({ reads, writes }) => {
        for (const [index, done] of [...this.reads.values()].entries()) done(reads[index] as ReadOutcome);
        for (const [index, done] of [...this.writes.values()].entries()) done(writes[index] as WriteOutcome);
      },
      background,
    );
  }
}
