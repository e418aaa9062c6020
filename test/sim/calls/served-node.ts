/**
 * One process of a simulated node, with the edge, the routes and the codecs of a real one. Each request comes in a frame
 * on a connection of its own, as a request over HTTP does.
 */
import type { Socket } from "node:net";
import {
  decodeKeyedRequest,
  decodeRequest,
  isKeyedRequest,
  type KeyedRequest,
  type RequestMessage,
} from "../../../src/api/wire/request-frames.js";
import type { Epoch } from "../../../src/core/node/late-writes.js";
import type { Node } from "../../../src/core/node/node.js";
import { serveData } from "../../../src/server/http/routes/data.js";
import { DirectExchange, isPlain, withPath } from "../../../src/server/http/server/direct-requests.js";
import { FramedRequest, FramedResponse, sharedHeaders } from "../../../src/server/http/server/framed-call.js";
import { HttpEdge } from "../../../src/server/http/server/http-edge.js";
import type { HttpExchange } from "../../../src/server/http/server/http-exchange.js";
import { sendJson } from "../../../src/server/http/server/responses.js";
import { dispatch } from "../../../src/server/http/server/server.js";
import { type Host, reportsOf } from "../../../src/server/status.js";
import type { SimCluster } from "../../../src/sim/sim-cluster.js";

/** The caller's end of a request. */
export interface Peer {
  onResponse(payload: Uint8Array): void;
  /** The process has ended before its response. */
  onReset(): void;
}

const SHARED_HEADERS = sharedHeaders({ host: "localhost" });

export class ServedNode {
  private readonly edge: HttpEdge;
  private readonly open = new Set<Peer>();
  /** What has arrived during a pause of the process. */
  private unread: (() => void)[] | undefined;

  constructor(
    private readonly cluster: SimCluster,
    private readonly id: string,
    onInternalError: (error: unknown) => void,
  ) {
    const node = cluster.member(id);
    const clock = cluster.nodeClock(id);
    const { config } = node;
    const deps = {
      ...{ node, config, limits: config.limits, meter: cluster.meter(id), log: { info() {}, warn() {} } },
      reports: reportsOf(node, config, hostOf(node, cluster)),
      wallMs: () => clock.wallMs(),
      topologyVersion: () => node.ring.topologyVersion,
    };
    this.edge = new HttpEdge(deps, () => undefined);
    const { internalErrors, lateWrites } = this.edge;
    const beat = () => {
      lateWrites.beat();
      clock.after(config.limits.pingIntervalMs, beat);
    };
    beat();
    const report = internalErrors.report.bind(internalErrors);
    internalErrors.report = (protocol, thrown) => {
      onInternalError(thrown);
      return report(protocol, thrown);
    };
  }

  get isPaused(): boolean {
    return this.unread !== undefined;
  }

  /** Takes a request. `onRead` is called when the process reads it. Returns a function that closes its connection. */
  accept(payload: Uint8Array, peer: Peer, onRead: () => void): () => void {
    const socket = { destroyed: false } as Socket;
    let response: { destroy(): void } | undefined;
    const { epoch } = this.edge.lateWrites;
    this.open.add(peer);
    this.whenAwake(() => {
      onRead();
      response = this.serve(payload, socket, peer, epoch);
    });
    return () =>
      this.whenAwake(() => {
        Object.assign(socket, { destroyed: true });
        if (this.open.has(peer)) response?.destroy();
      });
  }

  pause(): void {
    this.unread ??= [];
    this.cluster.network.pause(this.id);
    this.cluster.nodeClock(this.id).pause();
  }

  resume(): void {
    const { unread = [], cluster, id } = this;
    this.unread = undefined;
    cluster.network.resume(id);
    for (const read of unread) read();
    cluster.nodeClock(id).resume();
  }

  crash(): void {
    this.unread = [];
    this.cluster.crash(this.id, "kept");
    for (const peer of this.open) peer.onReset();
    this.open.clear();
  }

  private whenAwake(action: () => void): void {
    if (this.unread === undefined) action();
    else this.unread.push(action);
  }

  private serve(payload: Uint8Array, socket: Socket, peer: Peer, epoch: Epoch): { destroy(): void } {
    const { edge } = this;
    const onResponse = (_id: number, response: Uint8Array | undefined) => {
      if (this.open.delete(peer) && response !== undefined) peer.onResponse(response);
    };
    const connection = {
      socket,
      req: { socket },
      shared: SHARED_HEADERS,
      writableLength: 0,
      epoch,
      onResponse,
      leave() {},
    };
    const keyed = isKeyedRequest(payload) ? (decodeKeyedRequest(payload, NO_TARGET) as KeyedRequest) : undefined;
    if (keyed !== undefined && isPlain(edge, keyed)) {
      const exchange = new DirectExchange(edge, connection, keyed, SHARED_HEADERS);
      if (exchange.kind === "read") edge.get(exchange);
      else edge.put(exchange);
      return exchange;
    }

    const message = keyed === undefined ? (decodeRequest(payload) as RequestMessage) : withPath(keyed);
    const response = new FramedResponse(connection, message.id, true);
    const request = new FramedRequest(socket, message, SHARED_HEADERS, epoch);
    dispatch(edge, request, response, (exchange) => serveData(exchange) || serveReport(exchange));
    return response;
  }
}

const NO_TARGET = { bucket: "", queryText: "" };

/** Serves the reports from which a client learns the cluster. A real node leaves these to Express. */
function serveReport({ edge, request, response }: HttpExchange): void {
  const { pathname, searchParams } = new URL(request.url as string, "http://localhost");
  const send = (report: object, status = 200) => sendJson(edge, response, status, report);
  if (pathname === "/v1/cluster") return send(edge.reports.cluster(searchParams.get("known") ?? undefined));
  if (pathname === "/v1/ring") return send(edge.reports.ring());
  if (pathname === "/health/serving") return send({ serving: true });
  if (pathname !== "/health/ready") throw new Error(`a simulated node has no route ${pathname}`);
  const readiness = edge.readiness();
  send(readiness, readiness.ready ? 200 : 503);
}

/** A process that has no files. All that is not named here is reported as unknown. */
function hostOf(node: Node, { config }: SimCluster): Host {
  const known: Partial<Host> = {
    version: "simulated",
    file: config,
    peerSettings: { differences: () => [] },
    waitsFor: () => node.waitsFor(),
  };
  return new Proxy(known, { get: (_, name) => known[name as keyof Host] ?? (() => undefined) }) as Host;
}
