/**
 * What all proposers and transactions of a node share, beyond the parts of any coordinator.
 */

import type { CoordinatorParts } from "../coordinator/coordinator.js";
import type { DynamoCore } from "../dynamo-core.js";
import { AnswerTimes } from "./answer-times.js";
import { GatheredRounds } from "./gathered-rounds.js";

interface ConsensusParts extends CoordinatorParts {
  readonly answerTimes: AnswerTimes;
}

export function consensusPartsOf(core: DynamoCore): ConsensusParts {
  const { single } = core.coordinators;
  const { call, stepOf } = new GatheredRounds({
    ...single,
    shortensReplies: (node) => core.network.peers.can(node, "gathered-rounds"),
  });
  return { ...single, call, stepOf, answerTimes: new AnswerTimes() };
}
