/**
 * What the adapters use of ShareDB, which has no types of its own.
 */
declare module "sharedb" {
  import { EventEmitter } from "node:events";

  namespace ShareDB {
    class DB {}

    class PubSub extends EventEmitter {
      close(callback?: (error: null) => void): void;
      /** Hands a message to the subscribers in this process. */
      protected _emit(channel: string, data: unknown): void;
    }
  }

  export = ShareDB;
}
