/**
 * Which role a request needs, when requests need a token. For administrative routes, their declarations say it.
 *
 * A path without a route gets a 404. A method that a path does not have needs the role admin, so that only
 * administrators learn more from the response 405.
 */

import { hasKeysInBody, isInsideBucket, splitTarget } from "../../api/address.js";
import type { Problem } from "../../api/problem.js";
import { type Access, ANY_TOKEN, type Credentials } from "../edge/access.js";
import type { Permission } from "../edge/tokens.js";
import { ROUTES } from "./routes/admin.js";
import { BUCKET_NAME } from "./routes/layout-parameters.js";
import { parametersOf, patternOf, type Route } from "./routes/route.js";

const DATA = "/v1/buckets/";
const PATTERNS = ROUTES.map(({ path }) => patternOf(path));

/** Why the token of a request does not let it in, or undefined. Without `access`, no request needs a token. */
export function accessRefusal(
  access: Access | undefined,
  {
    method,
    url,
    headers,
  }: { readonly method?: string | undefined; readonly url?: string | undefined; readonly headers: Credentials },
): Problem | undefined {
  return access?.refusal(headers, permissionFor(method, url as string));
}

/** The permission that a request needs, or undefined if there is no such path. */
export function permissionFor(method: string | undefined, target: string): Permission | undefined {
  const isRead = method === "GET" || method === "HEAD";
  if (isInsideBucket(target)) return { role: isRead ? "read" : "write", bucket: bucketAfter(target, DATA.length) };
  // Each item of a batch or a transaction is checked against its bucket: see `Access.itemsRefusal`.
  if (hasKeysInBody(target)) return ANY_TOKEN;
  const { path, queryText } = splitTarget(target);
  const routes = ROUTES.filter((_, index) => PATTERNS[index]?.test(path));
  if (routes.length === 0) return undefined;
  const route = routes.find((each) => each.method === (isRead ? "GET" : method));
  const role = route?.role ?? (routes.every((each) => each.role === "anyone") ? "anyone" : "admin");
  // A route that changes something must read the bucket itself, or a token for one bucket would change all.
  const scoped = route === undefined || isRead ? routes : [route];
  return { role, bucket: scoped.map((each) => bucketOf(each, path, queryText)).find((name) => name !== undefined) };
}

function bucketOf(route: Route, path: string, queryText: string): string | undefined {
  const index = route.path.split("/").indexOf("{bucket}");
  if (index >= 0) return path.split("/")[index];
  const [name] = parametersOf(route).find(([name, parameter]) => name === "bucket" || parameter === BUCKET_NAME) ?? [];
  return name === undefined ? undefined : (new URLSearchParams(queryText).get(name) ?? undefined);
}

/** The part of the path from `start` to the next slash. The name of a bucket is never encoded. */
function bucketAfter(path: string, start: number): string {
  return path.slice(start, path.indexOf("/", start));
}
