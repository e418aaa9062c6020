/**
 * Reads the items of a table from one file of DynamoDB's export, or from the NDJSON or CSV of `murmur export`.
 */
import { isUtf8 } from "node:buffer";
import { DynamoError } from "../../../server/dynamodb/errors.js";
import { checkedItem } from "../../../server/dynamodb/values/check.js";
import type { Item } from "../../../server/dynamodb/values/value.js";
import { tryParseJson } from "../../../util/exact-json.js";
import { isObject } from "../../../util/json-value.js";
import { usage } from "../../exit.js";
import { InvalidRecord, isExportHeader, type Write, writeOfRow, writesOfLine } from "../../export/exported.js";
import { csvRows, firstRows } from "../csv.js";
import { type JsonText, jsonFormOf, jsonTexts } from "../json.js";
import { isJson } from "../records.js";
import type { Source } from "../source.js";
import { incrementalRefusal, ionRefusal } from "./files.js";

export interface Origin {
  readonly file: string;
  readonly place: number;
  readonly raw: Buffer;
}

export type ItemRecord = Origin & { readonly item: Item };
type AnyRecord = ItemRecord | (Origin & { readonly trouble: string });

const EXPECTED = 'expected {"Item": …} in DynamoDB\'s JSON, or what murmur export has written of a table';

export async function* itemRecords(source: Source): AsyncGenerator<AnyRecord> {
  const { name, head, chunks } = source;
  if (/\.ion(\.gz)?$/.test(name) || head.toString("latin1", 0, 4) === "$ion") throw ionRefusal(name);
  if (head.length === 0) return;
  if (isJson(source)) {
    for await (const text of jsonTexts(chunks, jsonFormOf(head))) {
      yield recordOf(name, text, () => jsonOfLine(name, text.raw.toString()));
    }
    return;
  }
  const columns = firstRows(head, { delimiter: "," }, 1)[0]?.fields ?? [];
  if (!isExportHeader(columns)) throw usage(`${name}: ${EXPECTED}`);
  for await (const row of csvRows(chunks, { delimiter: ",", isSpaced: false }, columns.length)) {
    if (row.line > 1) yield recordOf(name, { ...row, place: row.line }, () => jsonOfWrite(writeOfRow(row.fields)));
  }
}

function recordOf(file: string, { place, raw, trouble }: JsonText, read: () => unknown): AnyRecord {
  if (trouble !== undefined || !isUtf8(raw)) return { file, place, raw, trouble: trouble ?? "not UTF-8" };
  try {
    return { file, place, raw, item: checkedItem(read()) };
  } catch (error) {
    if (!(error instanceof InvalidRecord || error instanceof DynamoError)) throw error;
    return { file, place, raw, trouble: error.message };
  }
}

function jsonOfLine(file: string, line: string): unknown {
  const json = tryParseJson(line);
  if (!isObject(json)) throw new InvalidRecord("not a JSON object");
  if ("Keys" in json && "Metadata" in json) throw incrementalRefusal(file);
  return json.Item ?? jsonOfWrite(writesOfLine(json, line)?.[0]);
}

function jsonOfWrite(write: Write | undefined): unknown {
  if (write === undefined || "op" in write.content) throw new InvalidRecord(EXPECTED);
  return tryParseJson(write.content.value.toString());
}
