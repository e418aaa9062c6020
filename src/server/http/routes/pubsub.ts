/**
 * The routes of publish and subscribe. Their roles depend on the channels, so the handlers check them.
 */

import type { z } from "zod";
import { badRequest, Problem } from "../../../api/problem.js";
import { CHANGED_STREAM, PUBLISHED } from "../../../api/reports/pubsub-reports.js";
import { scopeOf, type Topic } from "../../../core/pubsub/pubsub.js";
import { utf8 } from "../../../util/bytes.js";
import { WAITED } from "../../edge/late-refusals.js";
import { expectedBytes, readBody } from "../server/body.js";
import { type Parameter, RESPONDED, type Route, type RouteCall, route } from "./route.js";
import { topicsRefusal } from "./subscriptions.js";

function nameRefusal(what: string, name: string, bytesMax: number): Problem | undefined {
  const { length } = utf8(name);
  return length > 0 && length <= bytesMax ? undefined : badRequest(`${what} takes a name of 1 to ${bytesMax} bytes`);
}

function namesParameter(what: string, description: string): Parameter<readonly string[]> {
  return {
    description,
    schema: { type: "array", items: { type: "string", minLength: 1 } },
    parse: (names, { keyBytesMax }) => names.map((name) => nameRefusal(what, name, keyBytesMax)).find(Boolean) ?? names,
  };
}

const TOPICS = {
  channel: namesParameter("channel", "Channels, by their names."),
  pattern: namesParameter("pattern", "All channels that match a glob pattern, such as `orders:*`."),
};

type Topics = Readonly<Record<keyof typeof TOPICS, readonly string[]>>;

function topicsOf(query: Topics): Topic[] {
  return (["channel", "pattern"] as const).flatMap((kind) => query[kind].map((name) => ({ kind, name })));
}

function changeRoute(method: "PUT" | "DELETE", name: string, summary: string): Route {
  return route({
    method,
    path: "/v1/subscribe/{stream}",
    role: "token",
    name,
    summary,
    parameters: TOPICS,
    response: {
      schema: CHANGED_STREAM,
      description:
        "The change is effective. If the stream is at another node, which refuses it, the stream ends with `bye`.",
    },
    problems: ["bad-request", "forbidden", "not-found", "overloaded"],
    async handle({ edge, subscriptions, request, path, query }) {
      const stream = path.slice(path.lastIndexOf("/") + 1);
      const topics = topicsOf(query);
      if (topics.length === 0) return badRequest("name a channel or a pattern, as in ?channel=news");
      const change = { isAdded: method === "PUT", topics };
      return topicsRefusal(edge, request, topics) ?? (await subscriptions.change(stream, change)) ?? { stream };
    },
  });
}

async function publish({ edge, request, response, query: { channel } }: RouteCall<{ channel: string }>) {
  const bytesMax = edge.limits.valueBytesMax;
  const refusal = edge.access?.rolesRefusal(request.headers, [{ role: "write", bucket: scopeOf(channel) }]);
  if (refusal instanceof Problem) return refusal;
  const receiveAndPublish = (resolve: (result: z.infer<typeof PUBLISHED> | Problem | typeof RESPONDED) => void) =>
    readBody(edge, request, response, { what: "a message", bytesMax }, (bytes) => {
      if (bytes === undefined) return resolve(RESPONDED);
      if (edge.lateWrites.isLate(edge.epochOf(request))) {
        if (edge.backlogs.isLong(request.socket)) response.shouldKeepAlive = false;
        return resolve(WAITED);
      }
      edge.node.pubsub.publish([{ channel, bytes }], ({ receivers: [receivers = 0], unreached }) => {
        const cutOff = unreached.length > 0 && edge.reports.cutOff() !== undefined;
        resolve({ receivers, unreached: [...unreached], cutOff });
      });
    });
  return edge.withRoom(() => new Promise(receiveAndPublish), expectedBytes(request.headers, bytesMax));
}

export const PUBSUB_ROUTES: readonly Route[] = [
  route({
    method: "POST",
    path: "/v1/publish",
    role: "token",
    name: "publish",
    summary: "Sends the body to the current subscribers of a channel, on all nodes. It needs the role write.",
    parameters: {
      channel: {
        description: "The name of the channel.",
        schema: { type: "string", minLength: 1 },
        required: true,
        parse: ([name = ""], { keyBytesMax }) => nameRefusal("channel", name, keyBytesMax) ?? name,
      },
    },
    body: "The message: any bytes.",
    response: { schema: PUBLISHED, description: "Who got it." },
    problems: ["bad-request", "forbidden", "too-large", "overloaded"],
    handle: publish,
  }),
  route({
    method: "GET",
    path: "/v1/subscribe",
    role: "token",
    name: "subscribe",
    summary: "A stream of published messages, as Server-Sent Events. It needs the role read.",
    parameters: TOPICS,
    response: {
      contentType: "text/event-stream",
      description: "The events hello (first, with the id of the stream), message, gap, heartbeat and bye (last).",
    },
    problems: ["bad-request", "forbidden", "overloaded"],
    handle: ({ subscriptions, request, response, query }) =>
      subscriptions.open(request, response, topicsOf(query)) ?? RESPONDED,
  }),
  changeRoute("PUT", "addSubscriptions", "Adds channels or patterns to an open stream, through any node."),
  changeRoute("DELETE", "removeSubscriptions", "Removes channels or patterns from an open stream, through any node."),
];
