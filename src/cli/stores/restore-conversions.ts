/**
 * Moves to the shelf what a restored node alone had when a bucket was converted without it
 * (backup/merged-backup/lone-writes.ts). Otherwise these writes would replace agreed values.
 */
import type { Backup } from "../../backup/backup-folder.js";
import { newestPart, type Part, partialSwitchesIn } from "../../backup/backup-parts.js";
import { Coverage } from "../../backup/merged-backup/coverage.js";
import { loneWritesOf } from "../../backup/merged-backup/lone-writes.js";
import { type Copy, OpenPart } from "../../backup/merged-backup/part.js";
import type { RestoredStore } from "../../backup/restored-store.js";
import type { Write } from "../../core/ports.js";
import { shelfWrite } from "../../core/replica/buckets/shelf-records.js";
import { CONVERTED_TYPE, typeOfState } from "../../core/replica/buckets/stored-buckets.js";
import { publicNameOf } from "../../core/ring/generations.js";
import { messageOf } from "../../util/text.js";
import { say, shown } from "../output/terminal.js";
import { backupOfPart } from "./backup-fit.js";

/** The chosen parts of all nodes, also of those that are restored on other hosts, and the backups that have them. */
export interface ChosenParts {
  readonly dir: string;
  readonly backups: readonly Backup[];
  readonly parts: readonly Part[];
}

/** Changes the new stores, before these are put in place. */
export function shelveLoneWrites(
  plans: readonly { readonly node: string; readonly store: RestoredStore }[],
  chosen: ChosenParts,
): void {
  const hasMissed = (node: string, bucket: string) =>
    chosen.parts.some((part) => part.node === node && !part.passedSwitches.has(bucket));
  const missed = partialSwitchesIn(newestPart(chosen.parts)?.record).flatMap(([bucket, { placement, absent }]) =>
    plans
      .filter(({ node }) => absent.includes(node) && hasMissed(node, bucket))
      .map((plan) => ({ ...plan, bucket, placement })),
  );
  if (missed.length === 0) return;

  using opened = new DisposableStack();
  const parts = openReadable(chosen).map((part) => opened.adopt(part, () => part.close()));
  for (const { node, store, bucket, placement } of missed) {
    const absent = parts.find(({ part }) => part.node === node);
    if (absent === undefined) continue;
    store.put(movesToShelf(loneWritesOf(absent, bucket, placement, new Coverage(parts))));
    say(`${node} has missed the conversion of ${shown(publicNameOf(bucket))}: writes that only it had go to its shelf`);
  }
}

function openReadable({ dir, backups, parts }: ChosenParts): OpenPart[] {
  return parts.flatMap((part) => {
    try {
      return new OpenPart(dir, part.node, backupOfPart(backups, part));
    } catch (error) {
      say(`the backup ${part.time} of ${part.node} is not compared with the others: ${messageOf(error)}`);
      return [];
    }
  });
}

function* movesToShelf(records: Iterable<Copy>): Generator<Write> {
  for (const { storageKey, state } of records) {
    yield shelfWrite(storageKey, typeOfState(storageKey, state, CONVERTED_TYPE) ?? CONVERTED_TYPE, state);
    yield { key: storageKey, value: undefined };
  }
}
