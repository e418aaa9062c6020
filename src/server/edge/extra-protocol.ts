/**
 * What a protocol that is not HTTP, such as Redis', offers to the port that it shares with HTTP.
 */

import type { Socket } from "node:net";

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
