/**
 * The models of all updated types, and the final check of their keys: one client reads each key at ALL, compares it
 * with its model, and changes it once more.
 */

import type { Hedge } from "../../core/config/cluster.js";
import { addressOf } from "../cells.js";
import type { Script, UpdatedType, UpdateRequest } from "../script/script.js";
import type { SimCluster } from "../sim-cluster.js";
import { failureText } from "../trace.js";
import { CounterModel } from "./counter-model.js";
import { MapModel, PAIR } from "./map-model.js";
import type { ClientOperation, Model, ModelWorld } from "./model.js";
import type { Ownership } from "./ownership.js";
import { SetModel } from "./set-model.js";
import { SiblingsModel } from "./siblings-model.js";

export type Models = Readonly<Record<UpdatedType, Model>>;

const LAST_CLIENT = -1;
const LAST_CHANGES: Readonly<Record<UpdatedType, Pick<UpdateRequest, "kind" | "by" | "add" | "fields">>> = {
  siblings: { kind: "put" },
  counter: { kind: "add", by: 1 },
  set: { kind: "edit-set", add: ["last"] },
  map: { kind: "edit-map", fields: PAIR.map((field) => ({ kind: "set", field })) },
};

export function modelsOf(world: ModelWorld): Models {
  const maps = { map: new MapModel(world) };
  return { siblings: new SiblingsModel(world), counter: new CounterModel(world), set: new SetModel(world), ...maps };
}

export class ModelledKeys {
  private readonly types: ReadonlyMap<number, UpdatedType>;
  private asked = 0;

  constructor(
    script: Script,
    private readonly cluster: SimCluster,
    private readonly ownership: Ownership,
    private readonly models: Models,
    private readonly timeoutMs: number,
  ) {
    this.types = new Map(
      script.steps.flatMap(({ deed }) => ("change" in deed ? [[deed.change.key, deed.change.type]] : [])),
    );
  }

  get size(): number {
    return this.types.size;
  }

  /** Reads every key at ALL; returns the first failure, if any. */
  readAll(hedge: Hedge): string | undefined {
    let failure: string | undefined;
    for (const [key, type] of this.types) {
      const asked = this.operationOf(`last read of ${type} ${key}`, key);
      const onView = this.models[type].read(asked, true);
      const request = { ...addressOf(key, type), level: "ALL", timeoutMs: this.timeoutMs } as const;
      const outcome = this.cluster.read(this.cluster.memberFor(key), { ...request, hedge, readRepair: true });
      if (outcome.ok) onView(outcome.view);
      else failure ??= failureText(asked.name, outcome);
    }
    return failure;
  }

  /** Changes every key at ALL, with the context of its last read; returns the first failure, if any. */
  changeAll(): string | undefined {
    for (const [key, type] of this.types) {
      const asked = this.operationOf(`last change of ${type} ${key}`, key);
      const attempt = this.models[type].change(asked, this.changeOf(key, type));
      const { op, context } = attempt;
      const request = { ...addressOf(key, type), op, context };
      const outcome = this.cluster.write(this.cluster.memberFor(key), {
        ...request,
        level: "ALL",
        timeoutMs: this.timeoutMs,
      });
      if (!outcome.ok) return failureText(asked.name, outcome);
      attempt.onAcknowledged(outcome.context, outcome.view);
    }
    return undefined;
  }

  /** A change that is valid whatever the key contains. */
  private changeOf(key: number, type: UpdatedType): UpdateRequest {
    const request = { client: LAST_CLIENT, node: 0, retries: 0, level: "ALL", deadlineMs: this.timeoutMs } as const;
    return { ...request, key, type, isAware: true, readRepair: true, ...LAST_CHANGES[type] };
  }

  private operationOf(name: string, key: number): ClientOperation {
    const parts = this.ownership.partsOf(key, "ALL", undefined);
    const firstParts = this.ownership.partsOf(key, "QUORUM", undefined);
    const operationId = `${name} (${++this.asked})`;
    const node = this.cluster.memberFor(key);
    return { name: `${operationId} at ${node}`, operationId, key, client: LAST_CLIENT, parts, firstParts };
  }
}
