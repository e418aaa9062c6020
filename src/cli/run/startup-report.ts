/**
 * The messages of a node's process to `murmur up`, which started it: the node has started,
 * is ready, or cannot start. They come over IPC, or as JSON lines with `--json`.
 */

/** Set by `murmur up` for its nodes. An IPC channel is no sign of `murmur up`: process managers open one too. */
export const STARTED_BY_UP = "MURMUR_STARTED_BY_UP";

/**
 * The report of a running node. `started` means that it responds, but is not ready yet. Only `murmur up` gets that
 * type, and `ready` follows.
 */
export interface ReadyReport {
  readonly type: "started" | "ready";
  readonly node: string;
  /** The base URL of the node. */
  readonly http: string;
  readonly peer: number;
  readonly pid: number;
  /** The data folder of the node. */
  readonly data: string;
  /** What a node waits for that is not ready yet. */
  readonly waitsFor?: string | undefined;
}

interface FailedReport {
  readonly type: "failed";
  readonly message: string;
}

export type StartupReport = ReadyReport | FailedReport;
