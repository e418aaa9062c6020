/**
 * Tells which requests of a background client belong to a call that others may be waiting for. Nodes keep the keys of
 * an `update` or a `transaction` for its next run, so no request of that run may wait in their background queues. That
 * includes the requests of the caller's function, which only their asynchronous context connects with the call.
 */
import { AsyncLocalStorage } from "node:async_hooks";

/** A socket or timer that was made during a call keeps this context, so it is emptied when the call ends. */
const current = new AsyncLocalStorage<{ isUrgent: () => boolean }>();
const never = (): boolean => false;

/** Runs a call, whose requests are urgent whenever `isAwaited` says so. */
export async function urgentWhile<Result>(isAwaited: () => boolean, call: () => Promise<Result>): Promise<Result> {
  const outer = current.getStore();
  const context = { isUrgent: () => isAwaited() || outer?.isUrgent() === true };
  try {
    return await current.run(context, call);
  } finally {
    context.isUrgent = never;
  }
}

export function isInUrgentCall(): boolean {
  return current.getStore()?.isUrgent() === true;
}
