/**
 * A draft: one key while commands work on it. They look at its value and add edits, which are then stored together.
 */
import { type AnyEdit, type DependentEdit, resolveEdit } from "../../core/crdt/redis/redis-dependent-edits.js";
import {
  applyEdit,
  type Edit,
  type Editable,
  type EditResponse,
  type ReadonlyEntries,
  type Value,
  type ValueType,
} from "../../core/crdt/redis/redis-value.js";
import { NOT_AN_INTEGER } from "./arguments.js";
import { Refusal, type Reply, unsupported } from "./reply.js";

const WRONG_TYPE = new Refusal("WRONGTYPE Operation against a key holding the wrong kind of value");
/** What an entry takes in a message or in JSON, beside its name and its text. */
const ENTRY_BYTES = 8;
/** About what an entry takes in a `Map`, beside its name and its text. */
const ENTRY_MEMORY_BYTES = 64;
const NO_ENTRIES: ReadonlyEntries = new Map<string, string>();

/** A reply, or one that is known when the edits are stored. */
export type DeferredReply = Reply | (() => Reply);

export class Draft implements Editable {
  /** The edits. They keep their contents only if a replica is to make them: other keys are stored as a whole value. */
  readonly edits: AnyEdit[] = [];
  /**
   * One response for each edit of a merged key. They are first computed here, and later replaced by those of the replica
   * that has applied the edits.
   */
  responses: readonly EditResponse[];
  /** The kinds of the edits that have changed the value. */
  readonly changes: Edit["kind"][] = [];
  /** About the memory of the value, if an edit has made it as a whole, which a short command can do. Otherwise 0. */
  madeBytes = 0;
  /**
   * Whether the edits have created or replaced the value, so that it gets the `ttl` of its bucket if it is stored without
   * an expiry. A value that is only changed or moved keeps its lack of one, and so does a new one after PERSIST.
   */
  isNew = false;
  private readonly ownResponses: EditResponse[] = [];
  /** How many of the edits have looked at the value as it was read, and found nothing to change. */
  private needless = 0;

  /**
   * `value`: undefined too if the key was not read, because no command looks at it.
   * `replicaLooks`: the key is merged, so it may change between the read and the write, and its replica looks at the
   * value itself.
   */
  constructor(
    public value: Value | undefined,
    readonly nowMs: number,
    readonly valueBytesMax: number,
    private readonly replicaLooks: boolean,
  ) {
    this.responses = this.ownResponses;
  }

  /** The entries of the value, which are empty if the key has none. Throws a refusal if the value has another type. */
  entries(type: ValueType): ReadonlyEntries {
    if (this.value !== undefined && this.value.type !== type) throw WRONG_TYPE;
    return this.value?.entries ?? NO_ENTRIES;
  }

  string(): string | undefined {
    return this.entries("string").get("");
  }

  /**
   * Adds an edit. `toReply` makes the reply from the text of the edit's response, which by default is read as a count.
   */
  edit(edit: Edit, toReply: (text: string | undefined) => Reply = Number): DeferredReply {
    if (edit.kind === "set") checkLength(edit.text.length, this.valueBytesMax);
    return this.add(edit, this.apply(edit), toReply);
  }

  /** Adds the edits that make the key a copy of `value`, with its expiry. A collection without entries deletes it. */
  overwrite({ type, entries, expiresAtMs }: Value): void {
    if (type === "string") {
      this.edit({ kind: "set", text: entries.get("") as string, expiresAtMs, keepsExpiry: false, returnsOld: false });
      return;
    }
    const all = [...entries];
    const bytes = all.reduce((sum, [name, text]) => sum + name.length + text.length, 0);
    this.checkWholeCollection(all.length, bytes);
    this.edit({ kind: "delete" });
    if (all.length > 0) this.edit({ kind: "put", type, entries: all });
    if (expiresAtMs !== undefined) this.edit({ kind: "expire", atMs: expiresAtMs, when: "always" });
    this.madeBytes = bytes + ENTRY_MEMORY_BYTES * all.length;
  }

  /** Throws a refusal if so many entries, whose names and texts have `bytes` together, are too large for `overwrite`. */
  checkWholeCollection(count: number, bytes: number): void {
    if (bytes + ENTRY_BYTES * count <= this.valueBytesMax) return;
    throw unsupported(`a collection that is written whole has at most ${this.valueBytesMax} bytes (valueBytesMax)`);
  }

  /** Adds an edit whose effect depends on the present value. `toReply` is as in `edit`. */
  lookAndEdit(edit: DependentEdit, toReply: (text: string | undefined) => Reply): DeferredReply {
    const { plain, response } = resolveEdit(this.value, edit);
    if (this.replicaLooks) {
      if (plain === undefined) this.needless++;
      else this.apply(plain);
      return this.add(edit, response, toReply);
    }
    if (response.status !== "done") throw WRONG_TYPE;
    if (plain === undefined) return toReply(response.text);
    // The response to a plain removal is the right count too, even if a member has gone since the read.
    return this.edit(plain, plain.kind === "remove" ? toReply : () => toReply(response.text));
  }

  /** Takes the value that a script has made. An agreed key is written whole, so the edits need only show a change. */
  replace(value: Value | undefined, isNew: boolean): void {
    this.edit({ kind: "set", text: "", expiresAtMs: undefined, keepsExpiry: false, returnsOld: false });
    this.value = value;
    this.isNew = isNew;
  }

  /**
   * Whether anything has to be written. Edits that have found nothing to change are not written alone. Together with
   * others they are, so that all see the same value.
   */
  get needsWrite(): boolean {
    return this.edits.length > this.needless;
  }

  private apply(edit: Edit): EditResponse {
    const isReplacing = this.value === undefined || (edit.kind === "set" && !edit.keepsExpiry);
    const own = applyEdit(this, edit, this.nowMs);
    if (own.status === "done" && isReplacing) this.isNew = true;
    else if (edit.kind === "expire" && edit.atMs === undefined) this.isNew = false;
    const isIdle = own.text === "0" && (edit.kind === "delete" || edit.kind === "expire" || edit.kind === "remove");
    if (own.status === "done" && !isIdle) this.changes.push(edit.kind);
    if (this.value === undefined) this.madeBytes = 0;
    else if (own.status === "done" && edit.kind === "set") this.madeBytes = edit.text.length;
    return own;
  }

  private add(edit: AnyEdit, own: EditResponse, toReply: (text: string | undefined) => Reply): DeferredReply {
    if (!this.replicaLooks) {
      this.edits.push(withoutContents(edit));
      return replyTo(edit, own, toReply);
    }
    const index = this.edits.push(edit) - 1;
    this.ownResponses.push(own);
    return () => replyTo(edit, this.responses[index] as EditResponse, toReply);
  }
}

/** Each SETRANGE or COPY of a transaction makes a whole value, and only the last of them must stay in memory. */
function withoutContents(edit: AnyEdit): AnyEdit {
  if (edit.kind === "put") return { kind: "put", type: edit.type, entries: [] };
  if (edit.kind === "remove") return { kind: "remove", type: edit.type, entries: [] };
  if (edit.kind !== "set") return edit;
  const { expiresAtMs, keepsExpiry, returnsOld } = edit;
  return { kind: "set", text: "", expiresAtMs, keepsExpiry, returnsOld };
}

function replyTo(edit: AnyEdit, { status, text }: EditResponse, toReply: (text: string | undefined) => Reply): Reply {
  return status === "done" ? toReply(text) : editRefusal(status, edit);
}

export function checkLength(bytes: number, bytesMax: number): void {
  if (bytes > bytesMax) throw unsupported(`string exceeds maximum allowed size of ${bytesMax} bytes (valueBytesMax)`);
}

function editRefusal(status: EditResponse["status"], edit: AnyEdit): Refusal {
  const type = "type" in edit ? edit.type : undefined;
  if (status === "wrong-type") return WRONG_TYPE;
  if (type === "zset") return new Refusal("ERR resulting score is not a number (NaN)");
  if (status === "overflow") return new Refusal("ERR increment or decrement would overflow");
  return type === "hash" ? new Refusal("ERR hash value is not an integer") : NOT_AN_INTEGER;
}
