/**
 * A load generator that needs little CPU: HTTP/1.1 on plain sockets that stay open, one request at a time on each. Of
 * an answer it parses only the status and the length.
 *
 * node:http as a client needs more CPU than the server that it asks. On a machine with two cores, the bench would
 * measure the client.
 */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";

export class HttpConnection {
  private readonly socket: Socket;
  private partial: Buffer | undefined;
  private onResponse: ((status: number, head: string, body: string) => void) | undefined;
  private onLost: (error: Error) => void = () => {};

  private constructor(port: number, ca: Buffer | undefined) {
    const address = { host: "127.0.0.1", port };
    this.socket = ca === undefined ? connect(address) : connectTls({ ...address, ca });
    this.socket.setNoDelay(true);
    this.socket.on("data", (chunk: Buffer) => this.onData(chunk));
    this.socket.on("error", () => {});
    this.socket.on("close", () => {
      if (this.onResponse !== undefined)
        this.onLost(new Error("a server closed a connection that waited for its answer"));
    });
  }

  /** `ca`: the authority of the server's certificate; undefined: without TLS. */
  static async open(port: number, ca?: Buffer): Promise<HttpConnection> {
    const connection = new HttpConnection(port, ca);
    await once(connection.socket, ca === undefined ? "connect" : "secureConnect");
    return connection;
  }

  /** Sends a request, given as latin1 text. The last one must have been answered. */
  ask(
    request: string,
    onAnswer: (status: number, head: string, body: string) => void,
    onLost: (error: Error) => void,
  ): void {
    if (this.socket.destroyed) return onLost(new Error("a server closed a connection that was idle"));
    this.onResponse = onAnswer;
    this.onLost = onLost;
    this.socket.write(request, "latin1");
  }

  close(): void {
    this.onResponse = undefined;
    this.socket.destroy();
  }

  private onData(chunk: Buffer): void {
    const bytes = this.partial === undefined ? chunk : Buffer.concat([this.partial, chunk]);
    const text = bytes.toString("latin1");
    const headEnd = text.indexOf("\r\n\r\n");
    if (headEnd < 0 || text.length < headEnd + 4 + contentLength(text.slice(0, headEnd))) {
      this.partial = bytes;
      return;
    }
    this.partial = undefined;
    const { onResponse: onAnswer } = this;
    this.onResponse = undefined;
    onAnswer?.(Number(text.slice(9, 12)), text.slice(0, headEnd), text.slice(headEnd + 4));
  }
}

/** An answer without a length has no body: these servers never send chunks. */
function contentLength(head: string): number {
  return Number(/\r\ncontent-length: (\d+)/i.exec(head)?.[1] ?? 0);
}

/**
 * Opens `count` connections for `work` and closes them afterwards. They are new each time, because servers close idle
 * ones.
 */
export async function withConnections<Outcome>(
  port: number,
  count: number,
  work: (connections: readonly HttpConnection[]) => Promise<Outcome>,
  ca?: Buffer,
): Promise<Outcome> {
  const connections = await Promise.all(Array.from({ length: count }, () => HttpConnection.open(port, ca)));
  try {
    return await work(connections);
  } finally {
    for (const connection of connections) connection.close();
  }
}

export interface Load {
  /** Answers with the expected status; `failures`: others. */
  readonly answers: number;
  readonly failures: number;
  readonly perSecond: number;
}

/** A closed loop: every connection sends its next request when the last one is answered, until the time is over. */
export function closedLoop(
  connections: readonly HttpConnection[],
  nextRequest: () => string,
  lastingMs: number,
): Promise<Load> {
  const startedMs = performance.now();
  return requests(connections, nextRequest, () => performance.now() - startedMs < lastingMs);
}

/** Sends all requests, as fast as the connections allow. */
export function allRequests(connections: readonly HttpConnection[], list: readonly string[]): Promise<Load> {
  let next = 0;
  // Every connection sends a request before it checks whether any are left.
  const used = connections.slice(0, list.length);
  return requests(
    used,
    () => list[next++] as string,
    () => next < list.length,
  );
}

function requests(
  connections: readonly HttpConnection[],
  nextRequest: () => string,
  goesOn: () => boolean,
): Promise<Load> {
  return new Promise((resolve, reject) => {
    const startedMs = performance.now();
    let answers = 0;
    let failures = 0;
    let running = connections.length;
    const finish = () => {
      const seconds = (performance.now() - startedMs) / 1000;
      resolve({ answers, failures, perSecond: answers / seconds });
    };
    for (const connection of connections) {
      const ask = () => connection.ask(nextRequest(), onAnswer, reject);
      const onAnswer = (status: number) => {
        if (status >= 200 && status < 300) answers++;
        else failures++;
        if (goesOn()) return ask();
        running--;
        if (running === 0) finish();
      };
      ask();
    }
  });
}
