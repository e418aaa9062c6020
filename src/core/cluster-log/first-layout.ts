/**
 * The record of the layout with which a cluster began. It counts until the store has a state of the cluster log.
 */

import { MalformedBytes } from "../../util/bytes.js";
import { type Storage, StorageDamage, type Write } from "../ports.js";
import { ownKey } from "../replica/storage-keys.js";
import { decodeLayout, encodeLayout, type Layout } from "../ring/layout.js";

const RECORD_KEY = ownKey("layout");

export function putFirstLayout(layout: Layout): Write {
  return { key: RECORD_KEY, value: encodeLayout(layout) };
}

export function storedLayout(storage: Pick<Storage, "durable">): Layout | "damaged" | undefined {
  try {
    const stored = storage.durable(RECORD_KEY);
    return stored === undefined ? undefined : decodeLayout(stored);
  } catch (error) {
    if (error instanceof StorageDamage || error instanceof MalformedBytes) return "damaged";
    throw error;
  }
}
