/**
 * What page and terminal show of lessons and experiments. All of it is plain data, so it can be sent as JSON.
 * In sentences, `backticks` mark code.
 */

export type Level = "ONE" | "QUORUM" | "ALL";

/** A node, and what was done to it. */
export interface NodeShown {
  readonly id: string;
  readonly url: string;
  readonly state: "up" | "starting" | "slow" | "cut" | "paused" | "down";
  /** The nodes that this node cannot reach. */
  readonly apart: readonly string[];
  /** The node runs in a process that the playground has not started, and so cannot disturb. */
  readonly isOutside?: boolean;
}

/** The trace of one request to its replicas. */
export interface TracePicture {
  readonly kind: "way";
  /** The node that got the request. */
  readonly asked: string;
  readonly verb: "read" | "write";
  readonly level: Level;
  /** How many of the replicas had to reply. */
  readonly need: number;
  readonly owners: readonly string[];
  /** The header `Server-Timing` of the response. */
  readonly timing: string;
  readonly elapsedMs: number;
  /** The nodes that were dead at the time. */
  readonly down: readonly string[];
}

/** Writes at one level, each followed at once by a read at the same level. */
export interface Freshness {
  readonly level: Level;
  readonly fresh: number;
  readonly stale: number;
  /** The write or the read got no response, or an error. */
  readonly failed: number;
  /** The median time of a write and its read together. Undefined if all have failed. */
  readonly medianMs: number | undefined;
}

export interface FreshPicture {
  readonly kind: "fresh";
  readonly levels: readonly Freshness[];
}

/** The times of reads with hedging off and on, in milliseconds, the shortest first. */
export interface TailPicture {
  readonly kind: "tail";
  readonly off: readonly number[];
  readonly on: readonly number[];
  readonly failed: number;
  /** The reads for which the time ran out. */
  readonly unmade: number;
  /** Why reads had no spare replica to ask, if they had none. */
  readonly withoutSpare?: string | undefined;
}

/** A value that became several, and perhaps one again. */
export interface ForkPicture {
  readonly kind: "fork";
  readonly from: string;
  readonly values: readonly string[];
  readonly joined?: string;
}

/** The replicas of each partition, in preference order. */
export type ReplicaTable = readonly (readonly string[])[];

/** The ring of one bucket. */
export interface RingPicture {
  readonly kind: "ring";
  readonly table: ReplicaTable;
  /** The table before a change of the layout, if the picture is about what has moved. */
  readonly before?: ReplicaTable | undefined;
  /** A key and its position. The token is a signed integer of 64 bits. */
  readonly key?: { readonly name: string; readonly token: string; readonly partition: number } | undefined;
}

export type Picture = TracePicture | FreshPicture | TailPicture | ForkPicture | RingPicture;

/** What a node has or says. `full`: it is there. `hollow`: it is not. `lit`: this node stands out. */
export interface Mark {
  readonly fill: "full" | "hollow" | "lit";
  readonly text: string;
}

/** One request of a step, and its response. */
export interface Exchange {
  /** A node for HTTP, or a person for calls of the client. */
  readonly at: string;
  readonly request: string;
  readonly answer: string;
  readonly isRefused: boolean;
}

/** What a step has shown. */
export interface Seen {
  /** Indexes of the step's options: what the learner has guessed, and what came true. */
  readonly guess: number | undefined;
  readonly answer: number;
  readonly words: string;
  readonly exchanges: readonly Exchange[];
  readonly picture: Picture | undefined;
  /** The nodes at the end of the step, and what they had or said. */
  readonly nodes: readonly NodeShown[];
  readonly marks: Readonly<Record<string, Mark>>;
}

export interface StepShown {
  readonly title: string;
  readonly text: string;
  readonly question: string;
  readonly options: readonly string[];
  /** The words on the button that runs the step. */
  readonly action: string;
  readonly seen: Seen | undefined;
}

export interface LessonNamed {
  readonly name: string;
  readonly title: string;
  /** The words under which the field knows its subject. */
  readonly about: string;
}

/** The end of a lesson: what it means for a program. */
export interface Moral {
  readonly text: string;
  readonly code: string;
}

export interface LessonShown extends LessonNamed {
  readonly lead: string;
  readonly steps: readonly StepShown[];
  readonly moral: Moral;
  /** What the nodes have before the first step. */
  readonly marks: Readonly<Record<string, Mark>>;
}
