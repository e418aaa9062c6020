/**
 * Keeps the items of each request within a node's limit, which the CLI learns from the node's refusal.
 */

import { type Cluster, type ClusterRequest, type ClusterResponse, limitFromRefusal } from "./cluster.js";

/** The most items of one request, unless a node's limit is lower. */
const ITEMS_MAX = 1000;

export class SizedRequests {
  /** It becomes lower when a node refuses so many items. */
  itemsMax: number = ITEMS_MAX;

  constructor(private readonly cluster: Cluster) {}

  /** Asks for at most `wanted` items, and again for fewer if the node refuses because of its limit `limitName`. */
  async ask(
    request: (items: number) => ClusterRequest,
    limitName: string,
    wanted: number = ITEMS_MAX,
  ): Promise<ClusterResponse> {
    const items = Math.min(wanted, this.itemsMax);
    const response = await this.cluster.ask(request(items));
    const nodeLimit = limitFromRefusal(response, limitName);
    if (nodeLimit === undefined || nodeLimit >= items) return response;
    this.itemsMax = Math.min(this.itemsMax, nodeLimit);
    return this.ask(request, limitName, wanted);
  }
}
