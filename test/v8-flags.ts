/** V8's settings for the processes of tests. */

/**
 * All cores are busy with tests, so V8's helper threads only compete with them. This is the one flag here with which
 * Node.js keeps the code cache of its own modules: each other one adds some 50 ms to the start of a process or thread.
 */
export const NO_GC_THREADS = "--single-threaded-gc";

export const GC_FLAGS: readonly string[] = [NO_GC_THREADS, "--min-semi-space-size=16"];
