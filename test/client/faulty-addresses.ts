/**
 * The scene of contract.test.ts: three addresses that lead to one real node, and a client in a `SimWorld`. An address can
 * be given a fault. The client's time passes only while all its requests are held back, so no result depends on the load.
 */
import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { type ClientRequest, createServer, type IncomingMessage, request, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { setImmediate } from "node:timers/promises";
import { eventually } from "../eventually.js";
import { SimWorld } from "./sim-world.js";

export interface Fault {
  readonly kind: "hangs" | "dies" | "refuses" | "stranger" | "proxy";
  /** Whether the node applies the first request that meets the fault. */
  readonly isAfter: boolean;
  /** The response of the node that refuses, or of the proxy. */
  readonly status: number;
  readonly body: string;
}

/** Passes a request on, and resolves when the head of the response has come. */
type Delivery = (target?: string) => Promise<IncomingMessage>;

class Address {
  url = "";
  fault: Fault | undefined;
  readonly server = createServer((asked, response) => void this.take(asked, response).catch(() => response.destroy()));

  constructor(private readonly scene: Scene) {}

  private async take(asked: IncomingMessage, response: ServerResponse): Promise<void> {
    const { scene } = this;
    const { method, url: path = "" } = asked;
    const { host: _, ...headers } = asked.headers;
    const body = await buffer(asked);
    const deliver: Delivery = async (target = scene.target) =>
      (await once(request(target + path, { method, headers, agent: false }).end(body), "response"))[0];

    const struck = scene.takeFault(asked, body);
    this.fault ??= struck;
    const { fault } = this;
    if (fault?.kind === "stranger") {
      const answer = await deliver(scene.stranger);
      if (method !== "GET" && Number(answer.statusCode) < 300) scene.takenByStranger.push(`${method} ${path} ${body}`);
      return this.pass(answer, response);
    }
    if (fault === undefined) {
      if (asked.headers.connection === "close") await scene.delayCheck(response);
      return this.pass(await deliver(), response);
    }

    if (struck?.isAfter) (await deliver()).destroy();
    if (fault.kind === "hangs") {
      if (struck !== undefined && !struck.isAfter) scene.late.push(deliver);
      scene.hold(response);
    } else if (fault.kind === "dies") this.stop();
    else response.writeHead(fault.status).end(fault.body);
  }

  private pass(answer: IncomingMessage, response: ServerResponse): void {
    const { connection: _, ...headers } = answer.headers;
    answer.on("error", () => response.destroy()).pipe(response.writeHead(Number(answer.statusCode), headers));
    response.on("close", () => answer.destroy());
    if (String(headers["content-type"]).startsWith("text/event-stream")) this.scene.streams.add(response);
  }

  stop(): void {
    this.server.close().closeAllConnections();
  }
}

const STEP_MS = 25;
/** What a response sets off in the client has reached a socket after so many rounds of the event loop. */
const QUIET_ROUNDS = 4;
const REQUEST_CHANNEL = "http.client.request.start";

export class Scene {
  readonly world = new SimWorld();
  readonly addresses = [new Address(this), new Address(this), new Address(this)];
  readonly streams = new Set<ServerResponse>();
  readonly takenByStranger: string[] = [];
  /** The requests that hang on their way to the node. */
  readonly late: Delivery[] = [];
  /** How long the healthy addresses take to tell their cluster. */
  checkMs = 0;
  hasStruck = false;
  private armed: { fault: Fault; meets(asked: IncomingMessage, body: Buffer): boolean } | undefined;
  private readonly requests = new Set<ClientRequest>();
  /** The client's ports of the requests that wait for the simulated time. */
  private readonly held = new Set<number | undefined>();
  private outsideWork = 0;

  private constructor(
    public target: string,
    readonly stranger: string,
  ) {}

  static async start(target: string, stranger: string): Promise<Scene> {
    const scene = new Scene(target, stranger);
    for (const address of scene.addresses) {
      await once(address.server.listen(0, "127.0.0.1"), "listening");
      address.url = `http://127.0.0.1:${(address.server.address() as AddressInfo).port}`;
    }
    subscribe(REQUEST_CHANNEL, scene.onRequest);
    return scene;
  }

  stop(): void {
    unsubscribe(REQUEST_CHANNEL, this.onRequest);
    for (const address of this.addresses) address.stop();
  }

  /** The address that gets the first request which `meets` accepts has this fault from then on. */
  arm(fault: Fault, meets: (asked: IncomingMessage, body: Buffer) => boolean): void {
    this.armed = { fault, meets };
  }

  takeFault(asked: IncomingMessage, body: Buffer): Fault | undefined {
    const { armed } = this;
    if (!armed?.meets(asked, body)) return undefined;
    this.armed = undefined;
    this.hasStruck = true;
    return armed.fault;
  }

  hold({ socket }: ServerResponse): () => void {
    const port = socket?.remotePort;
    const release = () => void this.held.delete(port);
    this.held.add(port);
    socket?.once("close", release);
    return release;
  }

  async delayCheck(response: ServerResponse): Promise<void> {
    if (this.checkMs === 0) return;
    const release = this.hold(response);
    await new Promise<void>((resolve) => this.world.afterIdle(this.checkMs, resolve));
    release();
  }

  deliverLate(): Promise<unknown> {
    return this.outside(Promise.all(this.late.splice(0).map(async (deliver) => (await deliver()).destroy())));
  }

  /** Stops the client's time while the test itself talks to a node. */
  outside<Result>(work: Promise<Result>): Promise<Result> {
    this.outsideWork++;
    return work.finally(() => this.outsideWork--);
  }

  /** Lets time pass until the call has ended. Something must keep the process alive all the while. */
  async run<Result>(call: Promise<Result>): Promise<Result> {
    let isOver = false;
    const end = () => {
      isOver = true;
    };
    call.then(end, end);
    for (await this.quiet(); !isOver; await this.quiet()) {
      assert.ok(this.world.timers.length > 0, "nothing keeps the process alive");
      this.world.pass(STEP_MS);
    }
    return call;
  }

  /** Waits until the client can do nothing more unless time passes. */
  async quiet(): Promise<void> {
    const isQuiet = () => {
      const streamPorts = [...this.streams].map(({ socket }) => socket?.remotePort);
      const waits = ({ socket, res }: ClientRequest & { res?: IncomingMessage }) =>
        socket?.localPort !== undefined &&
        (this.held.has(socket.localPort) || (streamPorts.includes(socket.localPort) && res?.readableDidRead));
      return this.outsideWork === 0 && [...this.requests].every(waits);
    };
    for (let rounds = 0; rounds < QUIET_ROUNDS; rounds++) {
      await setImmediate();
      if (isQuiet()) continue;
      await eventually(isQuiet);
      rounds = -1;
    }
  }

  private readonly onRequest = (message: unknown): void => {
    const { request: sent } = message as { request: ClientRequest };
    if (!this.addresses.some(({ url }) => url === `http://${sent.getHeader("host")}`)) return;
    this.requests.add(sent);
    sent.once("close", () => this.requests.delete(sent));
  };
}
