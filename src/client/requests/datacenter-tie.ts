/**
 * Keeps a write at a local level in one datacenter, once it may have been applied there.
 *
 * A retry counts once because its quorum overlaps that of the first attempt. The local quorums of two datacenters do
 * not overlap, so the second one would apply the write again, and could not tell what has been written since.
 */

import type { Endpoint } from "../connection/endpoint.js";
import { errorOf, type MurmurError } from "../errors.js";
import type { ClientCall } from "./client-call.js";

export class DatacenterTie {
  /** Whether the level of any attempt may have been local. A bucket's level can change between two of them. */
  isLocal = false;
  private last: Pick<Endpoint, "url" | "datacenter"> | undefined;

  constructor(private readonly call: Pick<ClientCall, "mayBeLocal">) {}

  onSent({ url, datacenter }: Endpoint): void {
    this.isLocal ||= this.call.mayBeLocal?.() ?? true;
    this.last = { url, datacenter };
  }

  /** Whether this node must not get the write if an earlier attempt may have been applied. */
  forbids({ url, datacenter }: Endpoint): boolean {
    return this.isLocal && url !== this.last?.url && datacenter !== this.last?.datacenter;
  }

  error(cause: MurmurError | undefined): MurmurError {
    const { url: node, datacenter = node } = this.last ?? {};
    const detail = `the client has left ${datacenter}, where this write may have been applied; at a local level it is not sent to another datacenter`;
    return errorOf({ code: "connection", detail, mayHaveApplied: true, node, cause });
  }
}
