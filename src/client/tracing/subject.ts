/**
 * Reads from a request what it is about. So calls prepare nothing for a subscriber that most programs do not have.
 */
import { asBuffer } from "../../util/bytes.js";
import type { HttpRequest } from "../connection/messages.js";

export interface Subject {
  readonly operation: string;
  readonly keys: string[];
  readonly bucket?: string | undefined;
  readonly buckets?: readonly string[] | undefined;
  readonly index?: string | undefined;
  /** `default`: the request leaves its level to the bucket. Undefined: it has none. */
  readonly level?: string | undefined;
  readonly items?: number;
  /** Whether it belongs to a reader that follows a feed, or to a watch. */
  readonly isFollowing?: boolean | undefined;
}

interface Item {
  readonly bucket: string;
  readonly key?: string;
}

type ItemsBody = Partial<Record<"reads" | "writes" | "checks", readonly Item[]> & Record<"r" | "w", string | number>>;

const KEY_OPERATIONS = { GET: "get", PUT: "put", DELETE: "delete", POST: "change" } as const;

export function subjectOf(request: HttpRequest): Subject {
  const [path = "", queryText] = request.path.split("?");
  const [route = "", bucket, folder = "", name] = path.split("/").slice(2);
  if (route === "batch" || route === "transaction") return subjectOfItems(route, request);
  if (route !== "buckets") return { operation: route, keys: [] };
  const query = new URLSearchParams(queryText);
  if (folder === "changes")
    return { operation: folder, bucket, keys: query.getAll("key"), isFollowing: query.get("wait") !== "0ms" };
  const level = query.get("w") ?? query.get("r") ?? "default";
  if (name === undefined) return { operation: folder, bucket, level, keys: [] };
  if (folder === "indexes") return { operation: "find", bucket, index: name, level, keys: [] };
  const key = folder.endsWith("64") ? Buffer.from(name, "base64url").toString() : name;
  const operation = folder.startsWith("keys") ? KEY_OPERATIONS[request.method] : operationOnCells(request, query);
  return { operation, bucket, level, keys: [key] };
}

function operationOnCells({ method }: HttpRequest, query: URLSearchParams): string {
  if (method === "DELETE") return query.has("clear") ? "clearCells" : "deleteCells";
  return query.has("count") ? "countCells" : "range";
}

function subjectOfItems(route: "batch" | "transaction", { body, isForFeed }: HttpRequest): Subject {
  const { reads = [], writes = [], checks = [], r, w }: ItemsBody = JSON.parse(asBuffer(body as Uint8Array).toString());
  const items = [...reads, ...writes, ...checks];
  const buckets = [...new Set(items.map(({ bucket }) => bucket))];
  const common = {
    ...(buckets.length > 1 ? { buckets } : { bucket: buckets[0] }),
    keys: items.flatMap(({ key }) => key ?? []),
    items: items.length,
  };
  if (route === "transaction") return { ...common, operation: reads.length > 0 ? "readTogether" : "commit" };
  const level = String((writes.length > 0 ? w : r) ?? "default");
  return { ...common, operation: route, level, isFollowing: isForFeed };
}
