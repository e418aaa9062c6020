/**
 * The start of a node that has no state of the cluster's log.
 *
 * Its cluster file cannot tell whether the cluster is new, or has run for years with other members. So the node first
 * tries each peer once. If one has the log, the node fetches the state and the first layout, and starts with those.
 */
import { ask } from "../core/cluster-log/questions.js";
import { putStateRecord } from "../core/cluster-log/records.js";
import type { Limits } from "../core/config/limits.js";
import type { PeerSettings } from "../core/membership/peer-settings.js";
import type { NodeId, World } from "../core/ports.js";
import { holdsRows } from "../core/replica/rows.js";
import type { Layout } from "../core/ring/layout.js";
import { Rpc } from "../core/rpc/rpc.js";
import { Turn } from "../core/turn.js";
import { forgetLayout, putFirstLayout } from "./data-directory.js";

interface JoiningParts {
  readonly world: World;
  readonly limits: Limits;
  readonly peerSettings: PeerSettings;
  /** The one that this node has computed from its file. */
  readonly layout: Layout;
  hasTriedAll(): boolean;
  isCancelled(): boolean;
}

const CHECK_MS = 5;

/** `onDone` comes once. `hasAsked`: the transport was used for that, and the store may have another first layout. */
export function askForState(parts: JoiningParts, onDone: (hasAsked: boolean) => void): void {
  const { world, limits, peerSettings } = parts;
  const untilMs = world.clock.nowMs() + limits.startSettleMs;
  const check = () => {
    if (parts.isCancelled()) return;
    const peer = peerSettings.peersWithState().find((node) => world.transport.can?.(node, "log"));
    if (peer !== undefined) fetchFrom(peer, parts, () => onDone(true));
    else if (parts.hasTriedAll() || world.clock.nowMs() >= untilMs) onDone(peerSettings.peersWithState().length > 0);
    else world.clock.after(CHECK_MS, check);
  };
  check();
}

function fetchFrom(peer: NodeId, { world, limits, peerSettings, layout }: JoiningParts, onDone: () => void): void {
  const turn = new Turn(world);
  const host = { refusal: () => undefined, onRequest() {}, onAnswered() {}, onUnanswered() {} };
  const rpc = new Rpc(peerSettings.self, turn, { step: 0 }, host);
  turn.run(() =>
    ask(rpc, peer, { kind: "join" }, 2 * limits.peerSilenceMsMax, (answer) => {
      const { state, first } = answer ?? {};
      if (state === undefined || first === undefined) return turn.answer(onDone);
      world.log.info(`${peer} has handed over the state of the cluster`, { step: state.topology.step });
      const bornStep = holdsRows(world.storage) ? 1 : state.topology.step;
      const cleared = first.digest === layout.digest ? [] : forgetLayout(world.storage);
      const batch = [putStateRecord({ state, bornStep }), putFirstLayout(first)];
      turn.world.storage.commit([...cleared, ...batch], () => turn.answer(onDone));
    }),
  );
}
