/** Makes the tables of routes and error codes in docs/reference/http.md. */

import { PROBLEMS } from "../../src/api/problem.js";
import { DEFAULT_LIMITS } from "../../src/core/config/limits.js";
import { permissionFor } from "../../src/server/http/access-rules.js";
import { openApi } from "../../src/server/http/openapi.js";
import { codeList, commentsIn, tableOf } from "./markdown.js";

interface Operation {
  readonly summary: string;
  readonly description?: string;
  readonly parameters?: readonly { readonly name: string; readonly in: string }[];
}

const ROLE_WORDS: Readonly<Record<string, string>> = { anyone: "no token", token: "any" };

export function routesTable(): string {
  const { paths } = openApi("", DEFAULT_LIMITS) as unknown as { paths: Record<string, Record<string, Operation>> };
  const rows = Object.entries(paths)
    .filter(([path]) => !path.includes("64/"))
    .flatMap(([path, operations]) =>
      Object.entries(operations)
        .filter(([method]) => method !== "parameters" && method !== "head")
        .map(([method, operation]) => rowOf(method.toUpperCase(), path, operation)),
    );
  return tableOf(["request", "query parameters", "role", "what it returns or does"], rows);
}

function rowOf(method: string, path: string, { summary, description = "", parameters = [] }: Operation): string[] {
  const { role, bucket } = permissionFor(method, `${path.replace(/[{}]/g, "")}?bucket=b&name=b`) ?? {};
  if (role === undefined) throw new Error(`${method} ${path} is described, but no rule of access knows it`);
  const names = parameters.filter((each) => each.in === "query").map(({ name }) => name);
  const least = role === "admin" && bucket !== undefined ? "admin:BUCKET" : role;
  return [`\`${method} ${path}\``, codeList(names), ROLE_WORDS[role] ?? `\`${least}\``, `${summary} ${description}`];
}

export function errorsTable(): string {
  const comments = commentsIn("src/api/problem-codes.ts");
  const rows = Object.entries(PROBLEMS)
    .sort(([, one], [, other]) => one.status - other.status)
    .map(([code, { status, title }]) => [String(status), `\`${code}\``, comments.get(code) ?? `${title}.`]);
  return tableOf(["status", "code", "meaning"], rows);
}
