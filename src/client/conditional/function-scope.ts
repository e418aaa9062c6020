/**
 * Tells the calls that the function of `transaction` or `update` makes from those of concurrent callers.
 *
 * Such a function runs again when what it has read was changed. If it has made that change itself, it would repeat it
 * with every run. And a request that it has not awaited may belong to a helper that has done only half of its writes.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import type { Address } from "../types/address.js";

/** Whether a write changes this key or cell. */
export type Covers = (address: Address) => boolean;

/** Two clients may speak to two clusters, so each looks only at its own writes. All parts of a client share this object. */
interface Client {
  readonly knownNodes: object;
}

const current = new AsyncLocalStorage<FunctionScope>();

/** One run of a function, until its writes are made or refused. */
export class FunctionScope {
  /** The requests of the function that are under way. */
  readonly requests = new Set<Promise<unknown>>();
  private readonly writesUnderWay = new Set<Covers>();
  private reads: Address[] = [];
  private written: Address | undefined;
  private outer = FunctionScope.around();
  private isOpen = true;

  constructor(
    private readonly client: Client,
    private onWritten?: (covers: Covers) => void,
  ) {}

  /** The open scopes in which the caller runs, the innermost first. */
  static around(): readonly FunctionScope[] {
    const scope = current.getStore();
    return scope === undefined ? NO_SCOPES : [scope, ...scope.outer].filter((each) => each.isOpen);
  }

  /** Tells the scopes of the caller that a request is under way. The caller has to handle its rejection. */
  static noteRequest<Result>(request: Promise<Result>): Promise<Result> {
    for (const { requests } of FunctionScope.around()) {
      const forget = () => requests.delete(request);
      requests.add(request);
      request.then(forget, forget);
    }
    return request;
  }

  /**
   * Tells the scopes of the caller of a write, and returns its outcome. `coversOf` says what the write has changed by its
   * result, or without one, what it may change.
   */
  static noteWrite<Result>(
    { knownNodes }: Client,
    write: Promise<Result>,
    coversOf: (result?: Result) => Covers,
  ): Promise<Result> {
    let noted = write;
    for (const scope of FunctionScope.around()) {
      if (scope.client.knownNodes === knownNodes) noted = scope.follow(noted, coversOf);
    }
    return noted;
  }

  run<Result>(work: () => Result): Result {
    return current.run(this, work);
  }

  /** The function begins to read a key. A write that has ended before does not spoil that read. */
  noteRead(address: Address): void {
    this.reads.push(address);
  }

  /** A key that the function has read, and has or may have written afterwards. */
  get spoiled(): Address | undefined {
    return this.written ?? this.reads.find((read) => [...this.writesUnderWay].some((covers) => covers(read)));
  }

  close(): void {
    this.isOpen = false;
    // A socket or timer that was made during the run holds on to this scope, but must not keep the run's data alive.
    this.reads = [];
    this.onWritten = undefined;
    this.outer = this.outer.filter((each) => each.isOpen);
  }

  private async follow<Result>(write: Promise<Result>, coversOf: (result?: Result) => Covers): Promise<Result> {
    const mayCover = coversOf();
    this.writesUnderWay.add(mayCover);
    try {
      const result = await write;
      this.noteWritten(coversOf(result));
      return result;
    } catch (error) {
      // The reason of a signal has no such field, and an aborted write may have been applied.
      if ((error as { mayHaveApplied?: boolean } | undefined)?.mayHaveApplied !== false) this.noteWritten(mayCover);
      throw error;
    } finally {
      this.writesUnderWay.delete(mayCover);
    }
  }

  private noteWritten(covers: Covers): void {
    this.written ??= this.reads.find(covers);
    this.onWritten?.(covers);
  }
}

const NO_SCOPES: readonly FunctionScope[] = [];

export function coveringKeys(written: readonly Address[]): Covers {
  return ({ bucket, key, sort }) =>
    written.some((each) => each.key === key && each.bucket === bucket && each.sort === sort);
}
