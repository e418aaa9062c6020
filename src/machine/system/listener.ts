/**
 * Listening on a host that may have two addresses: `localhost` is 127.0.0.1 and ::1, and programs try either of them
 * first. So a server listens on both, or on the one that the machine has.
 *
 * `::` stands for all addresses of the machine, those of IPv4 too. Where there is no IPv6, 0.0.0.0 takes its place.
 */
import { createServer, Server } from "node:net";

const ADDRESSES: Readonly<Record<string, readonly string[]>> = { localhost: ["127.0.0.1", "::1"] };

/** The errors of an address that the machine does not have, for instance because it has no IPv6. */
const NO_SUCH_ADDRESS: ReadonlySet<string | undefined> = new Set(["EADDRNOTAVAIL", "EAFNOSUPPORT"]);

const ALL = "::";
const ALL_IPV4 = "0.0.0.0";

type OnListening = (error?: NodeJS.ErrnoException) => void;

export class Listener {
  /** Listens on the second address, and hands its connections to the server. */
  private second: Server | undefined;

  /** `allowHalfOpen` must be the same as the server's own setting. */
  constructor(
    private readonly server: Server,
    private readonly allowHalfOpen: boolean,
  ) {}

  listen(host: string, port: number, backlog: number, onListening: OnListening): void {
    const [first = host, other] = ADDRESSES[host] ?? [host];
    listenOn(this.server, { host: first, port, backlog }, (error) => {
      const hasNoIpv6 = host === ALL && NO_SUCH_ADDRESS.has(error?.code);
      if (hasNoIpv6) return listenOn(this.server, { host: ALL_IPV4, port, backlog }, onListening);
      if (other === undefined) return onListening(error);
      if (error === undefined) return this.listenToo(other, backlog, onListening);
      if (NO_SUCH_ADDRESS.has(error.code)) listenOn(this.server, { host: other, port, backlog }, onListening);
      else onListening(error);
    });
  }

  /** The actual port, if the configured one is 0; undefined before the server listens. */
  get port(): number | undefined {
    const address = this.server.address();
    return address !== null && typeof address === "object" ? address.port : undefined;
  }

  /** Accepts no more connections. `onClosed` is called when all have ended, or at once if the server never listened. */
  close(onClosed: () => void): void {
    const servers = this.second === undefined ? [this.server] : [this.server, this.second];
    let open = servers.length;
    for (const server of servers) {
      // The close of an HTTP server would also break its idle connections.
      Server.prototype.close.call(server, () => {
        open--;
        if (open === 0) onClosed();
      });
    }
  }

  private listenToo(host: string, backlog: number, onListening: OnListening): void {
    const { server } = this;
    const second = createServer({ noDelay: true, allowHalfOpen: this.allowHalfOpen });
    second.maxConnections = server.maxConnections;
    second.on("connection", (socket) => server.emit("connection", socket)).on("drop", () => server.emit("drop"));
    listenOn(second, { host, port: this.port as number, backlog }, (error) => {
      if (error === undefined) {
        this.second = second;
        second.on("error", (later) => server.emit("error", later));
      }
      if (error === undefined || NO_SUCH_ADDRESS.has(error.code)) onListening();
      else Server.prototype.close.call(server, () => onListening(error));
    });
  }
}

function listenOn(
  server: Server,
  options: { readonly host: string; readonly port: number; readonly backlog: number },
  onListening: OnListening,
): void {
  const onError = (error: Error): void => {
    server.off("listening", onSuccess);
    onListening(error);
  };
  const onSuccess = (): void => {
    server.off("error", onError);
    onListening();
  };
  server.once("error", onError).once("listening", onSuccess).listen(options);
}
