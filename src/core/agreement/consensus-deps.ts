/**
 * What all proposers and transactions of a node share, beyond the parts of any coordinator.
 */

import type { DynamoCore } from "../dynamo-core.js";
import type { AgreedDeps, NodeAgreement } from "./agreed-deps.js";
import { IdPages } from "./id-pages.js";
import { ResponseTimes } from "./response-times.js";
import { RoundBatcher } from "./round-batching.js";

interface ConsensusDeps extends AgreedDeps {
  readonly responseTimes: ResponseTimes;
  readonly idPages: IdPages;
}

export function consensusDepsOf(core: DynamoCore, agreement: NodeAgreement): ConsensusDeps {
  const { single } = core.coordinators;
  const { call, topologyVersionOf: stepOf } = new RoundBatcher(single);
  const idPages = new IdPages(single);
  const responseTimes = new ResponseTimes(single.roundTripMsTo);
  return { ...single, agreement, idPages, call, topologyVersionOf: stepOf, responseTimes };
}
