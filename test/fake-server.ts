/** What the fake nodes of the client's tests and of the command's tests share: the server, and the record of its requests. */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";

/** A request that a node has received, with the path exactly as in the request line. */
export interface Asked {
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  readonly headers: IncomingMessage["headers"];
  readonly body: Buffer;
}

export interface Kept {
  readonly value: Buffer;
  readonly contentType: string;
}

/** A certificate and its key. */
export interface FakeTls {
  readonly cert: Buffer;
  readonly key: Buffer;
}

export abstract class FakeServer<Request extends Asked = Asked> {
  /** Answers a request in place of the node. If it returns false, the node answers itself. */
  instead: (asked: Request, response: ServerResponse) => boolean = () => false;
  /** The requests that `instead` has seen. Those about the cluster are not among them. */
  readonly asked: Request[] = [];
  readonly sockets = new Set<Socket>();
  protected readonly server: Server;

  constructor(private readonly tls?: FakeTls) {
    const onRequest = (request: IncomingMessage, response: ServerResponse) => this.take(request, response);
    this.server = tls === undefined ? createServer(onRequest) : createTlsServer({ ...tls }, onRequest);
    this.server.on("connection", (socket: Socket) => {
      this.sockets.add(socket);
      socket.on("error", () => {}).once("close", () => this.sockets.delete(socket));
    });
  }

  get port(): number {
    return (this.server.address() as AddressInfo).port;
  }

  get url(): string {
    return `${this.tls === undefined ? "http" : "https"}://127.0.0.1:${this.port}`;
  }

  get last(): Request {
    const asked = this.asked.at(-1);
    if (asked === undefined) throw new Error("the node was not asked");
    return asked;
  }

  listen(port = 0): Promise<void> {
    return new Promise((resolve) => this.server.listen(port, "127.0.0.1", resolve));
  }

  stop(): Promise<void> {
    for (const socket of this.sockets) socket.destroy();
    return new Promise((resolve) => {
      this.server.close(() => resolve());
    });
  }

  protected abstract onAsked(asked: Asked, response: ServerResponse): unknown;

  /** Records a request, and returns whether `instead` has answered it. */
  protected isAnsweredInstead(asked: Request, response: ServerResponse): boolean {
    this.asked.push(asked);
    return this.instead(asked, response);
  }

  protected take(request: IncomingMessage, response: ServerResponse): void {
    const chunks: Buffer[] = [];
    request.on("data", (chunk: Buffer) => chunks.push(chunk));
    request.on("end", () => {
      const { method = "", url = "", headers } = request;
      const [path = "", search = ""] = url.split("?");
      // Nodes read a plus as a plus, not as a space.
      const query = new URLSearchParams(search.replaceAll("+", "%2B"));
      this.onAsked({ method, path, query, headers, body: Buffer.concat(chunks) }, response);
    });
  }
}

export function reply(response: ServerResponse, status: number, json: object, headers = {}): true {
  const ofNodes = {
    "Content-Type": "application/json",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
  };
  response.writeHead(status, { ...ofNodes, ...headers }).end(JSON.stringify(json));
  return true;
}
