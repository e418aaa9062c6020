/**
 * The operations on items. keys.ts finds an item's cell, and cells.ts reaches it through the node.
 *
 *   a write   is an action (actions.ts), which changes.ts queues, evaluates and stores
 *   a page    is a selection (selection.ts), which page.ts fills from one of sources.ts
 */
import type { Edge } from "../../edge/edge.js";
import type { Operations } from "../operation.js";
import { batchGetItem, batchWriteItem } from "./batches.js";
import { Cells } from "./cells.js";
import { Changes } from "./changes.js";
import { query } from "./query.js";
import { scan } from "./scan.js";
import { getItem, writeItem } from "./single-items.js";
import { transactGetItems, transactWriteItems } from "./transactions.js";

export function itemOperations(edge: Edge): Operations {
  const cells = new Cells(edge);
  const changes = new Changes(cells);
  return {
    GetItem: (input, call) => getItem(cells, input, call),
    PutItem: (input, call) => writeItem(changes, "Put", input, call),
    UpdateItem: (input, call) => writeItem(changes, "Update", input, call),
    DeleteItem: (input, call) => writeItem(changes, "Delete", input, call),
    BatchGetItem: (input, call) => batchGetItem(cells, input, call),
    BatchWriteItem: (input, call) => batchWriteItem(changes, input, call),
    Query: (input, call) => query(cells, input, call),
    Scan: (input, call) => scan(cells, input, call),
    TransactGetItems: (input, call) => transactGetItems(cells, input, call),
    TransactWriteItems: (input, call) => transactWriteItems(changes, input, call),
  };
}
