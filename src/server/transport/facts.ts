/**
 * What two nodes tell each other in a handshake (handshake.ts): their facts, settings and abilities. This file encodes
 * and compares them.
 */
import { createHash } from "node:crypto";
import { deflateRawSync, inflateRawSync } from "node:zlib";
import {
  conflictOf,
  newReplicationIn,
  parseSettings,
  type SharedSettings,
  settingsText,
} from "../../core/membership/shared-settings.js";
import { ABILITIES, type Ability } from "../../core/ports.js";
import { assert } from "../../util/assert.js";
import { MalformedBytes, type Reader, Writer } from "../../util/bytes.js";
import type { Difference } from "./refusals.js";

/** The settings on which two nodes must agree, in the order in which they are compared: the most helpful one first. */
export type Facts = ReadonlyArray<readonly [field: string, value: string]>;

const FACTS_MAX = 255;
const PRINTED_CHARACTERS_MAX = 256;
/** The part of a longer value that is shown; a hash replaces the rest. */
const SHOWN_CHARACTERS = 200;
const SHOWN_HASH_DIGITS = 32;

/**
 * Shortens long values, so that the facts fit into a message. They end in a hash, so that different values stay
 * different.
 */
export function abridged(facts: Facts): Facts {
  return facts.map(([field, value]) => {
    if (value.length <= PRINTED_CHARACTERS_MAX) return [field, value];
    const hash = createHash("sha256").update(value).digest("hex").slice(0, SHOWN_HASH_DIGITS);
    return [field, `${value.slice(0, SHOWN_CHARACTERS)}… ${hash}`];
  });
}

/** The first field that differs, in our order; then any field that only the peer has. */
export function firstDifference(ours: Facts, theirs: Facts): Difference | undefined {
  const theirValues = new Map(theirs);
  for (const [field, value] of ours) {
    const theirValue = theirValues.get(field) ?? "(absent)";
    if (theirValue !== value) return { field, ours: value, theirs: theirValue };
  }
  const ourFields = new Set(ours.map(([field]) => field));
  for (const [field, value] of theirs) {
    if (!ourFields.has(field)) return { field, ours: "(absent)", theirs: value };
  }
  return undefined;
}

export function writeFacts(facts: Facts): Uint8Array {
  assert(facts.length <= FACTS_MAX, "the number of facts must fit into one byte");
  const writer = new Writer().u8(facts.length);
  for (const [field, value] of facts) writer.text(field).text(value);
  return writer.finish();
}

export function readFacts(reader: Reader): Facts {
  const facts: Array<readonly [string, string]> = [];
  for (let left = reader.u8(); left > 0; left--) facts.push([reader.text(), reader.text()]);
  return facts;
}

/** The fact that stands for all buckets, for older releases. */
export const BUCKETS = "buckets";
/** The facts that an empty node takes from the cluster. */
export const ADOPTED: readonly string[] = ["replication", "layout"];
/** The largest size of the settings when unpacked, if they go with the facts. Earlier releases take no more. */
export const SETTINGS_BYTES_MAX: number = 1024 * 1024;
/** The same if they follow the facts. A bucket takes about 170 bytes. */
export const LONG_SETTINGS_BYTES_MAX: number = 32 * 1024 * 1024;
/** Room for the parts of a message beside facts and abilities: its kind and its MAC. */
const KIND_AND_MAC_BYTES = 64;

/** Encodes the facts and settings for a peer that understands settings. */
export function writeSettings(facts: Facts, settings: SharedSettings): Uint8Array {
  const others = writeFacts(facts.filter(([field]) => field !== BUCKETS));
  return new Writer().raw(others).long(packed(settings)).finish();
}

/** Whether the settings cannot go with the facts, in a message of `bytesMax`. */
export function areTooLong(facts: Facts, settings: SharedSettings, bytesMax: number): boolean {
  const bytes = KIND_AND_MAC_BYTES + writeSettings(facts, settings).length + writeAbilities().length;
  return bytes > bytesMax || settingsText(settings).length > SETTINGS_BYTES_MAX;
}

export function packed(settings: SharedSettings): Uint8Array {
  return deflateRawSync(settingsText(settings));
}

/** The buckets of a process seldom change, so its handshakes share their digest. */
const digests = new WeakMap<SharedSettings["buckets"], Uint8Array>();

export function digestOfBuckets({ buckets, redeclared }: SharedSettings): Uint8Array {
  const text = () => settingsText({ node: new Map(), defaults: new Map(), buckets, redeclared });
  const digest = digests.get(buckets) ?? createHash("sha256").update(text()).digest();
  digests.set(buckets, digest);
  return digest;
}

export function readSettings(reader: Reader, bytesMax: number): SharedSettings {
  const bytes = reader.long();
  try {
    return parseSettings(inflateRawSync(bytes, { maxOutputLength: bytesMax }).toString());
  } catch (error) {
    if (error instanceof MalformedBytes) throw error;
    throw new MalformedBytes("settings that cannot be unpacked");
  }
}

/** Encodes the names of abilities, with which the facts end. */
export function writeAbilities(names: readonly string[] = ABILITIES): Uint8Array {
  const writer = new Writer().u16(names.length);
  for (const name of names) writer.text(name);
  return writer.finish();
}

/** Decodes the names of abilities, and leaves out those that only later releases know. */
export function readAbilities(reader: Reader): ReadonlySet<Ability> {
  const names = new Set<string>();
  for (let left = reader.u16(); left > 0; left--) names.add(reader.text());
  return new Set(ABILITIES.filter((ability) => names.has(ability)));
}

/** The difference that helps an operator most. If the layouts differ, a setting of a bucket may be the reason. */
export function mostHelpful(
  difference: Difference | undefined,
  ours: SharedSettings,
  theirs: SharedSettings,
  settleDisputes: boolean,
): Difference | undefined {
  if (difference === undefined) return conflictOf(ours, theirs, settleDisputes);
  if (difference.field !== "layout") return difference;
  return conflictOf(ours, theirs) ?? newReplicationIn(ours, theirs) ?? difference;
}

/** Makes text from a stranger safe for a log and a terminal. */
export function printable(text: string): string {
  return text.slice(0, PRINTED_CHARACTERS_MAX).replace(/[^\p{L}\p{M}\p{N}\p{P}\p{S} ]/gu, "?");
}
