/**
 * Sessions that share a few keys, at low levels and through all nodes. Each keeps what it has seen as the real client
 * does, and often passes that through a token. Two have room for only two keys. One of these works at LOCAL_QUORUM in
 * whichever datacenter it is, and reads the keys that have overflowed at the majorities that its token names.
 */

import { needsQuorum, SeenKeys } from "../client/sessions/seen-keys.js";
import type { BucketConfig } from "../core/config/cluster.js";
import type { Level } from "../core/config/limits.js";
import type { ReadOutcome, ReadRequest, WriteRequest } from "../core/coordinator/requests.js";
import { seenIn } from "../core/coordinator/sessions.js";
import { type Context, EMPTY_CONTEXT } from "../core/crdt/causal-context.js";
import type { View } from "../core/crdt/lattice.js";
import { ALL_REPLICAS, parseSeen, type Seen, seenText } from "../core/crdt/seen.js";
import type { NodeId } from "../core/ports.js";
import { levelOfMajorities } from "../core/ring/majorities.js";
import { utf8 } from "../util/bytes.js";
import { happens, pick } from "../util/seeded-random.js";
import { putOf, requestFor } from "./agreed/load.js";
import { keyOf } from "./cells.js";
import type { Check } from "./checkers/checks.js";
import {
  joinKnowledge,
  type Knowledge,
  NO_KNOWLEDGE,
  type SessionType,
  shownBy,
  whyStale,
} from "./checkers/sessions.js";
import type { ClientHost } from "./client-host.js";
import { Writer } from "./stamped-call.js";
import { failureText } from "./trace.js";

export const SESSION_BUCKETS: Readonly<Record<string, Partial<BucketConfig>>> = {
  "session-registers": {},
  "session-cells": { type: "row", cells: "register" },
  "session-counters": { type: "counter" },
  "session-sets": { type: "set" },
  "session-siblings": { type: "siblings" },
};

interface Key {
  /** The number by which loss-history.ts knows the key. No script uses it. */
  readonly number: number;
  readonly bucket: string;
  readonly type: SessionType;
  readonly sort: Uint8Array | undefined;
  /** Only one register is deleted, because a collected tombstone excuses a reset. */
  readonly isDeleted: boolean;
}

const KEYS: readonly Key[] = [...Object.keys(SESSION_BUCKETS), "session-registers"].map((bucket, index, all) => {
  const { type = "register", cells } = SESSION_BUCKETS[bucket] ?? {};
  const key = { number: 1_500_000 + index, bucket, sort: cells === undefined ? undefined : utf8("cell") };
  return { ...key, type: (cells ?? type) as SessionType, isDeleted: index === all.length - 1 };
});
const KEYS_KEPT = [2, KEYS.length, KEYS.length, 2];
const LOCAL_SESSION = 3;
/** No run lasts until a session forgets. */
const TTL_MS = 7 * 24 * 3_600_000;
const LEVELS: readonly Level[] = ["ONE", "ONE", "ONE", "LOCAL_ONE", "QUORUM", "LOCAL_QUORUM"];
const LAST_TIMEOUT_MS = 5000;

interface Session {
  readonly name: string;
  readonly keysMax: number;
  readonly isLocal: boolean;
  seenKeys: SeenKeys;
  readonly knowledge: Map<Key, Knowledge>;
  /** The items and the context of its last read of each key. */
  readonly lastReads: Map<Key, { readonly items: readonly string[]; readonly context: Context }>;
}

/** One call of a session. */
interface SessionRequest {
  readonly name: string;
  readonly request: ReadRequest;
  /** What the session knew when the call began. */
  readonly before: Knowledge;
  /** Whether the request goes to the session's majorities, and does not say what the session has seen. */
  readonly isOfOverflow: boolean;
  /** Checks a response with `whyWrong`, and lets the session learn from it. */
  onResponse(check: Check, response: SessionResponse, whyWrong: string | undefined, learnt: Knowledge): void;
}

interface SessionResponse {
  readonly seen?: Seen;
  readonly isReset?: boolean | undefined;
}

export class SessionClients {
  readonly keys: readonly Key[];
  private readonly sessions: readonly Session[];
  /** The items that some session has tried to remove. */
  private readonly removed = new Set<string>();
  private readonly writer: Writer;
  private calls = 0;

  constructor(private readonly host: ClientHost) {
    this.writer = new Writer(host);
    this.keys = [...new Set([0, 1, 2, 3].map(() => pick(host.random, KEYS)))];
    this.sessions = KEYS_KEPT.map((keysMax, index) => {
      const seenKeys = this.seenKeysOf("", keysMax);
      return {
        name: `session ${index}`,
        keysMax,
        isLocal: index === LOCAL_SESSION,
        seenKeys,
        knowledge: new Map(),
        lastReads: new Map(),
      };
    });
  }

  /** Begins a call of any session. */
  act(node: NodeId): void {
    const { cluster, random } = this.host;
    const [session, key] = [pick(random, this.sessions), pick(random, this.keys)];
    if (!this.host.serves(node)) return;
    if (happens(random, 0.2)) session.seenKeys = this.seenKeysOf(session.seenKeys.token(), session.keysMax);
    const call = this.begin(session, key, node, session.isLocal ? "LOCAL_QUORUM" : pick(random, LEVELS));
    // The real client reads such a key before it writes it.
    if (!call.isOfOverflow && happens(random, 0.4)) this.write(session, key, node, call);
    else cluster.member(node).read(call.request, (outcome) => this.onRead(session, key, call, outcome));
  }

  /** Lets each session read each key. The first reads from all replicas, which also finds damaged copies. */
  readAll(): string | undefined {
    const { cluster } = this.host;
    let failure: string | undefined;
    for (const [index, session] of this.sessions.entries()) {
      for (const key of this.keys) {
        const node = cluster.memberFor(index);
        const call = this.begin(session, key, node, index === 0 ? "ALL" : "ONE");
        const outcome = cluster.read(node, { ...call.request, timeoutMs: LAST_TIMEOUT_MS });
        this.onRead(session, key, call, outcome);
        if (!outcome.ok) failure ??= failureText(call.name, outcome);
      }
    }
    return failure;
  }

  private seenKeysOf(token: string, keysMax: number): SeenKeys {
    return new SeenKeys(token, TTL_MS, () => this.host.cluster.clock.wallMs(), keysMax);
  }

  private begin(session: Session, key: Key, node: NodeId, asked: Level): SessionRequest {
    const { cluster, checks, violations, losses, hedge, say } = this.host;
    const { seenKeys, knowledge } = session;
    const { bucket, sort, number } = key;
    const inSession = seenKeys.begin({ bucket, key: String(number) });
    const seen = parseSeen(inSession.seen);
    const isAtQuorum = session.isLocal && asked === "LOCAL_QUORUM";
    const isOfOverflow = isAtQuorum && needsQuorum(inSession);
    const datacenter = cluster.member(node).ring.datacenterOf(node);
    const level = isOfOverflow ? levelOfMajorities([...seenKeys.majorities.namesFor(undefined), datacenter]) : asked;
    const name = `call ${++this.calls} of ${session.name} on ${bucket} ${number} at ${node} ${level}`;
    const onResponse: SessionRequest["onResponse"] = (check, response, whyWrong, learnt) => {
      say(`${name}: ${check}${response.isReset ? ", reset" : ""}`);
      const isLost = losses.hasLostCopy(number, 0);
      const mayBeCollected = key.isDeleted && (response.isReset === true || seen === ALL_REPLICAS);
      if (checks.count(check, isLost || mayBeCollected) && whyWrong !== undefined)
        violations.push(`${name}: ${whyWrong}`);
      if (checks.count("sessionResets", isLost || key.isDeleted) && response.isReset)
        violations.push(`${name}: a reset, though no disk has lost the key`);
      // A token has only what the calls before it have seen.
      if (session.seenKeys !== seenKeys) return;
      inSession.onResponse(seenText(response.seen ?? ALL_REPLICAS), isAtQuorum && inSession.isOnQuorum);
      if (isAtQuorum)
        seenKeys.majorities.add([{ name: datacenter, isOfLocalBuckets: true, division: 1 }], seenKeys.untilMs);
      knowledge.set(key, joinKnowledge(mayBeCollected ? NO_KNOWLEDGE : (knowledge.get(key) ?? NO_KNOWLEDGE), learnt));
    };
    const request = {
      ...requestFor(""),
      bucket,
      key: keyOf(number),
      sort,
      level,
      hedge,
      seen: isOfOverflow ? EMPTY_CONTEXT : seen,
    };
    return { name, request, isOfOverflow, before: knowledge.get(key) ?? NO_KNOWLEDGE, onResponse };
  }

  private onRead(session: Session, key: Key, call: SessionRequest, outcome: ReadOutcome): void {
    if (!outcome.ok) return;
    const { view, isReset } = outcome;
    session.lastReads.set(key, { items: shownBy(key.type, view).items, context: view.context });
    this.onView(key, call, { seen: seenIn(view), isReset }, view, call.before);
  }

  private onView(key: Key, call: SessionRequest, response: SessionResponse, view: View, expected: Knowledge): void {
    const shown = shownBy(key.type, view);
    const gone = expected.items.filter((item) => !shown.items.includes(item));
    const learnt = { ...shown, gone: [...gone, ...expected.gone] };
    call.onResponse("sessionReads", response, whyStale(expected, shown, this.removed), learnt);
  }

  private write(session: Session, key: Key, node: NodeId, call: SessionRequest): void {
    const { before, request } = call;
    const { change, gone } = this.changeOf(session, key, call);
    for (const item of gone) this.removed.add(item);
    const { bucket, sort, level, timeoutMs, seen } = request;
    const asked = { bucket, key: request.key, sort, level, timeoutMs, seen, ...change };
    this.writer.write(node, asked, (outcome) => {
      if (!outcome.ok) return;
      const isCounter = key.type === "counter";
      const written = isCounter ? { ...NO_KNOWLEDGE, rank: before.rank + 1n } : { rank: 0n, items: [call.name], gone };
      const { view } = outcome;
      if (view !== undefined) return this.onView(key, call, outcome, view, joinKnowledge(before, written));
      if (key.type === "siblings") return call.onResponse("sessionWrites", outcome, undefined, written);
      const shown = shownBy(key.type, { contents: [], context: outcome.context });
      const whyWrong = shown.rank > before.rank ? undefined : "stamped below what the session has seen";
      call.onResponse("sessionWrites", outcome, whyWrong, shown);
    });
  }

  /** Draws a change, and names the items that it must remove. A set never becomes empty, so it is never collected. */
  private changeOf(
    session: Session,
    key: Key,
    { name, before }: SessionRequest,
  ): { change: Pick<WriteRequest, "op" | "context">; gone: readonly string[] } {
    const removes = happens(this.host.random, 0.4);
    const blind = (op: WriteRequest["op"], gone: readonly string[] = []) => {
      return { change: { op, context: EMPTY_CONTEXT }, gone };
    };
    if (key.type === "counter") return blind({ kind: "add", by: 1 });
    if (key.type === "register") return blind(key.isDeleted && removes ? { kind: "delete" } : putOf(name));
    if (key.type === "set") {
      const remove = removes ? before.items.slice(-3) : [];
      return blind({ kind: "edit-set", add: [name], remove }, remove);
    }
    const read = removes ? session.lastReads.get(key) : undefined;
    return read === undefined
      ? blind(putOf(name))
      : { change: { op: putOf(name), context: read.context }, gone: read.items };
  }
}
