/**
 * Whether a Yjs document keeps its history: the deleted content that snapshots of earlier versions need.
 *
 * Any writer may fold a document, so the store has to know it. The note is a cell of its own beside the head, because release
 * 0.2.0 rewrites the head without fields that it does not know. That release deletes this cell with the document.
 */
import * as Y from "yjs";
import type { Bucket } from "../client.js";
import { CALL } from "./retry.js";

const NOTE = { ...CALL, sort: "history" } as const;

export async function isHistoryNoted(folded: Bucket, name: string): Promise<boolean> {
  return (await folded.get(name, NOTE)).found;
}

export async function noteHistory(folded: Bucket, name: string): Promise<void> {
  if (!(await isHistoryNoted(folded, name))) await folded.put(name, true, NOTE);
}

export async function deleteHistoryNote(folded: Bucket, name: string): Promise<void> {
  if (await isHistoryNoted(folded, name)) await folded.delete(name, NOTE);
}

/**
 * Whether an open document keeps any deleted content. Other writers do not have its `gcFilter`, so a filter that looks at its
 * item counts as keeping all. The default of Yjs and Hocuspocus is `() => true`.
 */
export function keepsHistory({ gc, gcFilter }: Y.Doc): boolean {
  try {
    return !gc || gcFilter.length > 0 || !(gcFilter as () => boolean)();
  } catch {
    return true;
  }
}

/** Release 0.2.0 has left no notes, but a head that it has folded with history shows that by its content. */
export function hasDeletedContent(doc: Y.Doc): boolean {
  const isKept = (struct: Y.Item | Y.GC) =>
    struct instanceof Y.Item && struct.deleted && !(struct.content instanceof Y.ContentDeleted);
  return doc.store.clients.values().some((structs) => structs.some(isKept));
}
