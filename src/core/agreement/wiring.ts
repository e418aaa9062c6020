/**
 * The wiring of agreed buckets: the proposer of their cells, transactions, and the background work of both.
 */

import type { CoordinatorDeps } from "../coordinator/deps.js";
import { storageKeyOf } from "../coordinator/locate.js";
import type { Stamp } from "../crdt/stamp.js";
import type { DynamoCore, NodeBasics } from "../dynamo-core.js";
import { partitionIn, placementIn } from "../replica/storage-keys.js";
import { AgreedCells } from "./agreed-cells.js";
import type { NodeAgreement } from "./agreed-deps.js";
import { AGREEMENT, proposeRead, settle } from "./agreement.js";
import { AgreementJoin } from "./agreement-join.js";
import { AgreementUpkeep } from "./agreement-upkeep.js";
import { consensusDepsOf } from "./consensus-deps.js";
import { ExpirySweep } from "./expiry-sweep.js";
import { withOwnValues } from "./far-values.js";
import { LastProposers } from "./last-proposers.js";
import { withLateMerges } from "./late-merges.js";
import { acceptorsOf } from "./proposer.js";
import { Tickets } from "./tickets/tickets.js";
import { BackupHold } from "./transactions/backup-hold.js";
import { ClosedBuckets } from "./transactions/closed-buckets.js";
import { FirstKeyLooks } from "./transactions/lock-passing.js";
import { ownStateIn } from "./transactions/own-records.js";
import type { TransactionKey } from "./transactions/transaction-api.js";
import { Transactions } from "./transactions/transactions.js";

/**
 * Upkeep has the time of so many requests to finish a transaction, which takes several rounds of Paxos in a row. With
 * that of one, slow disks and links would make each of its tries fail at the same step.
 */
const SETTLE_TIMEOUTS = 5;

export interface AgreementDeps extends Pick<NodeAgreement, "lastProposers" | "backupHold"> {
  readonly agreedCells: AgreedCells;
  readonly transactions: Transactions;
  readonly tickets: Tickets;
  readonly join: AgreementJoin;
  readonly upkeep: AgreementUpkeep;
  readonly expirySweep: ExpirySweep;
  readonly closedBuckets: ClosedBuckets;
  /** See `NodeApi.probableVersionOf`. */
  readonly probableVersionOf: (key: TransactionKey) => Stamp | undefined;
}

/** This is made before the coordinators, which carry it, and all the rest of agreement after them. */
export function nodeAgreementOf(
  { self, ring, isAlive, world, config }: NodeBasics,
  peers: Pick<CoordinatorDeps, "roundTripMsTo" | "clusterVersion">,
): NodeAgreement {
  return {
    ...AGREEMENT,
    lastProposers: new LastProposers({ self, ring, isAlive, clock: world.clock, ...peers }),
    backupHold: new BackupHold(world.clock, config.archive !== undefined),
    completing: new Set(),
    firstKeyLooks: new FirstKeyLooks(),
  };
}

export function openAgreement(core: DynamoCore, agreement: NodeAgreement): AgreementDeps {
  const { backupHold, lastProposers } = agreement;
  const { world, limits, ring, jobs, others, isAlive, hasAgreedBuckets, incarnation, local, network } = core;
  const { hybridClock, readiness, acceptorStatus } = incarnation;
  const single = consensusDepsOf(core, agreement);
  const call = withLateMerges({ ...single, call: withOwnValues(single, core.coordinators.ownResponse) });
  const agreedCells = new AgreedCells({ ...single, lastProposers, call, random: world.random });
  const background = {
    ...world,
    ...local,
    ...core.background,
    limits,
    ring,
    jobs,
    rpc: network.rpc,
    hybridClock,
    readiness,
    acceptorStatus,
    isAlive,
    isConnected: single.isConnected,
    isFirstStore: () => incarnation.isFirstStore,
    isConfirmed: () => network.peers.isConfirmed,
    settle: (storageKey: Uint8Array, onEnd: () => void) =>
      settle(single, agreedCells, storageKey, SETTLE_TIMEOUTS * limits.requestDeadlineMs, onEnd),
  };
  const tickets = new Tickets(single, { rpc: network.rpc, others, isConnected: single.isConnected });
  const stateHere = (storageKey: Uint8Array) => ownStateIn(world.storage, storageKey);
  const probableVersionOf = (key: TransactionKey) => {
    const storageKey = storageKeyOf(single, key);
    const isReplica = acceptorsOf(ring, storageKey).prepareSet.includes(core.self);
    const isReady = isReplica && readiness.isReady(placementIn(storageKey), partitionIn(storageKey, ring.partitions));
    return isReady ? stateHere(storageKey)?.version : undefined;
  };
  const closedBuckets = new ClosedBuckets(background);
  core.derived.add(closedBuckets);
  return {
    agreedCells,
    closedBuckets,
    lastProposers,
    probableVersionOf,
    tickets,
    transactions: new Transactions({ ...single, tickets, stateHere }),
    backupHold,
    join: new AgreementJoin(background, others, () => hybridClock.actor, hasAgreedBuckets),
    upkeep: new AgreementUpkeep(background, hasAgreedBuckets),
    expirySweep: new ExpirySweep({
      ...background,
      settle: (storageKey, onEnd) =>
        proposeRead(agreedCells, storageKey, limits.requestDeadlineMs, ({ status }) => onEnd(status === "done")),
    }),
  };
}
