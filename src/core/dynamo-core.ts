/**
 * What the Dynamo core offers to the features above it: agreement/, feed/ and indexes/. Each of them builds its own parts
 * from this, in its wiring.ts.
 */

import type { ClusterConfig } from "./config/cluster.js";
import type { Limits } from "./config/limits.js";
import type { AskAllDeps } from "./coordinator/ask-all.js";
import type { CoordinatorDeps } from "./coordinator/deps.js";
import type { OwnResponse } from "./coordinator/read.js";
import type { AnyLattice } from "./crdt/registry.js";
import type { JobRunner } from "./jobs/runner.js";
import type { Peers } from "./membership/peers.js";
import type { NodeId, World } from "./ports.js";
import type { AntiEntropy } from "./repair/anti-entropy.js";
import type { Schedule } from "./repair/collection/schedule.js";
import type { StoreRebuild } from "./repair/store-rebuild.js";
import type { Acceptor } from "./replica/agreement/acceptor.js";
import type { DerivedWrites } from "./replica/derived.js";
import type { EntryAges } from "./replica/entry-age.js";
import type { Incarnation } from "./replica/incarnation.js";
import type { KeyDirectory } from "./replica/listing/directory.js";
import type { Replica } from "./replica/replica.js";
import type { Ring } from "./ring/ring.js";
import type { Rpc } from "./rpc/rpc.js";
import type { Turn } from "./turn.js";

/** What all parts of a node use. */
export interface NodeBasics {
  readonly turn: Turn;
  readonly world: World;
  /** Adds the entries that follow from records to the commits of `world.storage`. */
  readonly derived: DerivedWrites;
  readonly jobs: JobRunner;
  readonly config: ClusterConfig;
  readonly limits: Limits;
  readonly ring: Ring;
  readonly self: NodeId;
  /** The other members. The list changes with them: see `Peers.setOthers`. */
  readonly others: NodeId[];
  readonly isAlive: (node: NodeId) => boolean;
}

export interface DynamoCore extends NodeBasics {
  readonly latticeOf: (bucket: string) => AnyLattice;
  readonly hasAgreedBuckets: () => boolean;
  readonly incarnation: Incarnation;
  readonly local: {
    readonly replica: Replica;
    readonly acceptor: Acceptor;
    readonly entryAges: EntryAges;
    readonly directory: KeyDirectory;
  };
  readonly network: { readonly rpc: Rpc; readonly peers: Peers };
  readonly background: {
    readonly antiEntropy: AntiEntropy;
    readonly schedule: Schedule;
    readonly storeRebuild: StoreRebuild;
    /** A text that changes when this node or the peer begins a new incarnation. */
    readonly incarnationsWith: (peer: NodeId) => string;
  };
  /** The coordinators of single records, of batches, of listings, and of questions to all nodes. */
  readonly coordinators: {
    readonly single: CoordinatorDeps;
    readonly many: CoordinatorDeps;
    readonly lists: CoordinatorDeps;
    readonly everyNode: AskAllDeps;
    readonly ownResponse: OwnResponse;
  };
}
