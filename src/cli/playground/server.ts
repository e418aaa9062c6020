/**
 * The playground's server: its page, and the requests of that page.
 *
 * It can kill nodes and asks for no token. So it listens on loopback only, and no page of another site may use it: the
 * browser guard of the nodes checks `Host` and `Origin`, each request that does something is a POST with JSON, which a
 * browser sends to another origin only if that allows it, and the page may not be shown in a frame.
 */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import express, { type Express, type NextFunction, type Request, type Response } from "express";
import { z } from "zod";
import type { ClusterConfig, NodeConfig } from "../../core/config/cluster.js";
import { BrowserGuard } from "../../server/http/server/browser-guard.js";
import { loadWebFiles, webFile, webPage, webResponse } from "../../server/http/web-files.js";
import { urlOf } from "../connection/cluster.js";
import { nodeAgent } from "../connection/tls.js";
import { LESSONS } from "../lessons/course/all.js";
import { senderWith } from "../lessons/requests.js";
import type { NodeProcess } from "../run/node-process.js";
import type { About } from "./api.js";
import { Classroom } from "./classroom.js";
import { Play } from "./play.js";
import { Refusal } from "./refusal.js";
import { Stage } from "./stage.js";

export interface Playground {
  readonly url: string;
  close(): Promise<void>;
}

const LOOPBACK = "127.0.0.1";
const PAGE = webPage({ title: "Playground", script: "playground/main.js", styles: ["playground/style.css"] });

const NOTHING = z.strictObject({});
const REQUEST = z.strictObject({ node: z.string(), level: z.enum(["ONE", "QUORUM", "ALL"]) });
const FAULT = z.strictObject({ node: z.string(), action: z.enum(["stop", "pause", "slow", "cut", "heal"]) });
const STEP = z.strictObject({ id: z.int(), index: z.int(), guess: z.int().min(0).optional() });

export async function servePlayground(
  port: number,
  config: ClusterConfig,
  processes: readonly NodeProcess[],
): Promise<Playground> {
  const [unreadable] = loadWebFiles();
  if (unreadable !== undefined) throw new Error(unreadable);
  const urls = config.nodes.map(urlOf);
  const agent = nodeAgent(urls[0] as string, { keepAlive: true });
  const server = createServer();
  await once(server.listen(port, LOOPBACK), "listening");
  const send = senderWith(agent);
  const stage = new Stage(processes, urls, send);
  const play = new Play(stage, send, config);
  const classroom = new Classroom();
  server.on("request", appOf(config, stage, play, classroom));
  return {
    url: `http://${LOOPBACK}:${(server.address() as AddressInfo).port}`,
    async close() {
      server.close().closeAllConnections();
      play.close();
      agent.destroy();
      await Promise.all([stage.close(), classroom.close()]);
    },
  };
}

function appOf(config: ClusterConfig, stage: Stage, play: Play, classroom: Classroom): Express {
  const app = express().disable("x-powered-by").disable("etag");
  const here = { ...(config.nodes[0] as NodeConfig), host: LOOPBACK, bind: LOOPBACK };
  const guard = new BrowserGuard(here, { ...config.security, allowedHosts: [], allowedOrigins: [] }, config.cluster);
  app.use((request, _response, next) => {
    if (guard.refusal(request) === undefined) return next();
    throw new Refusal(403, `the playground serves only its own page, at ${LOOPBACK} or localhost`);
  });
  app.use(express.json({ limit: "1kb" }));
  const post = <Body>(name: string, schema: z.ZodType<Body>, handle: (body: Body) => unknown) =>
    app.post(`/api/${name}`, async (request, response) => {
      const { data, error } = schema.safeParse(request.body);
      if (error !== undefined) throw new Refusal(400, `expected JSON that fits: ${z.prettifyError(error)}`);
      response.json((await handle(data)) ?? {});
    });
  post("about", NOTHING, (): About => {
    const lessons = LESSONS.map(({ name, title, about }) => ({ name, title, about }));
    return { cluster: config.cluster, lessons };
  });
  post("look", z.strictObject({ traffic: z.boolean() }), ({ traffic }) => play.look(traffic));
  post("act", FAULT, ({ node, action }) => stage.act(node, action));
  post("heal", NOTHING, () => stage.healAll());
  post("write", REQUEST, ({ node, level }) => play.write(node, level));
  post("read", REQUEST, ({ node, level }) => play.read(node, level));
  post("ring", z.strictObject({ key: z.string() }), ({ key }) => play.ring(key));
  post("measure", NOTHING, () => play.measure());
  post("race", NOTHING, () => play.race());
  post("lesson/look", NOTHING, () => classroom.look());
  post("lesson/begin", z.strictObject({ name: z.string() }), ({ name }) => classroom.begin(name));
  post("lesson/step", STEP, ({ id, index, guess }) => classroom.step(id, index, guess));
  post("lesson/leave", z.strictObject({ id: z.int() }), ({ id }) => classroom.leave(id));
  app.get("/dashboard", (request, response) => {
    const { nodes, running } = stage;
    const node = running.find(({ state }) => state === "up") ?? running[0] ?? nodes[0];
    response.redirect(`${node?.url}/?playground=${request.socket.localPort}`);
  });
  app.use(({ method, path, headers: asked }, response) => {
    const file = path === "/" ? PAGE : webFile(path);
    if (file === undefined || (method !== "GET" && method !== "HEAD")) throw new Refusal(404, "the playground is at /");
    const { status, headers, body } = webResponse(file, asked);
    response.writeHead(status, headers).end(body);
  });
  app.use((error: Error & { status?: number }, _request: Request, response: Response, _next: NextFunction) => {
    response.status(error.status ?? 500).json({ detail: error.message });
  });
  return app;
}
