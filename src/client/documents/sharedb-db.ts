/**
 * The database adapter of ShareDB, on two buckets.
 *
 * A document's *head* is one agreed value with its snapshot and its last operation, so a commit is one compare-and-set. Before
 * that, the operation that leaves the head is copied into `ops`. It is decided already, so anybody may copy it, any number of
 * times, and nothing is ever cleaned up.
 *
 * So the writers of a document commit one after the other, and each commit makes the others read and transform again.
 */
import { randomUUID } from "node:crypto";
import { callbackify } from "node:util";
import ShareDB from "sharedb";
import { ClientBucket } from "../buckets/bucket.js";
import type { Bucket, MurmurClient, RangeOptions } from "../client.js";
import { MurmurError } from "../errors.js";
import { bucketCheck, checkClient } from "./buckets.js";
import { warnIfUntested } from "./peers.js";
import { CALL, retryInOutage, warner } from "./retry.js";

export interface MurmurShareDBOptions {
  readonly client: MurmurClient;
  /** The names of an agreed bucket of registers, and of a bucket of rows. Default: `heads` and `ops`. */
  readonly buckets?: { readonly heads?: string | undefined; readonly ops?: string | undefined } | undefined;
  /** A text that begins all keys and channels, so that several applications can share the buckets. */
  readonly prefix?: string | undefined;
  /** Called with errors that no caller gets, such as those of an outage. Default: a warning of the process. */
  readonly onError?: ((error: Error, key: string) => void) | undefined;
}

export interface Snapshot {
  id: string;
  v: number;
  type: string | null;
  data?: unknown;
  m: unknown;
}

export interface Op {
  v: number;
  m?: unknown;
}

type Callback<Result> = (error: Error | null, result?: Result) => void;
type ReadOptions = { readonly metadata?: boolean } | null | undefined;

interface Entry {
  /** A random id of the commit. By it a server finds out whether its own commit has won. */
  readonly commit: string;
  readonly op: Op;
}

interface Head {
  readonly snapshot: Snapshot;
  readonly last: Entry;
}

/** What a commit needs of the head that it replaces. */
interface Base {
  readonly v: number;
  readonly last: Entry | undefined;
  readonly version: string | undefined;
}

/** The first operations have the key of the head. So the same nodes own both, and their backups fit together. */
const OPS_PER_KEY = 100_000;
const PAGE_CELLS = 1000;
const VERSION_DIGITS = 12;

export class MurmurShareDB extends ShareDB.DB {
  readonly client: MurmurClient;
  readonly heads: Bucket;
  readonly prefix: string;
  /** Called with the version of each document that is read. It is for MurmurPubSub. */
  onRead: (collection: string, id: string, v: number) => void = () => {};
  /** Gets the errors that no caller gets, also those of MurmurPubSub. */
  readonly onError: (error: Error, key: string) => void;
  private readonly ops: Bucket;
  private readonly checkBuckets: () => Promise<void>;
  /** ShareDB commits the same object that it has read, so a commit need not read again. */
  private readonly bases = new WeakMap<Snapshot, Base>();
  /** The commit of this server that is under way for each document, with the version that it makes. */
  private readonly committing = new Map<string, { readonly v: number; readonly hasWon: Promise<boolean> }>();
  private isClosed = false;

  constructor(options: MurmurShareDBOptions) {
    super();
    checkClient("MurmurShareDB", options);
    warnIfUntested("sharedb");
    const { client, prefix = "", buckets: { heads = "heads", ops = "ops" } = {} } = options;
    this.client = client;
    this.prefix = prefix;
    this.heads = withoutBigInts(client.bucket(heads));
    this.ops = withoutBigInts(client.bucket(ops));
    this.onError = options.onError ?? warner();
    this.checkBuckets = bucketCheck(client, [
      { name: heads, type: "register", isAgreed: true },
      { name: ops, type: "row", isAgreed: false },
    ]);
  }

  getSnapshot(
    collection: string,
    id: string,
    fields: { readonly $submit?: boolean } | null | undefined,
    options: ReadOptions,
    callback: Callback<Snapshot>,
  ): void {
    const read = async () => {
      const { head, base } = await this.readHead(collection, id);
      const { type = null, data, m = null } = head?.snapshot ?? {};
      const snapshot = { id, v: base.v, type, data, m: fields?.$submit || options?.metadata ? m : null };
      this.bases.set(snapshot, base);
      return snapshot;
    };
    passToCallback(read(), callback);
  }

  getOps(
    collection: string,
    id: string,
    from: number | null,
    to: number | null | undefined,
    options: ReadOptions,
    callback: Callback<Op[]>,
  ): void {
    const opOf = ({ op: { m, ...op } }: Entry) => (options?.metadata ? { ...op, m } : op);
    passToCallback(
      this.entries(collection, id, from ?? 0, to ?? Number.POSITIVE_INFINITY).then((all) => all.map(opOf)),
      callback,
    );
  }

  commit(
    collection: string,
    id: string,
    op: Op,
    snapshot: Snapshot,
    _options: unknown,
    callback: Callback<boolean>,
  ): void {
    passToCallback(this.commitInOrder(collection, id, op, snapshot), callback);
  }

  query(
    ...words: [collection: string, query: unknown, fields: unknown, options: unknown, callback: Callback<never>]
  ): void {
    const message = "murmurdb/sharedb does not support queries: fetch or subscribe to documents by their ids";
    passToCallback(
      Promise.reject(Object.assign(new Error(message), { code: "ERR_DATABASE_METHOD_NOT_IMPLEMENTED" })),
      words[4],
    );
  }

  /** Calls that wait for an outage to end give up. The client stays open. */
  close(callback?: (error: null) => void): void {
    this.isClosed = true;
    callback?.(null);
  }

  /** The last operation of a document, with one attempt. It is for MurmurPubSub. */
  async lastOp(collection: string, id: string): Promise<Op | undefined> {
    return (await this.heads.get<Head>(this.keyOf(collection, id), CALL)).value?.last.op;
  }

  /** Commits of one server do not race at the store: one that has lost to another of them is told so without a request. */
  private async commitInOrder(collection: string, id: string, op: Op, snapshot: Snapshot): Promise<boolean> {
    const key = this.keyOf(collection, id);
    for (let other = this.committing.get(key); other !== undefined; other = this.committing.get(key)) {
      // Whether the other has won or lost, its version exists afterwards. Only its failure leaves that open.
      const isDecided = await other.hasWon.then(
        () => true,
        () => false,
      );
      if (isDecided && other.v === snapshot.v) return false;
    }
    const hasWon = this.replaceHead(collection, id, op, snapshot).finally(() => this.committing.delete(key));
    this.committing.set(key, { v: snapshot.v, hasWon });
    return hasWon;
  }

  private async replaceHead(collection: string, id: string, op: Op, snapshot: Snapshot): Promise<boolean> {
    const { v, last, version } = this.bases.get(snapshot) ?? (await this.readHead(collection, id)).base;
    if (snapshot.v !== v + 1) return false;
    const key = this.keyOf(collection, id);
    const commit = randomUUID();
    // A copy, as JSON has it: the caller may change its objects meanwhile.
    const next: Head = JSON.parse(JSON.stringify({ snapshot, last: { commit, op: { ...op, v } } }));
    if (last !== undefined) {
      await this.retryInOutage(key, () =>
        this.ops.put(this.keyOf(collection, id, v - 1), last, { ...CALL, sort: sortOf(v - 1) }),
      );
    }
    let attempts = 0;
    const { ok } = await this.retryInOutage(key, () => {
      attempts++;
      return this.heads.compareAndSet(key, next, { ...CALL, version });
    });
    if (ok || attempts === 1) return ok;
    // An earlier attempt may have won. With an error the writer would undo a stored edit, and with `false` nobody is told of it.
    const [winner] = await this.entries(collection, id, v, v + 1);
    return winner?.commit === commit;
  }

  private async readHead(collection: string, id: string): Promise<{ head: Head | undefined; base: Base }> {
    const key = this.keyOf(collection, id);
    const { value: head, version } = await this.retryInOutage(key, async () => {
      await this.checkBuckets();
      return this.heads.get<Head>(key, CALL);
    });
    const v = head?.snapshot.v ?? 0;
    this.onRead(collection, id, v);
    return { head, base: { v, last: head?.last, version } };
  }

  /** Only the head says which operations exist. After a restore `ops` may have later ones, until they are replaced. */
  private async entries(collection: string, id: string, from: number, to: number): Promise<Entry[]> {
    const { v, last } = (await this.readHead(collection, id)).base;
    const first = Math.max(0, from);
    const end = Math.min(to, v);
    const copiedEnd = Math.min(end, v - 1);
    const entries: Entry[] = [];
    for (let at = first; at < copiedEnd; at = first + entries.length) {
      const key = this.keyOf(collection, id, at);
      for (let next: string | undefined = sortOf(at); next !== undefined;) {
        const range: RangeOptions = { ...CALL, from: next, to: sortOf(copiedEnd), limit: PAGE_CELLS };
        const page = await this.retryInOutage(key, () => this.ops.range<Entry>(key, range));
        for (const { sort, value } of page.cells)
          if (sort === sortOf(first + entries.length)) entries.push(value as Entry);
        next = page.next;
      }
      if (first + entries.length === at) throw this.incomplete(collection, id, at, v);
    }
    if (last !== undefined && first < v && end === v) entries.push(last);
    return entries;
  }

  private incomplete(collection: string, id: string, missing: number, v: number): MurmurError {
    const detail =
      `${this.keyOf(collection, id)} has the version ${v}, but the bucket ${this.ops.name} lacks its operation ${missing}, ` +
      "as after a restore of backups that do not fit together. Its snapshot is whole: clients with an earlier version must fetch it anew";
    const error = new MurmurError({ code: "incomplete-document", detail });
    this.onError(error, this.keyOf(collection, id));
    return error;
  }

  /** Sits out outages: at an error ShareDB's client would undo what its user has typed. */
  private retryInOutage<Result>(key: string, call: () => Promise<Result>): Promise<Result> {
    return retryInOutage(call, (error) => {
      this.onError(error, key);
      return !this.isClosed;
    });
  }

  /** The key of the head, or of the operation `v`. */
  private keyOf(collection: string, id: string, v = 0): string {
    const index = Math.floor(v / OPS_PER_KEY);
    return this.prefix + JSON.stringify(index === 0 ? [collection, id] : [collection, id, index]);
  }
}

/** ShareDB's documents pass through `JSON.stringify`, so their large numbers stay numbers, whatever the client has as `useBigInt`. */
function withoutBigInts(bucket: Bucket): Bucket {
  if (!(bucket instanceof ClientBucket) || !bucket.shared.useBigInt) return bucket;
  return new ClientBucket({ ...bucket.shared, useBigInt: false }, bucket.name, 0) as Bucket;
}

function sortOf(v: number): string {
  return String(v).padStart(VERSION_DIGITS, "0");
}

/** Calls back outside of the promise, so that an error of the callback is not taken for a rejection. */
export function passToCallback<Result>(promise: Promise<Result>, callback: Callback<Result>): void {
  callbackify(() => promise)(callback);
}
