/**
 * What a slow request was about, for `murmur slow`. Its input is read again, so that fast requests need not keep anything.
 */
import type { NamedKey, RequestScope } from "../../core/node/request-scope.js";
import { isObject } from "../../util/json-value.js";
import { addressOfItem, keyAttributesOf, pick } from "./items/keys.js";
import type { Input } from "./operation.js";
import type { TableCache } from "./tables/cache.js";
import { nameIn } from "./tables/names.js";
import { checkedItem } from "./values/check.js";
import type { Item } from "./values/value.js";

/** No valid request has more items. */
const ITEMS_MAX = 100;

export function scopeOf(operation: string, input: Input, tables: TableCache): RequestScope {
  const tableOf = (name: unknown) => (typeof name === "string" ? tables.cached(nameIn(name)) : undefined);
  if (operation === "Scan" || operation === "Query") {
    const work = input.IndexName ? "find" : operation === "Scan" ? "list" : "range";
    return { work, bucket: tableOf(input.TableName)?.bucket };
  }
  const keys = actionsIn(input).flatMap(({ TableName, Key, Item }): NamedKey[] => {
    const table = tableOf(TableName);
    try {
      if (table === undefined) return [];
      // The other attributes may be what has made the request slow.
      const names = keyAttributesOf(table).map(({ name }) => name);
      return [addressOfItem(table, checkedItem(pick((Key ?? Item) as Item, names)))];
    } catch {
      // The request was refused for this key.
      return [];
    }
  });
  return { keys };
}

/** The parts of a request that name one item each. */
function actionsIn(input: Input): Input[] {
  const tables = Object.entries(isObject(input.RequestItems) ? input.RequestItems : {}).slice(0, ITEMS_MAX);
  const ofBatch = tables.flatMap(([TableName, asked]): Input[] =>
    isObject(asked)
      ? objectsIn(asked.Keys).map((Key) => ({ TableName, Key }))
      : objectsIn(asked)
          .flatMap(objectsIn)
          .map(({ Key, Item }) => ({ TableName, Key, Item })),
  );
  return [input, ...ofBatch, ...objectsIn(input.TransactItems).flatMap(objectsIn)].slice(0, 1 + ITEMS_MAX);
}

function objectsIn(json: unknown): Input[] {
  return typeof json === "object" && json !== null ? Object.values(json).slice(0, ITEMS_MAX).filter(isObject) : [];
}
