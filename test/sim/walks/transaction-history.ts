/**
 * What the clients of transaction-walk.ts were told, and the check that it is strictly serializable.
 *
 * The versions of a key order its writes. A read comes after the write that it saw and before the next one, and so does
 * a condition that held. An operation also comes after all that had ended when it began. These dependencies must have
 * no cycle (Adya 1999). Half a transaction makes one with the next read of its keys.
 */

import { type Agreed, agreed } from "../../../src/core/crdt/agreement/agreed.js";

export interface Operation {
  /** The number of the operation, which is also its value and its id. */
  readonly serial: number;
  /** The operations that had ended when this one began. */
  readonly after: readonly Operation[];
  /** For each key that was read or is a condition, the time of its version. */
  readonly seen: Map<number, number>;
  readonly written: readonly number[];
  /** The time of the version of its writes, once they are known to be made. */
  madeUs?: number;
  isRefused?: boolean;
}

export class TransactionHistory {
  fault: string | undefined;
  readonly operations: Operation[] = [];
  private readonly ended: Operation[] = [];

  begin(written: readonly number[] = []): Operation {
    const operation = { serial: this.operations.length, after: [...this.ended], seen: new Map(), written };
    this.operations.push(operation);
    return operation;
  }

  /** The operation has succeeded. */
  end(operation: Operation): void {
    this.ended.push(operation);
  }

  onMade(serial: number | undefined, versionUs: number): void {
    const operation = serial === undefined ? undefined : this.operations[serial];
    if (operation === undefined || versionUs === 0) return;
    operation.madeUs ??= versionUs;
    if (operation.madeUs !== versionUs) this.fault ??= `operation ${serial} was made twice`;
  }

  /** Decided states tell which operations were made although their clients have no response. */
  onDecided(bytes: Uint8Array): void {
    const state = agreed.decode(bytes) as Agreed;
    this.onMade(state.value[0], state.version.timeUs);
    for (const { id, version } of [...state.known, ...(state.calls ?? [])]) this.onMade(id[0], version.timeUs);
  }

  check(): string | undefined {
    const made = this.operations.filter(({ madeUs }) => madeUs !== undefined);
    const refused = made.find(({ isRefused }) => isRefused);
    if (refused !== undefined) return `the refused operation ${refused.serial} was made`;
    const earlier = new Map([...made, ...this.ended].map((operation) => [operation, new Set(operation.after)]));
    for (const operation of earlier.keys()) {
      const written = operation.written.map((key) => [key, operation.madeUs as number] as const);
      for (const [key, versionUs] of [...operation.seen, ...written]) {
        const writers = made.filter((each) => each.written.includes(key));
        if (versionUs > 0 && !writers.some(({ madeUs }) => madeUs === versionUs))
          return `operation ${operation.serial} saw a version that nobody made`;
        placeAmong(writers, operation, versionUs, earlier);
      }
    }
    return this.fault ?? cycleIn(earlier);
  }
}

/** For each operation, those that must come before it. */
type Dependencies = Map<Operation, Set<Operation>>;

/** Puts an operation behind the writers of a key up to this version, and before the others. */
function placeAmong(
  writers: readonly Operation[],
  operation: Operation,
  versionUs: number,
  earlier: Dependencies,
): void {
  for (const writer of writers) {
    if (writer === operation) continue;
    if ((writer.madeUs as number) <= versionUs) earlier.get(operation)?.add(writer);
    else earlier.get(writer)?.add(operation);
  }
}

/** Removes operations before which nothing is left, for as long as there are any. */
function cycleIn(earlier: Dependencies): string | undefined {
  while (earlier.size > 0) {
    const free = earlier.entries().find(([, before]) => before.isDisjointFrom(earlier));
    if (free === undefined) return `no order fits the operations ${[...earlier.keys()].map(({ serial }) => serial)}`;
    earlier.delete(free[0]);
  }
  return undefined;
}
