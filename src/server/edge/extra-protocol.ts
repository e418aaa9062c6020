/**
 * What a protocol that is not HTTP, such as Redis', offers to the port that it shares with HTTP.
 */

import type { Socket } from "node:net";
import type { Admission } from "./admission.js";
import type { Edge } from "./edge.js";

/** What the HTTP server shares with the extra protocol. */
export interface SharedServices {
  readonly edge: Edge;
  readonly admission: Pick<Admission, "enter" | "leave">;
}

export interface ExtraConnection {
  onData(chunk: Buffer): void;
  /** Finishes the requests under way, takes no more, and ends. */
  leave(): void;
}

export interface ExtraProtocol {
  recognizes(first: Buffer): boolean;
  /** Encodes an error in this protocol, for a connection that is not served. */
  refusal(sentence: string): string;
  serve(socket: Socket): ExtraConnection;
  /** Frees what the protocol holds, once its last connection has ended. */
  close(): void;
}
