/**
 * What all proposers and transactions of a node share, beyond the parts of any coordinator.
 */

import type { CoordinatorParts } from "../coordinator/coordinator.js";
import type { DynamoCore } from "../dynamo-core.js";
import { AnswerTimes } from "./answer-times.js";
import { GatheredRounds } from "./gathered-rounds.js";
import { IdPages } from "./id-pages.js";

interface ConsensusParts extends CoordinatorParts {
  readonly answerTimes: AnswerTimes;
  readonly idPages: IdPages;
}

export function consensusPartsOf(core: DynamoCore): ConsensusParts {
  const { single } = core.coordinators;
  const { call, stepOf } = new GatheredRounds({
    ...single,
    shortensReplies: (node) => core.network.peers.can(node, "gathered-rounds"),
  });
  const idPages = new IdPages({ ...single, mayCut: () => core.memberAbilities.lacking("id-pages").length === 0 });
  return { ...single, idPages, call, stepOf, answerTimes: new AnswerTimes() };
}
