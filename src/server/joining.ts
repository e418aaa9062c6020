/**
 * The start of a node that has no state of the cluster log.
 *
 * Its cluster file cannot tell whether the cluster is new, or has run for years with other members. So the node first
 * tries each peer once. If one has the log, the node fetches the state and the first layout, and starts with those.
 */
import { putFirstLayout } from "../core/cluster-log/first-layout.js";
import { ask } from "../core/cluster-log/questions.js";
import { putStateRecord } from "../core/cluster-log/records.js";
import type { ClusterState } from "../core/cluster-log/state.js";
import type { Limits } from "../core/config/limits.js";
import type { PeerSettings } from "../core/membership/peer-settings.js";
import type { NodeId, World, Write } from "../core/ports.js";
import { holdsRecords } from "../core/replica/storage-keys.js";
import { versionNoteOf } from "../core/replica/store-notes.js";
import type { Layout } from "../core/ring/layout.js";
import { Rpc } from "../core/rpc/rpc.js";
import { Turn } from "../core/turn.js";
import { forgetLayout } from "./data-directory.js";

interface JoiningDeps {
  readonly world: World;
  readonly limits: Limits;
  readonly peerSettings: PeerSettings;
  /** The layout that this node has computed from its cluster file. */
  readonly layout: Layout;
  /** Whether the node has started before, and has then met a member with the log. */
  readonly isRejoin?: boolean;
  hasTriedAll(): boolean;
  isCancelled(): boolean;
}

const CHECK_MS = 5;
/** How long the first request for the state waits for its response. Each further request waits twice as long. */
const FIRST_TIMEOUT_MS = 250;

/**
 * Calls `onDone` once, unless the start is cancelled. If `hasAsked` is true, the transport was used for requests, and the
 * store may have another first layout now.
 */
export function askForState(deps: JoiningDeps, onDone: (hasAsked: boolean) => void): void {
  const { world, limits, peerSettings } = deps;
  // Where handshakes are slow, the same short wait would make the node guess its layout wrongly each time.
  const untilMs = world.clock.nowMs() + limits.startSettleMs + (deps.isRejoin ? limits.handshakeDeadlineMs : 0);
  const check = () => {
    if (deps.isCancelled()) return;
    const mayWait = !deps.hasTriedAll() && world.clock.nowMs() < untilMs;
    if (mayWait && connectedPeersWithState(deps).length === 0) world.clock.after(CHECK_MS, check);
    else if (peerSettings.peersWithState().length > 0) fetchState(deps, () => onDone(true));
    else onDone(false);
  };
  check();
}

function connectedPeersWithState({ world, peerSettings }: JoiningDeps): NodeId[] {
  return peerSettings.peersWithState().filter((node) => world.transport.isConnected(node));
}

/**
 * Asks one peer after another until one hands over the state. A single request is not enough: new connections lose
 * frames when a dial fails, and so does a peer that is still starting. The node gives up when a request has waited in
 * vain for twice the time after which a silent peer counts as down.
 */
function fetchState(deps: JoiningDeps, onDone: () => void): void {
  const { world, limits, peerSettings } = deps;
  const turn = new Turn(world);
  const host = {
    refusal: () => undefined,
    onSent() {},
    onEnded() {},
    onRequest() {},
    onResponded() {},
    onNoResponse() {},
    onLaterTopology() {},
    waitForDisk: () => false,
  };
  const rpc = new Rpc(peerSettings.self, turn, { topologyVersion: 0 }, host);
  const request = (attempt: number) => {
    if (deps.isCancelled()) return;
    const connected = connectedPeersWithState(deps);
    const peers = connected.length > 0 ? connected : peerSettings.peersWithState();
    const peer = peers[attempt % peers.length];
    if (peer === undefined) return turn.afterwards(onDone);
    const timeoutMs = FIRST_TIMEOUT_MS * 2 ** attempt;
    const nextAttemptMs = world.clock.nowMs() + timeoutMs;
    ask(rpc, peer, { kind: "join" }, timeoutMs, (response) => {
      if (deps.isCancelled()) return;
      const { state, first } = response ?? {};
      if (state !== undefined && first !== undefined) {
        world.log.info(`${peer} has handed over the state of the cluster`, { step: state.topology.step });
        turn.world.storage.commit(writesToAdopt(deps, state, first), () => turn.afterwards(onDone));
      } else if (timeoutMs >= 2 * limits.peerSilenceMsMax) {
        world.log.warn("no peer has handed over the state of the cluster, so this node starts from its cluster file");
        turn.afterwards(onDone);
      } else {
        // A refusal comes at once, and must not use up the attempts within milliseconds.
        turn.world.clock.after(Math.max(0, nextAttemptMs - world.clock.nowMs()), () => request(attempt + 1));
      }
    });
  };
  turn.run(() => request(0));
}

/** The writes that give the store the cluster's state and its first layout. */
function writesToAdopt({ world, layout }: JoiningDeps, state: ClusterState, first: Layout): Write[] {
  const bornStep = holdsRecords(world.storage) ? 1 : state.topology.step;
  const cleared = first.digest === layout.digest ? [] : forgetLayout(world.storage);
  const notes = state.topology.addedAt === undefined ? [] : [versionNoteOf(13)];
  return [...cleared, putStateRecord({ state, bornStep }), putFirstLayout(first), ...notes];
}
