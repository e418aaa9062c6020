/**
 * The requests of a test cluster to its nodes. They go over a bare socket, because tests replace `fetch`, and libraries
 * such as msw and nock intercept node:http too.
 */
import { Socket } from "node:net";
import { URL } from "node:url";
import { tryParseJson } from "../util/exact-json.js";

interface DirectRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string;
  readonly timeoutMs: number;
}

const RESPONSE = /^HTTP\/1\.\d (\d{3}) .*?\r\n\r\n(.*)$/s;

/** Sends a request whose response is JSON. With HTTP/1.0, that response has no chunks, and ends with its connection. */
export async function directRequest<Body>(
  url: string,
  request: DirectRequest,
): Promise<{ readonly status: number; readonly body: Body }> {
  const { method, path, headers, body = "", timeoutMs } = request;
  const { host, hostname, port } = new URL(url);
  const fields = Object.entries({ host, "content-length": Buffer.byteLength(body), ...headers });
  const lines = [`${method} ${path} HTTP/1.0`, ...fields.map(([name, value]) => `${name}: ${value}`), "", body];
  const subject = `${method} ${url}${path}`;

  const socket = new Socket().connect(Number(port), hostname).setEncoding("utf8");
  socket.setTimeout(timeoutMs, () => socket.destroy(new Error(`${subject} got no response in ${timeoutMs} ms`)));
  socket.write(lines.join("\r\n"));
  let received = "";
  for await (const text of socket) received += text;

  const [, status, json = ""] = RESPONSE.exec(received) ?? [];
  const parsed = tryParseJson(json);
  if (parsed === undefined) throw new Error(`${subject} got no whole response`);
  return { status: Number(status), body: parsed as Body };
}
