/**
 * Callers share connections and timers, and these keep the asynchronous context of whoever has opened them. A callback
 * that ran there would find the tenant or the trace of another request in an `AsyncLocalStorage`.
 */
import { AsyncResource } from "node:async_hooks";

export type InContext = <Result>(callback: () => Result) => Result;

/** Returns a function that runs callbacks in the context of the present caller. */
export function callersContext(): InContext {
  const resource = new AsyncResource("MurmurCallback");
  return (callback) => resource.runInAsyncScope(callback);
}
