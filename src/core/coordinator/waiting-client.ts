/**
 * The client of a request that may have to wait, in the request queue (core/queue/) or for a shared write.
 */

export interface WaitingClient {
  readonly hasLeft?: boolean;
  /**
   * Overrides the weight. `small` is for a batch in which a protocol has gathered small requests of many clients. `large`
   * is for a request that is one item of a client's batch.
   */
  readonly size?: "small" | "large" | undefined;
  /**
   * Called when the request joins the queue. From then on its duration says nothing about the node's load. Returns false
   * if there is no memory for the request to wait in.
   */
  joinQueue?(): boolean;
  /** Called with the time that the request has waited, when it begins or is refused. */
  onWaited(waitedMs: number): void;
}
