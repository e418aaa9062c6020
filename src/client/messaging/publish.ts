/**
 * Publishing. A message is sent again only if it was certainly not published, so that it arrives at most once.
 */

import { asBuffer, utf8 } from "../../util/bytes.js";
import { checkKey } from "../checks/arguments.js";
import { checkOptions } from "../checks/option-checks.js";
import { badRequest, promised } from "../errors.js";
import { ClientErrors } from "../explanations/call-errors.js";
import { BULK_CALL, type ClientCall } from "../requests/client-call.js";
import { parsedResponse } from "../requests/cluster-call.js";
import { begin } from "../requests/operation.js";
import type { ClientDeps } from "../shared.js";
import { described } from "../values/json.js";
import type { PublishOptions, PublishResult } from "./types.js";

/** Other nodes are preferred for this time to one that reaches few others. */
const CUT_OFF_REST_MS = 1000;

export function publish(
  deps: ClientDeps,
  channel: string,
  message: Uint8Array | string,
  options: PublishOptions,
): Promise<PublishResult> {
  return promised(
    (resolve, onFailed) => {
      checkKey(channel, "channel");
      checkOptions("publish", options);
      if (typeof message !== "string" && !(message instanceof Uint8Array)) {
        throw badRequest(
          `a message is a string or a Uint8Array, not ${described(message)}; use JSON.stringify for other values`,
        );
      }
      const body = typeof message === "string" ? utf8(message) : asBuffer(message);
      const path = `/v1/publish?channel=${encodeURIComponent(channel)}`;
      const headers = ["Content-Type", "application/octet-stream", "Content-Length", String(body.length)];
      const take: ClientCall["take"] = (response, from) => {
        const json = response.status === 200 ? parsedResponse(response.body) : undefined;
        if (json === undefined || !("receivers" in json)) return false;
        const { receivers, unreached, cutOff } = json as PublishResult & { cutOff: boolean };
        if (cutOff) from.backOff(deps.world.nowMs(), CUT_OFF_REST_MS);
        resolve({ receivers, unreached });
        return true;
      };
      const request: ClientCall["request"] = () => ({ method: "POST", path, headers, body });
      begin(deps, { ...BULK_CALL, isWrite: true, request, take, onFailed }, options);
    },
    new ClientErrors(deps),
    "publish",
  );
}
