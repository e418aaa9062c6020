/**
 * The wiring of agreed buckets: the proposer of their cells, transactions, and the background work of both.
 */

import type { CoordinatorDeps } from "../coordinator/requests.js";
import type { DynamoCore, NodeBasics } from "../dynamo-core.js";
import { AgreedCells } from "./agreed-cells.js";
import { AGREEMENT, proposeRead, settle } from "./agreement.js";
import { AgreementJoin } from "./agreement-join.js";
import { AgreementUpkeep } from "./agreement-upkeep.js";
import { consensusDepsOf } from "./consensus-deps.js";
import { expiryRefusalFor } from "./expire.js";
import { ExpirySweep } from "./expiry-sweep.js";
import { LastProposers } from "./last-proposers.js";
import { withLateMerges } from "./late-merges.js";
import { Tickets } from "./tickets/tickets.js";
import { BackupHold } from "./transactions/backup-hold.js";
import { ClosedBuckets } from "./transactions/closed-buckets.js";
import { versionIn } from "./transactions/own-records.js";
import { Transactions } from "./transactions/transactions.js";

/**
 * Upkeep has the time of so many requests to finish a transaction, which takes several rounds of Paxos in a row. With
 * that of one, slow disks and links would make each of its tries fail at the same step.
 */
const SETTLE_TIMEOUTS = 5;

/** What each coordinator carries for agreed buckets. It is made before the coordinators, and all the rest after them. */
export interface AgreementHooks extends Pick<CoordinatorDeps, "agreement" | "completing" | "expiryRefusal"> {
  readonly lastProposers: LastProposers;
  readonly backupHold: BackupHold;
}

export interface AgreementDeps {
  readonly agreedCells: AgreedCells;
  readonly transactions: Transactions;
  readonly lastProposers: LastProposers;
  readonly tickets: Tickets;
  readonly backupHold: BackupHold;
  readonly join: AgreementJoin;
  readonly upkeep: AgreementUpkeep;
  readonly expirySweep: ExpirySweep;
  readonly closedBuckets: ClosedBuckets;
}

export function agreementHooksOf({ self, ring, isAlive, world, config, memberAbilities }: NodeBasics): AgreementHooks {
  const doAllFollow = () => memberAbilities.lacking("last-proposer").length === 0;
  return {
    agreement: AGREEMENT,
    lastProposers: new LastProposers({ self, ring, isAlive, clock: world.clock, doAllFollow }),
    backupHold: new BackupHold(world.clock, config.archive !== undefined),
    completing: new Set(),
    expiryRefusal: () => expiryRefusalFor(memberAbilities.lacking("agreed-expiry")),
  };
}

export function openAgreement(core: DynamoCore, { backupHold, lastProposers }: AgreementHooks): AgreementDeps {
  const { world, limits, ring, jobs, others, isAlive, hasAgreedBuckets, incarnation, local, network } = core;
  const { hybridClock, readiness, acceptorStatus } = incarnation;
  const single = consensusDepsOf(core);
  const agreedCells = new AgreedCells({ ...single, call: withLateMerges(single), random: world.random });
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
    can: single.can,
    isFirstStore: () => incarnation.isFirstStore,
    isConfirmed: () => network.peers.isConfirmed,
    settle: (storageKey: Uint8Array) =>
      settle(single, agreedCells, storageKey, SETTLE_TIMEOUTS * limits.requestDeadlineMs),
  };
  const tickets = new Tickets(single, { rpc: network.rpc, others, isAble: (peer) => network.peers.can(peer, "turns") });
  const versionHere = (storageKey: Uint8Array) => versionIn(world.storage, storageKey);
  const closedBuckets = new ClosedBuckets(background);
  core.derived.add(closedBuckets);
  return {
    agreedCells,
    closedBuckets,
    lastProposers,
    tickets,
    transactions: new Transactions({ ...single, tickets, versionHere }, () =>
      core.memberAbilities.lacking("transactions"),
    ),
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
