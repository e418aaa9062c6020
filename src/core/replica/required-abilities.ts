/**
 * The abilities that a release must have to use this store.
 *
 * Some records would be misread by earlier releases, or would become wrong if such a release wrote beside them. The first
 * such record is committed together with a note of its ability. The note gives the store a format that earlier releases
 * refuse to open, and from then on the node refuses peers that lack the ability. A store without a note keeps its format,
 * so a cluster that uses none of these features can go back to an earlier release.
 */
import { utf8 } from "../../util/bytes.js";
import { ABILITIES, type Ability, type Storage, type Write } from "../ports.js";
import { unlessDamaged } from "./damage.js";
import { ownKey, ownRecord } from "./storage-keys.js";

/** The storage format of a store that requires any ability. */
export const FORMAT_WITH_REQUIREMENTS = 4;
/** The first release that opens format 4 ignores notes that it does not know, so later abilities need another format. */
const FORMAT_WITH_TRANSACTIONS = 5;
/** Release 0.3.0 ignores unknown notes too, and cannot read an agreed state that names pages of ids. */
const FORMAT_WITH_ID_PAGES = 6;
/**
 * A release that knows no generations of buckets would serve dropped records, and miss the present ones. It would also
 * ignore overridden settings, and find nothing through typed indexes.
 */
const FORMAT_WITH_DROPS = 7;
/** Releases before 0.11.0 would take the plain records of a converted bucket for damaged, or move them to the shelf. */
export const FORMAT_WITH_CONVERSIONS = 8;
/** "array-indexes" bars only peers. Release 0.3.0 does its store no lasting harm: see `definitionOf` in core/indexes. */
const IN_FORMAT_4: readonly string[] = ["array-indexes", "clear", "feed", "indexes"] satisfies Ability[];

/** The lowest format that bars the releases which must not open a store with this ability. */
export function formatFor(ability: string): 4 | 5 | 6 | 7 | 8 {
  if (ability === "conversion") return FORMAT_WITH_CONVERSIONS;
  if (ability === "drop" || ability === "bucket-overrides" || ability === "typed-indexes") return FORMAT_WITH_DROPS;
  if (ability === "id-pages") return FORMAT_WITH_ID_PAGES;
  return IN_FORMAT_4.includes(ability) ? FORMAT_WITH_REQUIREMENTS : FORMAT_WITH_TRANSACTIONS;
}

/** The storage keys of the notes: `from`, followed by the name of an ability. `to` is `from` with its last letter raised. */
export const REQUIREMENTS = { from: ownKey("requires"), to: ownKey("requiret") };

const NO_WRITES: readonly Write[] = [];

export class RequiredAbilities {
  /** The abilities whose notes are known to be durable. */
  private readonly durable = new Set<Ability>();

  constructor(
    private readonly storage: Pick<Storage, "durable">,
    /** Called, perhaps several times, when the store is about to require an ability. */
    private readonly onRequired: (ability: Ability) => void,
  ) {}

  /** The writes that belong into each batch with a record that needs this ability. There are none once the note is durable. */
  writesFor(ability: Ability): readonly Write[] {
    if (this.durable.has(ability)) return NO_WRITES;
    if (hasNote(this.storage, ability)) {
      this.durable.add(ability);
      return NO_WRITES;
    }
    this.onRequired(ability);
    return [{ ...ownRecord(keyOf(ability), Uint8Array.of(1)), format: formatFor(ability) }];
  }
}

/** The abilities that a store or a backup requires. */
export function requiredAbilitiesIn(storage: Pick<Storage, "durable">): Ability[] {
  return ABILITIES.filter((ability) => hasNote(storage, ability));
}

function keyOf(ability: Ability): Uint8Array {
  return Buffer.concat([REQUIREMENTS.from, utf8(ability)]);
}

/** Only the key of a note matters, so its checksum is not verified. An unreadable note is written again when it is needed. */
function hasNote(storage: Pick<Storage, "durable">, ability: Ability): boolean {
  return unlessDamaged(() => storage.durable(keyOf(ability)) !== undefined, false);
}
