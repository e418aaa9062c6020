/** A request whose head a node has checked, while its body has not come yet. */
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";

/** Resolves when the node asks for the body. The returned function sends it, and resolves to the status and the answer. */
export async function holdBody(
  method: string,
  url: string,
  body: string,
  headers: Readonly<Record<string, string>> = {},
): Promise<() => Promise<string>> {
  const all = { "content-length": Buffer.byteLength(body), expect: "100-continue", ...headers };
  const held = request(url, { method, headers: all, agent: false });
  await once(held, "continue");
  return async () => {
    const [response] = (await once(held.end(body), "response")) as [IncomingMessage];
    return `${response.statusCode} ${await text(response)}`;
  };
}
