/** A reverse proxy for tests. As nginx does, it removes `Expect`; as Go's does, it compares the whole header `Upgrade`. */
import { once } from "node:events";
import { createServer, type IncomingMessage, request, type ServerResponse } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { json } from "node:stream/consumers";
import type { TestContext } from "node:test";
import type { ClusterFacts } from "../../src/client/cluster/ring-view.js";

export class Gateway {
  url = "";
  /** The paths of all requests over HTTP. */
  readonly paths: string[] = [];
  /** The protocols of the connections that have changed to frames. */
  readonly upgrades: string[] = [];
  /** Changes the responses of `/v1/cluster`. */
  edit = (facts: ClusterFacts): object => facts;

  private constructor(public target: string) {}

  static async start(context: TestContext, target: string): Promise<Gateway> {
    const gateway = new Gateway(target);
    const pass = gateway.pass.bind(gateway);
    const server = createServer(pass).on("checkExpectation", pass).on("upgrade", gateway.upgrade.bind(gateway));
    await once(server.listen(0, "127.0.0.1"), "listening");
    context.after(() => server.close().closeAllConnections());
    gateway.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    return gateway;
  }

  private pass(asked: IncomingMessage, response: ServerResponse): void {
    const { method, url: path = "" } = asked;
    const { expect: _, ...headers } = asked.headers;
    this.paths.push(path);
    const passed = request(this.target + path, { method, headers, agent: false }, (answer) => {
      const { statusCode: status = 0 } = answer;
      if (status !== 200 || !path.startsWith("/v1/cluster"))
        return answer.pipe(response.writeHead(status, answer.headers));
      return json(answer).then(
        (facts) => response.end(JSON.stringify(this.edit(facts as ClusterFacts))),
        () => response.destroy(),
      );
    });
    asked.pipe(passed.on("error", () => response.destroy()));
    response.on("close", () => passed.destroy());
  }

  private upgrade({ url: path, headers }: IncomingMessage, socket: Socket): void {
    const passed = request(this.target + path, { headers, agent: false }).on("error", () => socket.destroy());
    socket.on("error", () => {});
    passed.end().on("upgrade", ({ headers: { upgrade = "" } }, node) => {
      node.on("error", () => {});
      socket.on("close", () => node.destroy());
      if (upgrade !== headers.upgrade) {
        return void socket.resume().end("HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
      }
      this.upgrades.push(upgrade);
      socket.write(`HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${upgrade}\r\n\r\n`);
      socket.pipe(node).pipe(socket);
    });
  }
}
