/**
 * Siblings: a key keeps all its concurrent values, until a write that has read them replaces them (dotted version
 * vector sets: Preguiça and others, "Dotted version vectors", 2012; Almeida and others, 2014, with clock times for
 * counters). They do the job of Dynamo's vector clocks, and causal-context.ts compares them.
 *
 * A client reads all values and one context. Its next write with that context
 * supersedes exactly these values. Each value has the dot of its own write, and
 * not the writer's context. So two clients that write alternately with stale
 * contexts supersede their own former values, and siblings do not multiply
 * (section 4 of the paper of 2012).
 *
 * Expiry is decided at the time of a read. Expired values are not shown, and any write supersedes them. Otherwise
 * clients that write without reading would fill the key with values that nobody sees.
 */
import { compareBytes, MalformedBytes, type Reader, textOf, utf8, Writer } from "../../util/bytes.js";
import {
  type Context,
  contextOfDot,
  EMPTY_CONTEXT,
  isEmptyContext,
  joinContexts,
  lastStampOf,
} from "./causal-context.js";
import {
  type Causal,
  changeCausal,
  contextAfterRead,
  contextAfterUnshownChange,
  type DotStoreKind,
  joinItems,
  mergeCausal,
  renameCausal,
  renameItem,
  unseenItems,
} from "./dot-store.js";
import { causalEncoding, readItems, writeItems } from "./encoding.js";
import type { GrowthLimits, Lattice, View } from "./lattice.js";
import type { OpRefusal, Put, StampedChange } from "./operation.js";
import type { Stamp } from "./stamp.js";

/** A value under the dot of its write. */
interface Sibling extends Stamp {
  readonly contentType: string;
  readonly value: Uint8Array;
  /** When the value expires, in milliseconds since 1970, or undefined if it never does. */
  readonly expiresAtMs: number | undefined;
}

/** The concurrent values of a key, in ascending order of their dots, beside its context. */
export type Siblings = Causal<readonly Sibling[]>;

const TAG = 2;
const NEVER_EXPIRES = 0;
const EXPIRES = 1;
const BOTTOM: Siblings = { context: EMPTY_CONTEXT, store: [] };

const VALUES: DotStoreKind<readonly Sibling[]> = {
  empty: BOTTOM.store,
  join: (a, b, contexts) => joinItems(a, b, contexts, pick),
  rename: renameItem,
  isNone: (values) => values.length === 0,
  note: (stamps, values) => {
    for (const sibling of values) stamps.note(sibling);
  },
};

/**
 * The context of the values that a change supersedes. A delete without a context supersedes everything that its replica
 * has.
 */
function supersededBy({ context: present, store }: Siblings, { op, context, expiredMs = 0 }: StampedChange): Context {
  if (op.kind === "delete" && isEmptyContext(context)) return present;
  const expired = store.filter((sibling) => !isAlive(sibling, expiredMs));
  return expired.reduce((seen, { timeUs, actor }) => joinContexts(seen, contextOfDot({ timeUs, actor })), context);
}

function mutate(state: Siblings, change: StampedChange): Siblings {
  const { op, stamp } = change;
  const delta = op.kind === "put" ? [siblingOf(op, stamp)] : [];
  return changeCausal(VALUES, state, stamp, supersededBy(state, change), delta);
}

function siblingOf({ contentType, value, expiresAtMs }: Put, { timeUs, actor }: Stamp): Sibling {
  return { timeUs, actor, contentType, value, expiresAtMs };
}

function refusal(state: Siblings, change: StampedChange, limits: GrowthLimits): OpRefusal | undefined {
  const { op } = change;
  if (op.kind !== "put") return undefined;
  const left = unseenItems(state.store, supersededBy(state, change));
  const remedy = "read the key, and send its context with a value that replaces them";
  if (left.length >= limits.siblingsMax) {
    const detail = `the key has ${left.length} siblings that this write does not replace: ${remedy}`;
    return { kind: "too-many-siblings", detail };
  }
  const bytes = left.reduce((sum, { value }) => sum + value.length, op.value.length);
  if (left.length === 0 || bytes <= limits.stateBytesMax) return undefined;
  return { kind: "too-large", detail: `the key would have ${bytes} bytes with its siblings: ${remedy}` };
}

function isAlive({ expiresAtMs }: Sibling, nowMs: number): boolean {
  return expiresAtMs === undefined || expiresAtMs > nowMs;
}

function view(state: Siblings, nowMs: number): View {
  const alive = state.store.filter((sibling) => isAlive(sibling, nowMs));
  const contents = alive.map(({ contentType, value, expiresAtMs }) =>
    expiresAtMs === undefined ? { contentType, value } : { contentType, value, expiresAtMs },
  );
  return { contents, context: contextAfterRead(VALUES, state), dots: alive };
}

/**
 * Chooses between two values with the same dot. Dots never repeat, so they differ only in damaged or hand-made states.
 * All replicas must choose the same one even then.
 */
function pick(ours: Sibling, theirs: Sibling): Sibling {
  return compareBytes(contentOf(ours), contentOf(theirs)) >= 0 ? ours : theirs;
}

function contentOf({ contentType, value, expiresAtMs }: Sibling): Uint8Array {
  const writer = new Writer(16 + contentType.length + value.length);
  if (expiresAtMs === undefined) writer.u8(NEVER_EXPIRES);
  else writer.u8(EXPIRES).u53(expiresAtMs);
  return writer.short(utf8(contentType)).varint(value.length).raw(value).finish();
}

function readSibling(reader: Reader, { timeUs, actor }: Stamp): Sibling {
  const expiry = reader.u8();
  if (expiry !== NEVER_EXPIRES && expiry !== EXPIRES) throw new MalformedBytes("not a sibling");
  const expiresAtMs = expiry === EXPIRES ? reader.u53() : undefined;
  const contentType = textOf(reader.short());
  if (contentType === undefined) throw new MalformedBytes("a content type that is not UTF-8");
  return { timeUs, actor, contentType, value: reader.raw(reader.varint()), expiresAtMs };
}

export const siblings: Lattice<Siblings> = {
  name: "siblings",
  tag: TAG,
  blind: false,
  bottom: BOTTOM,
  merge: (a, b) => mergeCausal(VALUES, a, b),
  accepts: (kind) => kind === "put" || kind === "delete",
  readsFirst: ({ kind }, context) => kind === "delete" && isEmptyContext(context),
  isRepeatable: ({ kind }, context) => kind === "put" || !isEmptyContext(context),
  refusal,
  mutate,
  seenBy: (after, change) => contextAfterUnshownChange(VALUES, after, change),
  view,
  isDead: (state, nowMs) => state !== BOTTOM && !state.store.some((sibling) => isAlive(sibling, nowMs)),
  deadFromMs: ({ store }) => store.reduce((latestMs, { expiresAtMs }) => Math.max(latestMs, expiresAtMs ?? 0), 0),
  lastStamp: ({ context }) => lastStampOf(context),
  ...causalEncoding(TAG, "siblings", VALUES, {
    write: (writer, stamps, store) => writeItems(writer, stamps, store, (sibling) => writer.raw(contentOf(sibling))),
    read: (reader, stamps, place) => readItems(reader, stamps, place, (dot) => readSibling(reader, dot)),
  }),
  rename: (state, renaming) => renameCausal(VALUES, state, renaming),
  seenIn: ({ context }) => context,
};
