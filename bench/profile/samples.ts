/** Sorts the samples of a CPU profile by the part of the program, and by the function, in which they were taken. */
import type { Profiler } from "node:inspector";

/** A stretch of the system's monotonic clock, which profiles use too. */
export interface Period {
  readonly fromMicros: number;
  readonly toMicros: number;
}

export interface Place {
  /** A folder of `src/`, a package, or a kind of work such as garbage collection. */
  readonly part: string;
  readonly name: string;
}

const SQLITE = "SQLite";
const SYSTEM_CALLS = "system calls";
const V8_PARTS: Readonly<Record<string, string | undefined>> = {
  "(garbage collector)": "garbage collection",
  "(program)": "V8 and the event loop",
};
/** In these the thread sleeps. The profiler samples them too, but they take no CPU time. */
const WAITING = /^(\(idle\)|f(data)?sync|wait)$/;
/** The modules of Node.js whose native functions do little else than call the kernel. */
const CALLING_KERNEL = /^node:(fs|net|internal\/(fs|stream_base_commons))/;

/** The number of samples at each place, within these periods. */
export function samplesByPlace(profile: Profiler.Profile, periods: readonly Period[]): Map<Place, number> {
  const places = placesOf(profile.nodes);
  const counts = new Map<Place, number>();
  let micros = profile.startTime;
  for (const [index, id] of (profile.samples ?? []).entries()) {
    micros += profile.timeDeltas?.[index] ?? 0;
    const place = places.get(id);
    if (place === undefined) continue;
    if (periods.some(({ fromMicros, toMicros }) => fromMicros <= micros && micros <= toMicros))
      counts.set(place, (counts.get(place) ?? 0) + 1);
  }
  return counts;
}

/** A native function has no file, so its caller decides what it counts for. */
function placesOf(nodes: readonly Profiler.ProfileNode[]): Map<number, Place> {
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const places = new Map<number, Place>();
  const pending = [{ node: nodes[0], callerUrl: "" }];
  for (const { node, callerUrl } of pending) {
    if (node === undefined) continue;
    const { url, functionName } = node.callFrame;
    const file = url === "" ? callerUrl : url;
    if (url !== "" || !WAITING.test(functionName)) {
      const part = url === "" ? nativePartOf(functionName, callerUrl) : partOf(url);
      const name = `${functionName || "(anonymous)"} ${file.replace(/.*\/(dist\/src|node_modules)\//, "")}`.trim();
      places.set(node.id, { part, name });
    }
    for (const child of node.children ?? []) pending.push({ node: byId.get(child), callerUrl: file });
  }
  return places;
}

function nativePartOf(functionName: string, callerUrl: string): string {
  if (CALLING_KERNEL.test(callerUrl)) return SYSTEM_CALLS;
  return V8_PARTS[functionName] ?? partOf(callerUrl);
}

function partOf(url: string): string {
  // V8 counts the native calls of better-sqlite3 for their callers, and this file does nothing but make them.
  if (url.endsWith("/storage/table.js")) return SQLITE;
  const library = /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(url)?.[1];
  if (library !== undefined) return library.startsWith("better-sqlite3") ? SQLITE : library;
  return /\/dist\/src\/([^/]+(?:\/[^/]+(?=\/))?)/.exec(url)?.[1] ?? "Node.js";
}
