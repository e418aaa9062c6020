/**
 * Sends the large state of an update to other datacenters as a patch (util/byte-patch.ts).
 *
 * An increment changes a few dozen bytes of a counter that may have thousands of idempotency keys. The replica rebuilds
 * the very bytes of the state, checks their digest, and merges them as ever (patch-expansion.ts). So this changes only
 * what the link carries.
 *
 * A patch needs a base that both have. The replica's record is one only while no other datacenter writes the key. So the
 * replica is also asked to keep some states in memory, one at a time, and the last that it has confirmed is the base. In
 * a burst that one soon lacks many changes, so the state that is still on its way takes its place. A replica that lacks
 * the base merges nothing, and is sent the write again with the next base, and in the end whole.
 *
 * The read before an update names the confirmed base too, because the replicas of a busy key always differ a little.
 */

import { bytesToMapKey, lastingCopy } from "../../../util/bytes.js";
import { timeLeftMs } from "../../../util/request-time.js";
import { TransientMap } from "../../../util/transient-map.js";
import type { NodeId } from "../../ports.js";
import { recordDigest } from "../../replica/storage-keys.js";
import type { Entry, MessageOf, OnReply, Request } from "../../rpc/messages.js";
import type { CancelRequest, RpcCall } from "../../rpc/rpc.js";
import type { CoordinatorDeps } from "../deps.js";
import { nameOf, type PatchBase, PatchBases, rebuilt, shortPatchOf } from "./patch-bases.js";

/** The entry of an update for a replica in another datacenter. `before` is never sent. */
export interface PatchableEntry extends Entry {
  /** The state that the update has changed. It is empty if that is not known. */
  readonly before?: Uint8Array;
}

type PatchesDeps = Pick<CoordinatorDeps, "clock" | "clusterVersion" | "roundTripMsTo" | "largeBytesMin">;

interface ConfirmedBase extends PatchBase {
  readonly confirmedMs: number;
}

/** An older base may be forgotten, or lack many changes of others. The replica's record is then tried first. */
const FRESH_MS = 2000;
/** The round trips of patches that miss their bases may take this share of a write's time. */
const MISSES_SHARE_MAX = 0.5;
const NO_CANCEL = () => {};

/** The forms of one entry. Replicas that get the same form get the same object, which lets them share a relay. */
class EntryForms {
  readonly base: PatchBase;
  readonly recordBase: PatchBase | undefined;
  private readonly forms = new Map<string, Entry | undefined>();

  constructor(private readonly entry: PatchableEntry) {
    const { storageKey, state, before } = entry;
    const baseOf = (bytes: Uint8Array) => ({ state: bytes, digest: lastingCopy(recordDigest(storageKey, bytes)) });
    this.base = baseOf(lastingCopy(state));
    this.recordBase = before === undefined || before.length === 0 ? undefined : baseOf(before);
  }

  whole(isKept: true | undefined): Entry {
    return this.forms.getOrInsertComputed(`${isKept}`, () => this.formWith(this.entry.state, isKept)) as Entry;
  }

  /** Returns undefined if the patch would save too little. */
  patchedOn(base: PatchBase, isKept: true | undefined): Entry | undefined {
    return this.forms.getOrInsertComputed(`${isKept} ${bytesToMapKey(base.digest)}`, () => {
      const patch = shortPatchOf(base, this.entry.state);
      return patch && this.formWith(patch, isKept, { base: base.digest, result: this.base.digest });
    });
  }

  private formWith(state: Uint8Array, isKept: true | undefined, patch?: Entry["patch"]): Entry {
    const { storageKey, createdAtUs, seen, asksForMore } = this.entry;
    return { storageKey, state, createdAtUs, seen, asksForMore, patch, isKept };
  }
}

/** How one entry goes to one replica. */
interface Sending {
  /** The forms in the order in which they are tried. The last one is whole. */
  readonly forms: readonly Entry[];
  /** The base that the replica is asked to keep. */
  readonly offered?: PatchBase | undefined;
}

/** Its `call` takes the place of that in the dependencies. */
export class Patches {
  private readonly confirmed = new PatchBases<ConfirmedBase>(1);
  /** The base that is not confirmed yet, for each record and replica that has one. */
  private readonly offered = new TransientMap<string, PatchBase>();
  private readonly formsByEntry = new WeakMap<Entry, EntryForms>();

  constructor(private readonly deps: PatchesDeps) {}

  around(call: RpcCall): RpcCall {
    return (to, request, timeoutMs, onReply) => {
      const asked: Request = request;
      if (asked.kind === "conditional-read" && asked.readsDisk)
        return this.read(call, to, asked, timeoutMs, onReply as OnReply<"conditional-read">);
      const isPatchable = asked.kind === "merge" && asked.entries.some(hasBefore);
      if (!isPatchable || !this.deps.clusterVersion.has(13)) return call(to, request, timeoutMs, onReply);
      const sendings = asked.entries.map((entry) => this.sendingOf(to, entry, timeoutMs));
      this.send(call, to, sendings, timeoutMs, onReply as OnReply<"merge">);
      // A write is never cancelled.
      return NO_CANCEL;
    };
  }

  private read(
    call: RpcCall,
    to: NodeId,
    question: MessageOf<"conditional-read">,
    timeoutMs: number,
    done: OnReply<"conditional-read">,
  ): CancelRequest {
    const [record, ...others] = question.records;
    const [base] = record === undefined || others.length > 0 ? [] : this.confirmed.of(to, record.storageKey);
    if (record === undefined || base === undefined) return call(to, question, timeoutMs, done);
    return call(to, { ...question, base: base.digest }, timeoutMs, (reply) => {
      if (reply?.kind !== "conditional-read-reply" || reply.patched === undefined) return done(reply);
      const { state: patch, isReady = false } = reply.responses[0] ?? {};
      const state = patch && rebuilt(record.storageKey, base.state, patch, reply.patched);
      done({ kind: reply.kind, responses: [{ status: state === undefined ? "damaged" : "found", isReady, state }] });
    });
  }

  private sendingOf(to: NodeId, entry: PatchableEntry, timeoutMs: number): Sending {
    if (!hasBefore(entry)) return { forms: [entry] };
    const forms = this.formsByEntry.getOrInsertComputed(entry, () => new EntryForms(entry));
    const name = nameOf(to, entry.storageKey);
    const onItsWay = this.offered.get(name);
    const isKept = onItsWay === undefined ? true : undefined;
    if (isKept) this.offered.set(name, forms.base);

    const bases = this.basesFor(forms, this.confirmed.of(to, entry.storageKey)[0], onItsWay);
    const patches = bases.flatMap((base) => (base && forms.patchedOn(base, isKept)) ?? []);
    const missesMax = Math.floor((MISSES_SHARE_MAX * timeoutMs) / this.deps.roundTripMsTo(to));
    return { forms: [...patches.slice(0, missesMax), forms.whole(isKept)], offered: isKept && forms.base };
  }

  /** The bases in the order in which they are tried. Only the confirmed one is no guess. */
  private basesFor(
    forms: EntryForms,
    confirmed: ConfirmedBase | undefined,
    onItsWay: PatchBase | undefined,
  ): (PatchBase | undefined)[] {
    const { clock, largeBytesMin } = this.deps;
    if (onItsWay === undefined) {
      const isFresh = confirmed !== undefined && clock.nowMs() - confirmed.confirmedMs < FRESH_MS;
      return isFresh && forms.patchedOn(confirmed, true) ? [confirmed] : [forms.recordBase, confirmed];
    }
    const patch = confirmed && forms.patchedOn(confirmed, undefined);
    if (patch !== undefined && patch.state.length < largeBytesMin) return [confirmed];
    // If the write with that base misses its own, it is sent again before this one is.
    return forms.patchedOn(onItsWay, undefined) ? [onItsWay, onItsWay] : [confirmed];
  }

  private send(call: RpcCall, to: NodeId, all: readonly Sending[], timeoutMs: number, done: OnReply<"merge">): void {
    const { clock } = this.deps;
    const untilMs = clock.nowMs() + timeoutMs;
    const attempt = (number: number): void => {
      const entries = all.map(({ forms }) => (forms[number] ?? forms.at(-1)) as Entry);
      const hasPatch = entries.some(({ patch }) => patch !== undefined);
      call(to, { kind: "merge", cause: "write", entries }, timeLeftMs(untilMs, clock.nowMs()), (reply) => {
        const isAnswered = reply?.kind === "merge-reply";
        const lacksBase = hasPatch && isAnswered && reply.results.length === 0;
        if (lacksBase) return attempt(number + 1);
        for (const sending of all) this.endOffer(to, sending, isAnswered);
        done(reply);
      });
    };
    attempt(0);
  }

  private endOffer(to: NodeId, { forms, offered }: Sending, isConfirmed: boolean): void {
    if (offered === undefined) return;
    const { storageKey } = forms[0] as Entry;
    this.offered.delete(nameOf(to, storageKey));
    if (isConfirmed) this.confirmed.add(to, storageKey, { ...offered, confirmedMs: this.deps.clock.nowMs() });
  }
}

function hasBefore({ before }: PatchableEntry): boolean {
  return before !== undefined;
}
