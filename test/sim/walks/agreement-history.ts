/**
 * What the clients of an agreed cell were told, and the states that were decided, with the checks of
 * agreement-walk.ts.
 */

import { type Agreed, agreed } from "../../../src/core/crdt/agreement/agreed.js";
import { namesIn, PAGE_NAME_BYTES } from "../../../src/core/crdt/agreement/id-page.js";
import { type Context, EMPTY_CONTEXT, highestTimeUs } from "../../../src/core/crdt/causal-context.js";
import { ID_BYTES } from "../../../src/core/crdt/operation.js";
import { compareStamps, type Stamp } from "../../../src/core/crdt/stamp.js";
import type { NodeId } from "../../../src/core/ports.js";
import type { Entry } from "../../../src/core/rpc/messages.js";
import { bytesToMapKey, compareBytes } from "../../../src/util/bytes.js";

interface Operation {
  readonly serial: number;
  readonly node: NodeId;
  /** The latest version that an operation had responded before this one began. */
  readonly after: Stamp;
  isOpen: boolean;
}

const NO_STAMP: Stamp = { timeUs: 0, actor: 0n };

/** What the clients were told, and the decided states. */
export class AgreementHistory {
  fault: string | undefined;
  open = 0;
  private latest = NO_STAMP;
  private readonly operations: Operation[] = [];
  private readonly refused = new Set<number>();
  private readonly made = new Set<number>();
  private readonly decided = new Map<string, Agreed>();
  private readonly pages = new Map<string, Agreed>();

  constructor(private readonly trace: (line: string) => void) {}

  begin(serial: number, node: NodeId): Operation {
    const operation = { serial, node, after: this.latest, isOpen: true };
    this.trace(`operation ${serial} begins at ${node}`);
    this.operations.push(operation);
    this.open++;
    return operation;
  }

  /**
   * Ends an operation. `context` is that of the version which the client got its response; undefined if there is none.
   */
  end(operation: Operation, kind: string, context: Context | undefined): void {
    if (!operation.isOpen) return;
    operation.isOpen = false;
    this.open--;
    this.trace(`operation ${operation.serial} ends: ${kind} ${highestTimeUs(context ?? EMPTY_CONTEXT)}`);
    if (kind === "refused") this.refused.add(operation.serial);
    if (context === undefined) return;
    const version = context.vector[0] ?? NO_STAMP;
    const order = compareStamps(version, operation.after);
    if (order < 0)
      this.fault ??= `operation ${operation.serial} (${kind}) answered an older version than one before it`;
    if (order === 0 && kind === "put")
      this.fault ??= `operation ${operation.serial} made a version that was there before`;
    if (compareStamps(version, this.latest) > 0) this.latest = version;
  }

  /** A change with an id was reported as made, so all later states know it. */
  onMade({ serial }: Operation): void {
    this.made.add(serial);
  }

  /** Called when a node dies, whose clients then get no response. */
  onCrash(node: NodeId): void {
    for (const operation of this.operations) if (operation.node === node) this.end(operation, "unknown", undefined);
  }

  onDecided(bytes: Uint8Array): void {
    const state = agreed.decode(bytes) as Agreed;
    const name = `${state.stamp.timeUs} ${state.stamp.actor}`;
    const known = this.decided.get(name);
    if (known === undefined) this.trace(`decided ${name}: version ${state.version.timeUs}, value ${state.value}`);
    else if (compareBytes(agreed.encode(known), bytes) !== 0) this.fault ??= "two states were decided under one ballot";
    this.decided.set(name, state);
  }

  onPage({ storageKey, state }: Entry): void {
    this.pages.set(bytesToMapKey(storageKey.subarray(-PAGE_NAME_BYTES)), agreed.decode(state) as Agreed);
  }

  /** The ids of a state and of its pages, each followed by its version. Two pages may have the same change. */
  private changesOf(state: Agreed | undefined): string[] {
    const paged = namesIn(state?.pages).flatMap((name) => this.changesOf(this.pages.get(bytesToMapKey(name))));
    const own = [...(state?.known ?? [])].map(
      ({ id, version }) => `${bytesToMapKey(id)}${version.timeUs} ${version.actor}`,
    );
    const timeOf = (change: string) => Number.parseInt(change.slice(ID_BYTES), 10);
    return [...new Set([...paged, ...own])].sort((a, b) => timeOf(a) - timeOf(b));
  }

  /** Checks that the decided states form one chain. Returns the violation, if there is one. */
  check(): string | undefined {
    const chain = [...this.decided.values()].sort((a, b) => compareStamps(a.stamp, b.stamp));
    const versionOf = new Map<number, Stamp>();
    for (const [index, state] of chain.entries()) {
      const [serial] = state.value;
      if (serial !== undefined && this.refused.has(serial)) return `the refused change ${serial} was made`;
      const version = serial === undefined ? undefined : versionOf.get(serial);
      if (version !== undefined && compareStamps(version, state.version) !== 0)
        return `change ${serial} was made twice`;
      if (serial !== undefined) versionOf.set(serial, state.version);
      const next = chain[index + 1];
      if (next === undefined) continue;
      const order = compareStamps(state.version, next.version);
      if (order > 0) return "a later state has an earlier version";
      const later = this.changesOf(next);
      const isContinued = this.changesOf(state).every((change, place) => later[place] === change);
      if (!isContinued) return "a decided change was lost";
    }
    const changes = this.changesOf(chain.at(-1));
    const known = new Set(changes.map((change) => change.slice(0, ID_BYTES)));
    if (known.size < changes.length) return "an id has made two versions";
    const lost = [...this.made].find((serial) => !known.has(String.fromCharCode(serial).repeat(ID_BYTES)));
    return lost === undefined ? undefined : `change ${lost} was answered as made, and the last state does not know it`;
  }
}
