/**
 * The entrance for DynamoDB's clients. It takes their tokens and reads their bodies. The rest of this folder is loaded
 * with the first request, or when the cluster has tables, whose upkeep must go on without any request.
 */

import { Problem } from "../../api/problem.js";
import { LateFile } from "../../machine/system/late-file.js";
import { OnceAMinute } from "../../util/once-a-minute.js";
import { type Access, ANY_TOKEN } from "../edge/access.js";
import { AFTER_STANDSTILL, watchCaller } from "../edge/caller-watch.js";
import { standstillRefusal } from "../edge/late-refusals.js";
import { catalogOf } from "../edge/table-buckets.js";
import { TOKEN_PREFIX } from "../edge/tokens.js";
import { bodyEncodingRefusal, expectedBytes, readBody } from "../http/server/body.js";
import type { HttpRequest } from "../http/server/http-call.js";
import type { HttpEdge } from "../http/server/http-edge.js";
import type { HttpExchange } from "../http/server/http-exchange.js";
import type { Survey } from "../survey/survey.js";
import type { Service } from "./service.js";
import { BODY_BYTES_MAX, credentialOf, targetOf } from "./wire.js";

const SERVICE = new LateFile(new URL("./service.js", import.meta.url));
const UPKEEP_INTERVAL_MS = 2000;
/** The largest item fits into this as JSON, whatever its types, and with the spaces that boto3 sends. */
const SINGLE_BODY_BYTES_MAX = BODY_BYTES_MAX / 2;
const NO_TOKEN = new Problem(
  "unauthorized",
  "this node needs a token: give it as the session token (AWS_SESSION_TOKEN); `murmur token create` makes one",
);
const STAND_IN_WARNING =
  "dynamodb.standIn is set, for tests and development: a table's stream, encryption at rest and point-in-time recovery are accepted and described, but have no effect";

export class DynamoEndpoint {
  private service: Service | undefined;
  private timer: NodeJS.Timeout | undefined;
  private readonly warnings = new OnceAMinute();

  constructor(
    private readonly edge: HttpEdge,
    private readonly survey: Survey,
  ) {}

  start(): void {
    if (this.edge.config.isStandIn) this.edge.log.warn(STAND_IN_WARNING);
    this.timer = setInterval(() => this.tick(), UPKEEP_INTERVAL_MS).unref();
  }

  close(): void {
    clearInterval(this.timer);
  }

  serve(exchange: HttpExchange): void {
    const { edge, request, response } = exchange;
    const target = targetOf(request, edge.config.isStandIn);
    const ownBytesMax = target.kind === "many" ? BODY_BYTES_MAX : SINGLE_BODY_BYTES_MAX;
    const bytesMax = Math.min(ownBytesMax, edge.limits.bodyBytesPendingMax);
    const refusal = bodyEncodingRefusal(request.headers) ?? exchange.reserve(expectedBytes(request.headers, bytesMax));
    if (refusal !== undefined) return exchange.refuse(refusal);
    const caller =
      target.changes === "tables"
        ? { callerWatch: watchCaller(edge, exchange), topologyVersionWhenRead: edge.node.topologyVersion }
        : undefined;
    readBody(edge, request, response, { what: "a request", bytesMax }, async (body) => {
      if (body === undefined) return exchange.release();
      const service = this.service ?? (await this.load());
      if (service instanceof Problem) exchange.refuse(service);
      // The code for other clients would become a ThrottlingException, after which some SDKs slow down all their calls.
      else if (target.changes && standstillRefusal(exchange)) exchange.refuse(AFTER_STANDSTILL);
      else await service.respond(exchange, target, body, caller);
      exchange.release();
    });
  }

  private tick(): void {
    if (this.service !== undefined) this.service.tick(UPKEEP_INTERVAL_MS);
    else if (catalogOf(this.edge.config.buckets) !== undefined) void this.load();
  }

  private async load(): Promise<Service | Problem> {
    try {
      SERVICE.checkRelease();
      const { Service } = await import("./service.js");
      this.service ??= new Service(this.edge, this.survey);
      return this.service;
    } catch (error) {
      const detail = `this node cannot load its API for DynamoDB: ${(error as Error).message}`;
      if (this.warnings.count(performance.now()) > 0) this.edge.log.warn(detail);
      return new Problem("unavailable", detail);
    }
  }
}

/**
 * Why the request's token does not let it in, or undefined. Each operation checks the roles for its tables.
 *
 * A signature cannot be verified, because nodes keep only the hashes of tokens. So the token itself comes as the session
 * token or as the access key id, and is moved to the header in which all other code looks for it. SDKs always send
 * credentials, so those that are not meant as a token count as none.
 */
export function credentialsRefusal(access: Access, request: HttpRequest): Problem | undefined {
  const { headers } = request;
  const [keyId, , region] = credentialOf(headers);
  const token = [headers["x-amz-security-token"], keyId].find(
    (text) =>
      typeof text === "string" &&
      (text.startsWith(TOKEN_PREFIX) || access.tokenOf({ authorization: `Bearer ${text}` })),
  );
  if (token !== undefined) Object.assign(headers, { authorization: `Bearer ${token}`, "x-amz-region-set": region });
  const refusal = access.refusal(headers, ANY_TOKEN);
  return refusal?.code === "unauthorized" && token === undefined ? NO_TOKEN : refusal;
}
