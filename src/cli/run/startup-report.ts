/**
 * The messages of a node's process to `murmur up`, which started it: the node has started,
 * is ready, or cannot start. They come over IPC, or as JSON lines with `--json`.
 */

/** Set by `murmur up` for its nodes. An IPC channel is no sign of `murmur up`: process managers open one too. */
export const STARTED_BY_UP = "MURMUR_STARTED_BY_UP";

/** `started`: the node answers, but is not ready yet. Only `murmur up` gets this message, and `ready` follows. */
export interface ReadyReport {
  readonly type: "started" | "ready";
  readonly node: string;
  /** Its base URL. */
  readonly http: string;
  readonly peer: number;
  readonly pid: number;
  /** Its data folder. */
  readonly data: string;
  /** What a node waits for that is not ready yet. */
  readonly waitsFor?: string | undefined;
}

interface FailedReport {
  readonly type: "failed";
  readonly message: string;
}

export type StartupReport = ReadyReport | FailedReport;
