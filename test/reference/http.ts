/** Makes the lists of routes, parameters, headers and error codes in docs/reference/http.md. */

import { PROBLEMS } from "../../src/api/problem.js";
import { DEFAULT_LIMITS } from "../../src/core/config/limits.js";
import { permissionFor } from "../../src/server/http/access-rules.js";
import { openApi } from "../../src/server/http/openapi.js";
import { codeList, commentsIn, listOf } from "./markdown.js";

interface Operation {
  readonly summary: string;
  readonly description?: string;
  readonly parameters?: readonly Parameter[];
}

interface Parameter {
  readonly name: string;
  readonly in: string;
  readonly description: string;
}

interface Route extends Operation {
  readonly method: string;
  readonly path: string;
}

const ROLE_WORDS: Readonly<Record<string, string>> = { anyone: "no token", token: "any" };

/** Applications need no route of these roles, so the page names them and leaves the rest to OpenAPI. */
const OPERATOR_ROLES = ["metrics", "admin", "backup"];

/** The sections that explain query parameters, each with its path. A later one leaves out what an earlier one says. */
const SECTIONS: Readonly<Record<string, string>> = {
  keys: "/v1/buckets/{bucket}/keys/{key}",
  lists: "/v1/buckets/{bucket}/keys",
  indexes: "/v1/buckets/{bucket}/indexes/{index}",
  rows: "/v1/buckets/{bucket}/partitions/{key}",
  feeds: "/v1/buckets/{bucket}/changes",
};

/** These headers only make a client faster or more exact, so the page names them and leaves the rest to OpenAPI. */
const TUNING = /^Murmur-(Late|Urgent|Waited|Ttl-From|Call|Round-Trip)$/;

export const HTTP_LISTS: Readonly<Record<string, () => string>> = {
  routes: routeLists,
  ...Object.fromEntries(Object.entries(SECTIONS).map(([section, path]) => [section, () => queryList(path)])),
  headers: headerList,
  errors: errorList,
};

function routes(): Route[] {
  const { paths } = openApi("", DEFAULT_LIMITS) as unknown as { paths: Record<string, Record<string, Operation>> };
  return Object.entries(paths)
    .filter(([path]) => !path.includes("64/"))
    .flatMap(([path, operations]) =>
      Object.entries(operations)
        .filter(([method]) => method !== "parameters" && method !== "head")
        .map(([method, operation]) => ({ ...operation, method: method.toUpperCase(), path })),
    );
}

function routeLists(): string {
  const byRole = Map.groupBy(routes(), roleOf);
  const named = OPERATOR_ROLES.map((role) => [
    role,
    codeList((byRole.get(role) ?? []).map(({ method, path }) => `${method} ${path}`)),
  ]);
  const explained = routes().filter((route) => !OPERATOR_ROLES.includes(roleOf(route)));
  const lead =
    "The routes for operators do what the [commands](command.md) do, and `/openapi.json` explains them. By role:";
  return `${listOf(explained.map(routeItem))}\n${lead}\n\n${listOf(named)}`;
}

function roleOf({ method, path }: Route): string {
  const { role, bucket } = permissionFor(method, `${path.replace(/[{}]/g, "")}?bucket=b&name=b`) ?? {};
  if (role === undefined) throw new Error(`${method} ${path} is described, but no rule of access knows it`);
  return role === "admin" && bucket !== undefined ? "admin:BUCKET" : (ROLE_WORDS[role] ?? role);
}

function routeItem(route: Route): string[] {
  const { method, path, summary, description = "", parameters = [] } = route;
  const names = parameters.filter((each) => each.in === "query").map(({ name }) => name);
  const takes = names.length === 0 ? "" : `Takes ${codeList(names)}.`;
  return [`\`${method} ${path}\` (${roleOf(route)})`, `${summary} ${description} ${takes}`];
}

function headerList(): string {
  const names = routes().flatMap(({ parameters = [] }) => parameters.map(({ name }) => name));
  const tuning = codeList([...new Set(names.filter((name) => TUNING.test(name)))]);
  return `${parameterList(routes(), "header")}\n\`/openapi.json\` explains the headers that few clients need: ${tuning}.\n`;
}

function queryList(path: string): string {
  const paths = Object.values(SECTIONS);
  const earlier = routes().filter((route) => paths.slice(0, paths.indexOf(path)).includes(route.path));
  const own = routes().filter((route) => route.path === path);
  return parameterList(own, "query", earlier);
}

/** Lists each meaning once. A name that has several meanings is shown with the method that has each. */
function parameterList(own: readonly Route[], place: string, earlier: readonly Route[] = []): string {
  const said = new Set(earlier.flatMap(({ parameters = [] }) => parameters.map(({ description }) => description)));
  const all = own.flatMap(({ method, path, parameters = [] }) =>
    parameters
      .filter((each) => each.in === place && !TUNING.test(each.name))
      .map((each) => ({ ...each, method, path })),
  );
  const fresh = all.filter(
    ({ description }, at) => !said.has(description) && at === all.findIndex((each) => each.description === description),
  );
  const items = [...new Set(fresh.map(({ name }) => name))].flatMap((name) => {
    const meanings = fresh.filter((each) => each.name === name);
    return meanings.map(({ method, path, description }) => {
      const where = path === SECTIONS.keys ? method : path;
      return [`\`${name}\`${meanings.length > 1 ? ` (${where})` : ""}`, withValuesAsCode(description)];
    });
  });
  return listOf(items);
}

/** A sentence of a description may begin with a value, as in "never: do not repair replicas". */
function withValuesAsCode(description: string): string {
  return description.replace(/(?<=^|\. )([a-z]+|\*): /g, "With `$1`, ");
}

function errorList(): string {
  const comments = commentsIn("src/api/problem-codes.ts");
  const items = Object.entries(PROBLEMS)
    .sort(([, one], [, other]) => one.status - other.status)
    .map(([code, { status, title }]) => [`${status} \`${code}\``, comments.get(code) ?? `${title}.`]);
  return listOf(items);
}
