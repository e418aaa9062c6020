/**
 * The agents of a pool, which open its connections and watch the idle ones.
 */

import { Agent, type ClientRequest } from "node:http";
import { Agent as TlsAgent, type AgentOptions as TlsAgentOptions } from "node:https";
import type { Socket, SocketConstructorOpts } from "node:net";
import type { Duplex } from "node:stream";
import type { ClientLimits } from "../limits.js";
import { openForDirectReads } from "./direct-reads.js";
import { isStale } from "./messages.js";
import { connectionStateOf, NAME_LOOKUPS } from "./name-lookups.js";
import { isFromBeforePause, watchForPauses } from "./pauses.js";
import { IS_NODE_JS } from "./runtime.js";

/** An agent keeps all its sockets under this name, and its last TLS session, whose reuse saves the node a signature. */
export const SOCKETS_NAME = "node";

export interface WatchfulAgent extends Agent {
  /**
   * Closes the connections from before a pause of the process, and those that were idle for too long, whose timers may
   * be late. A write on a connection that the node has closed would end as unknown.
   */
  dropStale(): void;
  dropIdle(): void;
  /** Closes idle connections now, and the others after their requests. */
  retire(): void;
}

interface AgentDeps {
  readonly limits: Pick<ClientLimits, "socketsMax" | "idleSocketMs">;
  readonly onUnexpectedData: () => void;
  /** Whether the cluster has told the address, and not the application. */
  readonly isLearned: boolean;
  /** Undefined for connections without TLS. */
  readonly tls: TlsAgentOptions | undefined;
  /** The agent opens the connections on which frames are asked for, and keeps none that has stayed with HTTP. */
  readonly isForFrames?: boolean;
}

/**
 * Closes idle connections on which something arrives. A node that stops sends "503 draining" on each of its idle
 * connections before it closes them. If a request is sent at the same moment, it gets this as its response, which is
 * right: the node takes no more requests from this connection.
 */
export function watchfulAgent(deps: AgentDeps): WatchfulAgent {
  return deps.tls === undefined ? new WatchfulPlainAgent(deps) : new WatchfulTlsAgent(deps);
}

const WatchfulPlainAgent = watchful(Agent);
const WatchfulTlsAgent = watchful(TlsAgent);

function watchful(Base: typeof Agent): new (deps: AgentDeps) => WatchfulAgent {
  return class extends Base {
    /** When each connection became idle, by the wall clock, and how many bytes had come on it by then. */
    private readonly idle = new WeakMap<Socket, { readonly sinceMs: number; readonly bytesRead: number }>();

    constructor(private readonly deps: AgentDeps) {
      const { socketsMax, idleSocketMs } = deps.limits;
      super({
        keepAlive: true,
        maxSockets: socketsMax,
        maxFreeSockets: socketsMax,
        timeout: idleSocketMs,
        ...deps.tls,
      });
    }

    /** One pool for all requests, because they all go to one address. */
    override getName(): string {
      return SOCKETS_NAME;
    }

    override createConnection(...[given, onCreated]: Parameters<Agent["createConnection"]>): Duplex {
      let socket: Socket | undefined;
      const lookup = NAME_LOOKUPS.lookupFor(this.deps.isLearned, () => connectionStateOf(socket));
      const options = IS_NODE_JS ? { ...given, lookup } : given;
      const open = (all: typeof options & Pick<SocketConstructorOpts, "onread">) =>
        super.createConnection(all, onCreated) as Socket;
      // Some versions of Deno throw at the option `onread`.
      const readsDirectly = this.deps.isForFrames && IS_NODE_JS;
      socket = readsDirectly ? openForDirectReads((onread) => open({ ...options, onread })) : open(options);
      watchForPauses(socket);
      return this.deps.tls === undefined ? socket : socket.setNoDelay(true);
    }

    override keepSocketAlive(socket: Socket): boolean {
      if (this.deps.isForFrames || isFromBeforePause(socket)) return false;
      const isKept = super.keepSocketAlive(socket) as unknown as boolean;
      if (isKept && !this.idle.has(socket)) this.watch(socket);
      this.idle.set(socket, { sinceMs: Date.now(), bytesRead: socket.bytesRead });
      return isKept;
    }

    dropStale(): void {
      const { idleSocketMs } = this.deps.limits;
      for (const socket of this.freeSockets[SOCKETS_NAME] ?? []) {
        if (!isFromBeforePause(socket) && !isStale(this.idle.get(socket)?.sinceMs ?? 0, idleSocketMs)) return;
        socket.destroy();
      }
    }

    retire(): void {
      this.maxFreeSockets = 0;
      this.dropIdle();
    }

    dropIdle(): void {
      for (const sockets of Object.values(this.freeSockets)) for (const socket of sockets ?? []) socket.destroy();
    }

    /**
     * Adds listeners for the life of the connection. Adding them for each idle time would cost more than `hasRequest`.
     * Later versions of Node.js close such a connection themselves, and emit no data.
     */
    private watch(socket: Socket): void {
      const onData = () => {
        if (!hasRequest(socket)) socket.destroy();
      };
      const onClose = () => {
        if (!hasRequest(socket) && socket.bytesRead > (this.idle.get(socket)?.bytesRead ?? 0))
          this.deps.onUnexpectedData();
      };
      socket.on("data", onData).once("close", onClose);
      // An open connection leaves the agent when it changes to frames. From then on it always has data.
      socket.once("agentRemove", () => {
        if (!socket.destroyed) socket.off("data", onData).off("close", onClose);
      });
    }
  };
}

/** Whether a request is under way on this connection. node:http stores it in this private property. */
function hasRequest(socket: Socket): boolean {
  return (socket as { _httpMessage?: ClientRequest | null })._httpMessage != null;
}
