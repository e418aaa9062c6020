/**
 * The addresses of the option `nodes`. They have no paths: a proxy that rewrites paths also decodes the keys in them.
 */

import { X509Certificate } from "node:crypto";
import { mayHaveSecret, withoutSecrets } from "../../util/network.js";
import { badRequest } from "../errors.js";
import { shown } from "../values/json.js";
import { warnOnce } from "./option-checks.js";

/** The origin of each node's URL, without duplicates. */
export function checkedUrls(nodes: readonly string[]): string[] {
  if (!Array.isArray(nodes) || nodes.length === 0)
    throw badRequest(
      "nodes takes a list of one or more addresses, such as ['http://127.0.0.1:8101']; or write new MurmurClient(url)",
    );
  const urls = [...new Set(nodes.map(originOf))];
  if (new Set(urls.map((url) => new URL(url).protocol)).size === 1) return urls;
  throw badRequest("nodes: all addresses begin with https://, or all with http://");
}

/** The URLs in a text that separates them by commas. */
export function urlsIn(text: string): string[] {
  const urls = text.split(",").flatMap((url) => url.trim() || []);
  if (urls.length > 0 && urls.every((url) => /^https?:\/\//i.test(url) && URL.canParse(url))) return urls;
  // A comma may lie in a password, so no part is shown alone. A text that is nothing like an address may be a token.
  const found = /^$|^localhost$|:\/\/|:\d+$/.test(text) ? shown(withoutSecrets(text)) : "this text";
  throw badRequest(`MurmurClient takes a URL such as http://127.0.0.1:8101, or several with commas, not ${found}`);
}

function isSecure([url]: readonly string[]): boolean {
  return url?.startsWith("https:") === true;
}

export function checkedCa(
  ca: string | Uint8Array | undefined,
  urls: readonly string[],
): string | Uint8Array | undefined {
  if (ca === undefined) return undefined;
  if (!isSecure(urls)) throw badRequest("ca is for TLS, but the addresses of the nodes begin with http://");
  try {
    // node:tls takes any text, and then trusts nobody.
    new X509Certificate(ca);
    return ca;
  } catch {
    throw badRequest("ca takes the content of a PEM file, such as readFileSync('tls/ca.crt')");
  }
}

function originOf(node: string): string {
  const url = URL.canParse(node) ? new URL(node) : undefined;
  if ((url?.protocol === "http:" || url?.protocol === "https:") && url.hostname !== "") {
    if (mayHaveSecret(url)) {
      warnOnce(
        `the client ignores a token, password or query in the URL of ${url.origin}`,
        () => "; give a token as the option `token`",
      );
    }
    // Behind a proxy that tells clusters apart by paths, the origin alone may lead to another cluster.
    if (/^\/(v1\/?)?$/.test(url.pathname)) return url.origin;
    throw badRequest(
      `the address of ${url.origin} has a path, but the client can only ask ${url.origin}/v1/; leave the path out, or give each node a host or port of its own`,
    );
  }
  // An object may have a password in any of its fields.
  const found = Object(node) === node ? "this object" : shown(typeof node === "string" ? withoutSecrets(node) : node);
  throw badRequest(`a node is an address such as http://127.0.0.1:8101, not ${found}`);
}
