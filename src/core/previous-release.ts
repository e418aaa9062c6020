/**
 * What nodes and clients of the previous release, 0.11.0, still need from a node. The next release empties this file.
 */

/** The release beside which this one runs, for messages. */
export const PREVIOUS_RELEASE = "0.11.0";

/**
 * That release tells no version, but a list of abilities, and uses a feature only with peers that name it. So a node
 * names all of them in its handshakes, and says in its settings that all members have them.
 */
export const ABILITIES: readonly string[] = `
  agreed-expiry agreement array-indexes backdated-puts bucket-overrides clear clock-check conversion disk-news drop
  fast-forward feed fetch folded-sums further-changes gathered-rounds has-clients holdings id-pages indexes
  last-proposer log own-backups pubsub quiet recent-keys redis redis-databases reverse-range same-page same-state
  scanned-states segments shared-edits stopping stripped-ranges strip survey tokens transactions turns typed-indexes
  unsettled-cells
`
  .trim()
  .split(/\s+/);

/** The ability by which a peer that tells no version shows that it runs the previous release, and no earlier one. */
export const NEWEST_ABILITY = "conversion";

/** The bits of a hello that stand for the abilities `disk-news`, `tokens` and `agreement`. */
export const ABILITY_BITS: number = 4 | 16 | 64;

const AGE_LIMIT = "limits.writeAgeMsMax";
const FORMER_AGE_LIMIT = "limits.carrierAgeMaxMs";

/** A node's own settings as it sends them: that release compares one limit under its former name. */
export function withFormerNames(settings: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  const age = settings.get(AGE_LIMIT);
  return age === undefined ? settings : new Map(settings).set(FORMER_AGE_LIMIT, age);
}

/** The settings that a peer has sent, under the names of this release. */
export function withoutFormerNames(settings: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  return new Map([...settings].map(([name, value]) => [name === FORMER_AGE_LIMIT ? AGE_LIMIT : name, value]));
}

/** A fact that it sends before long settings, and that those settings replace. */
export const BUCKETS_FACT = "buckets";

/** Its coordinators ask whether stamps were true times before they leave a write out. No node keeps track of that now. */
export const DOUBTFUL_CLOCKS = { kind: "clock-check-reply", wereRight: false } as const;

/** Stamps that were true times differ by at most this from another node's clock. */
const TRUE_TIMES_DIFFER_US = 200_000;

/**
 * Its replicas keep no log of replaced stamps. But `wereClocksRight` asks one whether its stamps were true times, and that
 * bounds what a key held when a call began. `onHeld` gets no time if nothing is known.
 */
export function boundHeldByClocks(
  higherUs: number,
  beganUs: number,
  wereClocksRight: (onAnswer: (wereRight: boolean) => void) => void,
  onHeld: (heldUs?: number) => void,
): void {
  const boundUs = beganUs + TRUE_TIMES_DIFFER_US;
  if (higherUs <= boundUs) onHeld();
  else wereClocksRight((wereRight) => onHeld(wereRight ? boundUs : undefined));
}

/** Its client sends `readRepair` as `mend`, as a parameter and as a field of a batch. */
export const FORMER_PARAMETERS: ReadonlyMap<string, string> = new Map([["mend", "readRepair"]]);

/** Its CLI reads these two fields of responses under other names. */
const FORMER_FIELDS = { repaired: "mended", readRepairs: "mends" } as const;

/** The same field once more under its former name, for a response or its schema. */
export function formerField(name: keyof typeof FORMER_FIELDS, value: unknown): Record<never, never> {
  return { [FORMER_FIELDS[name]]: value };
}
