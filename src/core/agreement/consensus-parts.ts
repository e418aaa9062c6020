/**
 * What all proposers and transactions of a node share, beyond the parts of any coordinator.
 */

import type { CoordinatorParts } from "../coordinator/coordinator.js";
import type { DynamoCore } from "../dynamo-core.js";
import { AnswerTimes } from "./answer-times.js";

interface ConsensusParts extends CoordinatorParts {
  readonly answerTimes: AnswerTimes;
}

export function consensusPartsOf({ coordinators: { single } }: DynamoCore): ConsensusParts {
  return { ...single, answerTimes: new AnswerTimes() };
}
