/**
 * The model of sets. An element is there after an acknowledged add that no removal may have seen. It is gone after a
 * removal that had to see all adds of it. In all other cases both are allowed.
 */
import type { View } from "../../core/crdt/lattice.js";
import type { UpdateRequest } from "../script/script.js";
import {
  type AddedValue,
  type Attempt,
  type ClientOperation,
  expectedOf,
  followedBy,
  jsonValueOf,
  type Model,
  ModelByKey,
  ObservedRemoveModel,
} from "./model.js";

/** `AddedValue.place` of all elements: a set has no fields. */
const HERE = "";

/**
 * Whether the element may be missing from the response: the add may have been made before, at an earlier try or by a
 * replica that never responded, and the element may have been removed since. A retry "answers with the current value"
 * (docs/idempotency.md).
 */
function mayBeRemovedAgain(adding: AddedValue, model: ObservedRemoveModel): boolean {
  return adding.isNamed && model.mayBeRemoved(adding);
}

export class SetModel extends ModelByKey<ObservedRemoveModel> implements Model {
  read(asked: ClientOperation, isRepaired: boolean): (view: View) => void {
    const model = this.modelOf(asked.key);
    const tick = model.ticks.next();
    const met = model.metBy(asked.key, asked.parts);
    const expected = expectedOf(this.world, "elementKept", asked, model.addings);
    return (view) => {
      const shown = this.shownTo(asked, view);
      const gone = expected().filter(({ value }) => !shown.has(value));
      for (const adding of gone)
        if (!model.mayBeRemoved(adding)) this.violate(asked, `lost an element: ${adding.value}`);
      const seen = [...shown].flatMap((element) => this.onShown(asked, model, element, tick));
      if (isRepaired)
        model.onRepaired(
          asked,
          seen,
          gone.filter((adding) => model.mayBeRemoved(adding)),
        );
      model.onSeen(asked, view.context, { met, shown: seen, isHeld: isRepaired });
    };
  }

  change(asked: ClientOperation, change: UpdateRequest): Attempt {
    const model = this.modelOf(asked.key);
    const { add = [], remove = [] } = change;
    const written = add.map((value) => ({ place: HERE, value }));
    const isDelete = change.kind === "delete";
    const takes = ({ value }: AddedValue) => isDelete || remove.includes(value);
    const followed = isDelete ? undefined : followedBy(this.world, asked);
    const checkAsRead = followed && this.read(followed, true);
    const met = followed && model.metBy(asked.key, followed.parts);
    const sending = model.send(asked, change, written, isDelete || remove.length > 0 ? takes : undefined);
    return {
      op: isDelete ? { kind: "delete" } : { kind: "edit-set", add, remove },
      context: sending.context,
      onAcknowledged: (context, view) => {
        sending.onAcknowledged();
        if (view === undefined) return;
        const shown = this.shownTo(asked, view);
        for (const adding of sending.addings)
          if (!shown.has(adding.value) && !mayBeRemovedAgain(adding, model))
            this.violate(asked, `answers without ${adding.value}`);
        checkAsRead?.(view);
        model.onSeen(asked, context, { met, shown: sending.addings, isHeld: true });
      },
      onRefused: () => sending.onRefused(),
    };
  }

  /**
   * Checks an element that was read. It must have been added, and not have been removed for certain. Returns the add
   * that it must come from, if there is only one.
   */
  private onShown(
    asked: ClientOperation,
    model: ObservedRemoveModel,
    value: string,
    tick: number,
  ): readonly AddedValue[] {
    const element = { place: HERE, value };
    const shown = model.shownBy(asked, element, tick);
    this.world.checks.count("elementGone");
    if (shown.length === 0) {
      const what = model.wasWritten(element) ? "read what had been removed" : "read what nobody added";
      this.violate(asked, `${what}: ${value}`);
    }
    return shown.length === 1 ? shown : [];
  }

  private shownTo(asked: ClientOperation, view: View): Set<string> {
    const elements = (jsonValueOf(view) ?? []) as string[];
    const shown = new Set(elements);
    if (shown.size !== elements.length) this.violate(asked, `one element twice: ${elements.join(" ")}`);
    return shown;
  }

  protected newModel(): ObservedRemoveModel {
    return new ObservedRemoveModel(this.world.ownership);
  }
}
