/**
 * What two nodes tell each other in a handshake (handshake.ts): their facts, settings and versions. This file encodes
 * and compares them.
 */
import { createHash } from "node:crypto";
import { deflateRawSync, inflateRawSync } from "node:zlib";
import { VERSION } from "../../core/membership/cluster-version.js";
import {
  bucketConflictOf,
  conflictOf,
  newReplicationIn,
  parseSettings,
  type SharedSettings,
  settingsText,
} from "../../core/membership/shared-settings.js";
import { FIRST_NAMED_VERSION } from "../../core/previous-release.js";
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

/** The facts that an empty node takes from the cluster. */
export const ADOPTED: readonly string[] = ["replication", "layout"];
/** The largest size of the settings when unpacked, if they go with the facts. */
export const SETTINGS_BYTES_MAX: number = 1024 * 1024;
/** The same if they follow the facts. A bucket takes about 170 bytes. */
export const LONG_SETTINGS_BYTES_MAX: number = 32 * 1024 * 1024;
/** Room for the parts of a message beside facts and names: its kind and its MAC. */
const KIND_AND_MAC_BYTES = 64;
const VERSION_NAME = /^version-(\d{1,4})$/;

/** What a node says of its own configuration: it has a certificate, or it can send its settings after its facts. */
export type Property = "tls" | "long-settings";

/** What the names at the end of a peer's facts say. */
export interface Names {
  /** The highest version that it names, or 0 for a release that names none. */
  readonly version: number;
  has(property: Property): boolean;
}

export function writeSettings(facts: Facts, settings: SharedSettings): Uint8Array {
  return new Writer().raw(writeFacts(facts)).long(packed(settings)).finish();
}

/** Whether the settings cannot go with the facts, in a message of `bytesMax`. */
export function areTooLong(facts: Facts, settings: SharedSettings, bytesMax: number): boolean {
  const bytes =
    KIND_AND_MAC_BYTES + writeSettings(facts, settings).length + writeNames(["tls", "long-settings"]).length;
  return bytes > bytesMax || settingsText(settings).length > SETTINGS_BYTES_MAX;
}

export function packed(settings: SharedSettings): Uint8Array {
  return deflateRawSync(settingsText(settings));
}

/** The buckets of a process seldom change, so its handshakes share their digest. */
const digests = new WeakMap<SharedSettings["buckets"], Uint8Array>();

export function digestOfBuckets({ buckets, redeclared }: SharedSettings): Uint8Array {
  const text = () => settingsText({ node: new Map(), defaults: new Map(), buckets, redeclared });
  return digests.getOrInsertComputed(buckets, () => createHash("sha256").update(text()).digest());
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

/** Encodes the names with which the facts end. The version is one of them, because a peer ignores names that it does not know. */
export function writeNames(
  properties: readonly Property[],
  release: readonly string[] = [`version-${FIRST_NAMED_VERSION}`, `version-${VERSION}`],
): Uint8Array {
  const writer = new Writer().u16(properties.length + release.length);
  for (const name of [...properties, ...release]) writer.text(name);
  return writer.finish();
}

export function readNames(reader: Reader): Names {
  const names = new Set<string>();
  for (let left = reader.u16(); left > 0; left--) names.add(reader.text());
  const version = names.values().reduce((most, name) => Math.max(most, Number(VERSION_NAME.exec(name)?.[1] ?? 0)), 0);
  return { version, has: (property) => names.has(property) };
}

/** The difference that helps an operator most. If the layouts differ, a setting of a bucket may be the reason. */
export function mostHelpful(
  difference: Difference | undefined,
  ours: SharedSettings,
  theirs: SharedSettings,
): Difference | undefined {
  if (difference === undefined) return conflictOf(ours, theirs);
  if (difference.field !== "layout") return difference;
  return conflictOf(ours, theirs) ?? bucketConflictOf(ours, theirs) ?? newReplicationIn(ours, theirs) ?? difference;
}

/** Makes text from a stranger safe for a log and a terminal. */
export function printable(text: string): string {
  return text.slice(0, PRINTED_CHARACTERS_MAX).replace(/[^\p{L}\p{M}\p{N}\p{P}\p{S} ]/gu, "?");
}
