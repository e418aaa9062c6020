/**
 * Iterators that can be ended while they wait.
 *
 * An async generator queues `return()` and `throw()` behind a pending `next()`, which may wait for ever. A stream that is
 * made of such a generator could not be destroyed.
 */

import { listenForAbort } from "../checks/arguments.js";
import type { Explainer } from "../errors.js";
import type { Abort } from "../types/options.js";

type Items<Item> = AsyncGenerator<Item, void, undefined>;

/**
 * The items of `generate`, whose signal aborts with that of the options, and also at `return()` or `throw()`. In the latter
 * case a pending `next()` resolves as done.
 */
export function closable<Item>(
  errors: Explainer,
  call: string,
  options: { readonly signal?: Abort | undefined },
  generate: (signal: Abort) => Items<Item>,
): Items<Item> {
  const closing = new AbortController();
  async function* untilClosed(): Items<Item> {
    try {
      yield* generate(either(closing.signal, options?.signal));
    } catch (error) {
      if (!closing.signal.aborted || error !== closing.signal.reason) throw errors.explain(error, call);
    }
  }
  const items = untilClosed();
  for (const name of ["return", "throw"] as const) {
    const end = items[name].bind(items);
    items[name] = (value) => {
      closing.abort();
      return end(value);
    };
  }
  return items;
}

/** A signal that aborts with either of two. It has no listener of its own, so a forgotten iterator leaves none behind. */
function either(first: Abort, second: Abort | undefined): Abort {
  if (!second) return first;
  return {
    get aborted(): boolean {
      return first.aborted || second.aborted;
    },
    get reason(): unknown {
      return first.aborted ? first.reason : second.reason;
    },
    addEventListener(_type, listener) {
      for (const signal of [first, second]) listenForAbort(signal, listener);
    },
    removeEventListener(type, listener) {
      for (const signal of [first, second]) signal.removeEventListener(type, listener);
    },
  };
}
