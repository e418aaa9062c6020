/**
 * Agreement at one replica: the acceptor of Paxos (Lamport 1998), in the form of CASPaxos (Rystsov 2018), which agrees on
 * the state of one register and has no log. core/agreement/proposer.ts has the other side.
 *
 * Two records belong to a cell:
 *
 *   the row         only decided states. Merges, hints, read repair and syncs move them, as in any bucket
 *   the agreement   the promised ballot, and the accepted state. Only `prepare` and `accept` change it, and it is never
 *                   sent to other replicas, apart from `agreement-records`
 *
 * An accepted state is current if a majority has accepted it, and no single replica knows that. So it must not get into
 * the row before it is decided: there a sync would spread it.
 *
 * Promises are not deleted one by one. The *floor* of the store rises with time, and ballots below it are never taken. So
 * everything below the floor is worthless, and a deleted record cannot be a forgotten promise. To refuse more is always
 * safe. For the same reason most promises of `prepare` need no record: see agreement-floor.ts.
 *
 * A store that may have forgotten a promise is not admitted: it takes no part until core/agreement/agreement-join.ts has
 * admitted it again.
 */

import { copyOf, MalformedBytes, Reader, Writer } from "../../util/bytes.js";
import { each } from "../../util/each.js";
import { type Agreed, agreed } from "../crdt/agreed.js";
import type { AnyLattice } from "../crdt/registry.js";
import { hasWaitingChange } from "../crdt/slot.js";
import { compareStamps, readStamp, type Stamp, writeStamp } from "../crdt/stamp.js";
import { type Row, type Storage, StorageDamage, type StorageError, type World, type Write } from "../ports.js";
import type {
  Accept,
  AgreementRecord,
  AgreementResponse,
  AgreementStatus,
  Prepare,
  PreparedRow,
  Proposal,
} from "../rpc/agreement-messages.js";
import { AgreementDirectory } from "./agreement-directory.js";
import { Floor } from "./agreement-floor.js";
import { isUnusable, unlessDamaged } from "./damage.js";
import type { EntryAges } from "./entry-age.js";
import type { HybridClock } from "./hybrid-clock.js";
import type { Replica } from "./replica.js";
import { bucketOfRow, encodeRecord, SPACE, stateOfRecord } from "./rows.js";

const RECORD_FORMAT = 1;
/**
 * The format of a record whose state is a copy. Its other bytes are as in `RECORD_FORMAT`. Only a change of the layout
 * makes these.
 */
const COPY_FORMAT = 2;
/** Where the accepted state begins in an agreement: behind the format and the promised ballot. */
export const ACCEPTED_OFFSET = 17;
/** The most bytes of states in a reply with several answers. */
const REPLY_BYTES_MAX = 256 * 1024;

/** The storage keys of all agreements; `to` is the first key behind them. */
export const ALL_AGREEMENTS = { from: Uint8Array.of(SPACE.agreements), to: Uint8Array.of(SPACE.agreements + 1) };

/** What a replica has promised and accepted for one cell. */
interface Agreement {
  readonly promised: Stamp;
  /** The bytes of `accepted`. */
  readonly state: Uint8Array | undefined;
  readonly accepted: Agreed | undefined;
  /** Another replica has accepted the state, and this one has only copied it. So it is no vote for that ballot. */
  readonly isCopy?: boolean | undefined;
}

const NO_STAMP: Stamp = { timeUs: 0, actor: 0n };
const NO_AGREEMENT: Agreement = { promised: NO_STAMP, state: undefined, accepted: undefined };

export interface AcceptorDeps {
  readonly world: Pick<World, "storage" | "meter">;
  readonly latticeOf: (bucket: string) => AnyLattice;
  readonly replica: Pick<
    Replica,
    "isOwnAndReady" | "countsForWrites" | "hasRoomFor" | "hasShapeOfBucket" | "onDamaged" | "isForgotten"
  >;
  readonly hybridClock: Pick<HybridClock, "observe" | "nowMs" | "latestSaneUs">;
  readonly entryAges: Pick<EntryAges, "isClockOff" | "passedMs">;
  /** Whether a peer has said since the start what it remembers of this store, so that it is no old copy. */
  readonly isConfirmed: () => boolean;
  /** Why a bucket cannot be used now: a running node takes it for another one; undefined when it can. */
  readonly bucketRefusal: (bucket: string) => string | undefined;
  readonly isOrphaned?: (bucket: string) => boolean;
  /** Whether this store remembers all that it has promised. */
  readonly isAdmitted: () => boolean;
}

/** What a replica must be for a row. A new replica accepts before it has copied, but promises only afterwards. */
type Role = "isOwnAndReady" | "countsForWrites";

type OnResponse = (response: AgreementResponse) => void;

export class Acceptor {
  readonly directory: AgreementDirectory = new AgreementDirectory();
  private readonly floor: Floor;
  /** The highest ballot or version that this process has taken, or has scanned in a record. */
  private promisedUs = 0;

  constructor(private readonly deps: AcceptorDeps) {
    this.floor = new Floor(deps.world.storage, deps.hybridClock);
  }

  /** Ballots up to this time are refused, in microseconds since 1970. */
  get floorUs(): number {
    return this.floor.timeUs;
  }

  /** The highest ballot or version that this store has taken, or its floor. It is true once `noteStoredPromises` has seen all records. */
  get highestUs(): number {
    return Math.max(this.floorUs, this.promisedUs);
  }

  /** Notes the promises that earlier processes have stored under these keys. */
  noteStoredPromises(keys: readonly Uint8Array[]): void {
    for (const key of keys) this.noteRecord(this.readOrNothing(rowOfAgreementKey(key)));
  }

  /** Answers for the first row, and for as many further ones as fit into the reply. For the others it promises nothing. */
  prepare({ rows }: Prepare, onDone: (responses: AgreementResponse[]) => void): void {
    let bytes = 0;
    const prepareOne = (asked: PreparedRow, onResponse: (response: AgreementResponse | undefined) => void) => {
      if (bytes > REPLY_BYTES_MAX) return onResponse(undefined);
      this.respond(asked.row, onResponse, () => {
        const present = this.present(asked.row, asked.ballot === undefined ? "durable" : "latest");
        bytes += present.state?.length ?? 0;
        if (bytes > REPLY_BYTES_MAX && asked !== rows[0]) onResponse(undefined);
        else this.prepareRow(asked, present, onResponse);
      });
    };
    each(rows, prepareOne, (responses) => onDone(responses.filter((response) => response !== undefined)));
  }

  accept({ proposals }: Accept, onDone: (responses: AgreementResponse[]) => void): void {
    each(
      proposals,
      (proposal, onResponse) =>
        this.respond(proposal.row, onResponse, () => this.acceptState(proposal, onResponse), "countsForWrites"),
      onDone,
    );
  }

  /** Raises the floor. `onDone` comes when that is durable, and with it all that was accepted before. */
  raiseFloor(timeUs: number, onDone: (error?: StorageError) => void): void {
    this.deps.world.storage.commit(this.floor.raise(timeUs), onDone);
  }

  /** The record of a row, for a replica that has lost its own; undefined if there is none. Throws StorageDamage. */
  recordOf(row: Uint8Array, view: "latest" | "durable" = "durable"): AgreementRecord | undefined {
    const { promised, state } = this.read(row, view);
    return promised === NO_STAMP ? undefined : { row, promised, accepted: state };
  }

  /** Takes over what another replica has promised and accepted. This is done only while this store is not admitted. */
  takeOver(records: readonly AgreementRecord[], onDone: (error?: StorageError) => void): void {
    const writes = records.map(({ row, promised, accepted: state }) => {
      const ours = this.readOrNothing(row);
      const theirs = { promised, state, accepted: state === undefined ? undefined : decoded(state) };
      const isLater = compareStamps(stampOf(theirs.accepted), stampOf(ours.accepted)) > 0;
      const { state: kept, accepted } = isLater ? theirs : ours;
      const isCopy = !isLater && ours.isCopy;
      return this.write(row, { promised: later(ours.promised, promised), state: kept, accepted, isCopy });
    });
    this.deps.world.storage.commit(writes, onDone);
  }

  /** Copies what an old replica has accepted, so that the new replicas find every state that may be decided. */
  copy(records: readonly AgreementRecord[], onDone: (error?: StorageError) => void): void {
    const writes = records.flatMap(({ row, accepted: state }) => {
      try {
        const ours = this.read(row, "latest");
        const accepted = state === undefined ? undefined : decoded(state);
        if (compareStamps(stampOf(accepted), stampOf(ours.accepted)) <= 0) return [];
        return this.write(row, { promised: later(ours.promised, stampOf(accepted)), state, accepted, isCopy: true });
      } catch (error) {
        // A damaged record stays, and keeps this replica silent about the cell.
        if (isUnusable(error)) return [];
        throw error;
      }
    });
    this.deps.world.storage.commit(writes, onDone);
  }

  /**
   * Deletes the records below the floor whose state is in the row. Returns the rows with an accepted state that is old and
   * not known to be decided, or with an old slot: somebody has to settle them.
   */
  prune(keys: readonly Uint8Array[]): Uint8Array[] {
    const undecided: Uint8Array[] = [];
    const deleted: Write[] = [];
    for (const key of keys) {
      const row = rowOfAgreementKey(key);
      const fate = this.fateOf(row);
      if (fate === "delete") {
        deleted.push({ key, value: undefined });
        this.directory.delete(row);
      } else this.directory.add(row);
      if (fate === "settle") undecided.push(row);
    }
    // The floor is written first: without it, these would be forgotten promises.
    if (deleted.length > 0) this.deps.world.storage.commit([...this.floor.record(), ...deleted], () => {});
    return undecided;
  }

  private fateOf(row: Uint8Array): "keep" | "delete" | "settle" {
    // The purge moves the accepted states of an orphaned generation to the shelf.
    if (this.deps.replica.isForgotten(row)) return this.deps.isOrphaned?.(bucketOfRow(row)) ? "keep" : "delete";
    try {
      const { promised, accepted } = this.read(row, "latest");
      if (promised.timeUs > this.floorUs) return "keep";
      const inRow = this.rowState(row, "latest").accepted;
      // Only this record leads upkeep to a transaction that nobody meets.
      if (inRow?.slot !== undefined) return "settle";
      const decided = stampOf(inRow);
      return compareStamps(stampOf(accepted), decided) <= 0 ? "delete" : "settle";
    } catch (error) {
      if (isUnusable(error)) return "keep";
      throw error;
    }
  }

  /** Whether this replica may delete a decided tombstone: nothing older can be accepted here any more. */
  mayForget(row: Uint8Array, stamp: Stamp): boolean {
    if (this.floor.promiseFor(row) !== undefined) return false;
    return stamp.timeUs <= this.floorUs && this.recordOf(row, "latest") === undefined;
  }

  private prepareRow({ row, ballot }: PreparedRow, present: AgreementResponse, onResponse: OnResponse): void {
    if (ballot === undefined) return onResponse(present);
    const before = this.read(row, "latest");
    const limit = later(later(this.promisedFor(row, before), stampIn(present)), this.floor.stamp);
    if (compareStamps(ballot, limit) <= 0) return onResponse(behind(limit));
    if (this.isTooFarAhead(ballot, limit)) return onResponse(failed("clock-skew"));
    if (!this.floor.keepsPromise(row, ballot))
      return this.commit([this.write(row, { ...before, promised: ballot })], () => present, onResponse);
    this.notePromise(ballot);
    // A state that is only accepted counts as this replica's vote, so it must be durable.
    if (present.isDecided) onResponse(present);
    else this.commit([], () => present, onResponse);
  }

  private promisedFor(row: Uint8Array, { promised }: Agreement): Stamp {
    return later(promised, this.floor.promiseFor(row) ?? NO_STAMP);
  }

  private acceptState({ row, state, next }: Proposal, onResponse: OnResponse): void {
    const accepted = decoded(state);
    const ballot = accepted.stamp;
    const before = this.read(row, "latest");
    const inRow = this.rowState(row, "latest");
    const decided = stampOf(inRow.accepted);
    const voted = before.isCopy ? NO_STAMP : stampOf(before.accepted);
    const isRepeated = compareStamps(voted, ballot) === 0 || compareStamps(decided, ballot) === 0;
    // Nothing is new, but the first copy may not be durable yet.
    if (isRepeated) return this.commit([], () => OK, onResponse);
    const limit = later(later(this.promisedFor(row, before), stampOf(before.accepted)), decided);
    if (compareStamps(ballot, limit) < 0) return onResponse(behind(limit));
    if (ballot.timeUs <= this.floorUs) return onResponse(behind(this.floor.stamp));
    if (this.isTooFarAhead(next ?? ballot, later(limit, this.floor.stamp))) return onResponse(failed("clock-skew"));
    const { world, replica } = this.deps;
    if (!replica.hasRoomFor(state.length)) return onResponse(failed("overloaded"));
    const needsRoom =
      !accepted.tombstone && !finishesAttempt(accepted, before.accepted) && !finishesAttempt(accepted, inRow.accepted);
    if (needsRoom && !world.storage.claimRoom(state.length)) return onResponse(failed("disk-full"));
    const promised = later(later(before.promised, ballot), next ?? NO_STAMP);
    this.deps.hybridClock.observe(ballot);
    const inMemory = this.floor.promiseFor(row);
    const onDurable = () => {
      if (inMemory !== undefined) this.floor.onReplaced(row, inMemory);
      return OK;
    };
    this.commit([this.write(row, { promised, state, accepted })], onDurable, onResponse);
  }

  /**
   * Ballots are never far ahead of the clocks. So a store that has lost its records knows up to which time it may have
   * promised something.
   *
   * The exception: all clocks were ahead, and have been set back. Then only a ballot from the future is above `limit`, and
   * without one the cell could not be changed until that time.
   */
  private isTooFarAhead(ballot: Stamp, limit: Stamp): boolean {
    const latestUs = this.deps.hybridClock.latestSaneUs();
    return ballot.timeUs > latestUs && limit.timeUs <= latestUs;
  }

  /** Checks whether this store may take part, and turns damage into a response. */
  private respond(row: Uint8Array, onResponse: OnResponse, take: () => void, role: Role = "isOwnAndReady"): void {
    const refusal = this.refusalFor(row, role);
    if (refusal !== undefined) return onResponse(failed(refusal));
    this.floor.recover();
    try {
      take();
    } catch (error) {
      if (error instanceof MalformedBytes) return onResponse(failed("malformed"));
      if (!(error instanceof StorageDamage)) throw error;
      // This replica stays silent about the cell: it may have promised something. The others go on without it.
      this.deps.world.meter.count("murmur_damaged_rows_total");
      onResponse(failed("damaged"));
    }
  }

  private refusalFor(row: Uint8Array, role: Role): AgreementStatus | undefined {
    const { replica, isAdmitted, isConfirmed, entryAges, latticeOf, bucketRefusal } = this.deps;
    if (!replica[role](row) || !isAdmitted()) return "not-member";
    if (!isConfirmed()) return "unconfirmed";
    if (entryAges.isClockOff) return "clock-skew";
    const bucket = bucketOfRow(row);
    const isAgreed = latticeOf(bucket).tag === agreed.tag && replica.hasShapeOfBucket(row);
    return isAgreed && bucketRefusal(bucket) === undefined ? undefined : "other-writes";
  }

  /** The state with the highest ballot, in the row or only accepted. */
  private present(row: Uint8Array, view: "latest" | "durable"): AgreementResponse {
    const agreement = this.read(row, view);
    const decided = this.rowState(row, view);
    const isDecided = compareStamps(stampOf(decided.accepted), stampOf(agreement.accepted)) >= 0;
    const { state } = isDecided ? decided : agreement;
    return { status: "ok", above: undefined, state, isDecided };
  }

  /** Throws StorageDamage. */
  private read(row: Uint8Array, view: "latest" | "durable"): Agreement {
    const key = agreementKeyOf(row);
    const record = this.deps.world.storage[view](key);
    return record === undefined ? NO_AGREEMENT : agreementIn(stateOfRecord(key, record));
  }

  /**
   * Reads a record, and takes a damaged one for absent. That is safe for a store that is not admitted, which has
   * forgotten more than that record.
   */
  private readOrNothing(row: Uint8Array): Agreement {
    return unlessDamaged(() => this.read(row, "latest"), NO_AGREEMENT);
  }

  /** The decided state, as if it were accepted. Throws StorageDamage. */
  private rowState(row: Uint8Array, view: "latest" | "durable"): Pick<Agreement, "state" | "accepted"> {
    const { world, replica } = this.deps;
    try {
      const record = world.storage[view](row);
      if (record === undefined) return NO_AGREEMENT;
      const state = stateOfRecord(row, record);
      return { state, accepted: decoded(state) };
    } catch (error) {
      // It is fetched from the other replicas.
      if (error instanceof StorageDamage) replica.onDamaged(row);
      throw error;
    }
  }

  private write(row: Uint8Array, agreement: Agreement): Write {
    this.noteRecord(agreement);
    this.directory.add(row);
    // Another replica may hand over a record that it has not purged yet.
    return this.deps.replica.isForgotten(row)
      ? { key: agreementKeyOf(row), value: undefined }
      : writeOf(row, agreement);
  }

  /** Under a ballot that was promised in advance, a version may be above all ballots. */
  private noteRecord({ promised, accepted }: Agreement): void {
    this.notePromise(promised);
    if (accepted !== undefined) this.notePromise(later(accepted.version, accepted.slot?.attempt ?? NO_STAMP));
  }

  private notePromise({ timeUs }: Stamp): void {
    this.promisedUs = Math.max(this.promisedUs, timeUs);
  }

  private commit(writes: readonly Write[], answer: () => AgreementResponse, onResponse: OnResponse): void {
    this.deps.world.storage.commit(writes, (error) => {
      if (error !== undefined) return onResponse(failed(error.kind === "full" ? "disk-full" : "damaged"));
      // This incarnation may have ended meanwhile, because the store may have lost something.
      onResponse(this.deps.isAdmitted() ? answer() : failed("not-member"));
    });
  }
}

/**
 * Whether a state only bars an attempt, or frees a slot. A full disk must take it, or the keys of an unfinished
 * transaction could be neither read nor deleted.
 */
function finishesAttempt(next: Agreed, before: Agreed | undefined): boolean {
  if (before === undefined || (before.slot === undefined && next.barredUs === undefined)) return false;
  const isNewValue =
    compareStamps(next.version, before.version) !== 0 &&
    compareStamps(next.version, before.slot?.attempt ?? NO_STAMP) !== 0;
  return !isNewValue && (next.slot === undefined || next.slot.kind === before.slot?.kind);
}

const OK: AgreementResponse = { status: "ok", above: undefined, state: undefined, isDecided: false };

function failed(status: AgreementStatus): AgreementResponse {
  return { ...OK, status };
}

function behind(above: Stamp): AgreementResponse {
  return { ...OK, status: "behind", above };
}

export function agreementKeyOf(row: Uint8Array): Uint8Array {
  const key = copyOf(row);
  key[0] = SPACE.agreements;
  return key;
}

export function rowOfAgreementKey(key: Uint8Array): Uint8Array {
  const row = copyOf(key);
  row[0] = SPACE.rows;
  return row;
}

function writeOf(row: Uint8Array, { promised, state, isCopy }: Agreement): Write {
  const key = agreementKeyOf(row);
  const writer = new Writer(32 + (state?.length ?? 0)).u8(isCopy ? COPY_FORMAT : RECORD_FORMAT);
  writeStamp(writer, promised);
  if (state !== undefined) writer.raw(state);
  return { key, value: encodeRecord(key, writer.finish()) };
}

/**
 * Whether a row may lack an acknowledged write: the record of its agreement has a later state, or the change of a
 * transaction waits in it. Throws if either is damaged.
 */
export function isAheadOfRow(storage: Pick<Storage, "durable">, { key, value }: Row): boolean {
  const { accepted } = agreementIn(stateOfRecord(key, value));
  const row = rowOfAgreementKey(key);
  const record = storage.durable(row);
  const decided = record === undefined ? undefined : decoded(stateOfRecord(row, record));
  return compareStamps(stampOf(accepted), stampOf(decided)) > 0 || hasWaitingChange(decided?.slot);
}

function agreementIn(bytes: Uint8Array): Agreement {
  const reader = new Reader(bytes);
  const format = reader.u8();
  if (format !== RECORD_FORMAT && format !== COPY_FORMAT)
    throw new StorageDamage("an agreement is stored in an unknown format");
  const promised = readStamp(reader);
  if (reader.remaining === 0) return { ...NO_AGREEMENT, promised };
  const state = reader.rest();
  return { promised, state, accepted: decoded(state), isCopy: format === COPY_FORMAT };
}

/** The accepted state in the bytes of an agreement, not decoded; undefined if it has only a promise. */
export function acceptedStateIn(bytes: Uint8Array): Uint8Array | undefined {
  const reader = new Reader(bytes);
  reader.u8();
  readStamp(reader);
  return reader.remaining === 0 ? undefined : reader.rest();
}

function decoded(state: Uint8Array): Agreed {
  return agreed.decode(state) as Agreed;
}

function stampIn({ state }: AgreementResponse): Stamp {
  return state === undefined ? NO_STAMP : decoded(state).stamp;
}

function stampOf(state: Agreed | undefined): Stamp {
  return state?.stamp ?? NO_STAMP;
}

function later(a: Stamp, b: Stamp): Stamp {
  return compareStamps(a, b) >= 0 ? a : b;
}

/** The storage keys of the acceptor's records from a position on, or none if the disk cannot read them. */
export function agreementKeysFrom(
  storage: Pick<Storage, "scan">,
  from: Uint8Array,
  rowsMax: number,
  bytesMax: number,
  to: Uint8Array = ALL_AGREEMENTS.to,
): Uint8Array[] {
  // The scrub finds damage, and reports it.
  return unlessDamaged(() => storage.scan(from, to, rowsMax, bytesMax).map(({ key }) => key), []);
}
