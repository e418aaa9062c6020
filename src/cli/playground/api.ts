/**
 * What the playground's server sends to its page.
 */
import type { LessonNamed, LessonShown, NodeShown, TracePicture } from "../lessons/shown.js";

export type Action = "stop" | "pause" | "slow" | "cut" | "heal";

/** The requests of a node in one second. It is `away` if the node did not run, and null if it has reported nothing. */
export type Second = { readonly reads: number; readonly writes: number } | "away" | null;

/** How many hints a node keeps for which replica. */
export interface Kept {
  readonly keeper: string;
  readonly owner: string;
  readonly hints: number;
}

export interface Scene {
  readonly nodes: readonly NodeShown[];
  readonly kept: readonly Kept[];
}

export interface PlayScene extends Scene {
  /** The recent seconds of each of `nodes`, the newest last. */
  readonly seconds: readonly (readonly Second[])[];
  /** The key that the page writes and reads, with its replicas. */
  readonly key: string;
  readonly owners: readonly string[];
  readonly isMeasuring: boolean;
  /** Why the playground cannot send requests. */
  readonly trouble: string | undefined;
}

export interface About {
  readonly cluster: string;
  readonly lessons: readonly LessonNamed[];
}

/** What became of a write or a read. */
export interface Outcome {
  readonly words: string;
  readonly isWrong: boolean;
  readonly picture: TracePicture;
}

/** One walk through a lesson. A later one, also in another tab, ends it. */
export interface Walk {
  readonly id: number;
  readonly lesson: LessonShown;
}
