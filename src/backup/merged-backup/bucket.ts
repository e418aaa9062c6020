/**
 * What a bucket's name meant at the time of a backup. Neither today's cluster nor its file is asked, because the name may
 * have another meaning there.
 */

import type { AnyLattice } from "../../core/crdt/registry.js";
import { isMade } from "../../core/node/bucket-definitions.js";
import {
  type BucketKind,
  CONVERTED_TYPE,
  kindOfStoredType,
  latticeOfStoredType,
  type StoredBucket,
  storedTypeOf,
} from "../../core/replica/buckets/stored-buckets.js";
import { storedNameOf } from "../../core/ring/generations.js";
import { BackupError } from "../backup-folder.js";
import type { Coverage } from "./coverage.js";

export interface BackedUpBucket {
  /** The name in the storage keys of its records. */
  readonly storedName: string;
  readonly placement: number;
  readonly lattice: AnyLattice;
  readonly kind: BucketKind;
  /** False if the backup does not mention the name, so that the bucket has the defaults and probably no records. */
  readonly isKnown: boolean;
}

/**
 * Finds a bucket by the backup's cluster log, and by what its stores have noted with their first records. The notes
 * come first: old backups have no log, and a file may have given an empty bucket another type than the log has. A name
 * that no bucket has may be that of a DynamoDB table.
 */
export function bucketInBackup(
  name: string,
  backup: Pick<Coverage, "state" | "file">,
  noted: readonly StoredBucket[],
): BackedUpBucket | undefined {
  const { state, file } = backup;
  const storedName = storedNameOf(state?.topology.drops, name);
  const note = noted.find(({ bucket }) => bucket === storedName);
  const declared = state?.buckets.get(name);
  if (note !== undefined) {
    // Some parts may be from before the switch of a conversion, and others from after it.
    const isConverted =
      declared?.settings.wasPlain || noted.some(({ bucket, type }) => bucket === storedName && type === CONVERTED_TYPE);
    const type = isConverted ? CONVERTED_TYPE : note.type;
    return {
      storedName,
      placement: note.placement,
      lattice: latticeOf(type),
      kind: kindOfStoredType(type),
      isKnown: true,
    };
  }
  const ofTable = [...(state?.buckets ?? [])].find(([, { settings }]) => settings.dynamodb?.table === name);
  if (declared === undefined && ofTable !== undefined) return bucketInBackup(ofTable[0], backup, noted);
  const logged = declared ?? state?.buckets.get("");
  if (logged === undefined) return undefined;
  // Of a declared bucket the log has only the first line, which may have changed after a drop.
  const line = isMade(declared) ? undefined : file?.buckets.find((each) => each.name === name);
  const { settings } = line ?? logged;
  const { placement } = logged;
  const lattice = latticeOf(storedTypeOf(settings));
  return { storedName, placement, lattice, kind: settings, isKnown: declared !== undefined };
}

function latticeOf(type: string): AnyLattice {
  const lattice = latticeOfStoredType(type);
  if (lattice !== undefined) return lattice;
  throw new BackupError(`the bucket has the type ${type}, which only a newer version of MurmurDB knows: use that one`);
}
