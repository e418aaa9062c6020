/**
 * The handshake of two nodes. It checks the node ids, the secret, and the settings on which all members must agree.
 *
 *     dialler   hello   proof   facts
 *     acceptor  hello   facts   welcome         or, after the hello: refused
 *
 * This is a pure state machine over messages; connection.ts connects it to a socket.
 *
 * - A hello names both nodes, which reveals a wrong address, and the sender's process, which reveals two nodes with the
 *   same id. Its format is the same in every version of the protocol: later ones may only add fields at the end.
 * - Every message after the hello has a MAC: see `messageWithMac`. Each side proves that it knows the secret before it
 *   sees the other's facts. This keeps strangers out. Only TLS helps against changes of packets on the way.
 * - Each side compares the facts itself, and names the first one that differs. Beside the facts, nodes tell each other
 *   their settings one by one, with all buckets.
 * - The facts end with the sender's version. A node refuses a peer whose version is too low, and says what to do.
 * - Settings that are too long to go with the facts follow them, when both sides have proved themselves. The dialler
 *   sends a digest of its buckets, and then each side its settings. These leave out the buckets if they are equal.
 * - If the two disagree, one of them is probably misconfigured: the one that no member has accepted yet, otherwise the
 *   one that started later. So a hello says how long its sender runs, and whether a member has accepted it ("settled").
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import { PREVIOUS_VERSION } from "../../core/membership/cluster-version.js";
import type { PeerSettings } from "../../core/membership/peer-settings.js";
import type { SharedSettings } from "../../core/membership/shared-settings.js";
import type { NodeId } from "../../core/ports.js";
import { assert, unreachable } from "../../util/assert.js";
import { equalBytes, MalformedBytes, NO_BYTES, Reader, Writer } from "../../util/bytes.js";
import type { Random } from "../../util/seeded-random.js";
import {
  ADOPTED,
  digestOfBuckets,
  type Facts,
  firstDifference,
  LONG_SETTINGS_BYTES_MAX,
  mostHelpful,
  type Names,
  type Property,
  packed,
  printable,
  readFacts,
  readNames,
  readSettings,
  SETTINGS_BYTES_MAX,
  writeFacts,
  writeNames,
  writeSettings,
} from "./facts.js";
import { type Difference, isAboutRemoval, REMOVED, type Refusal, tooOld } from "./refusals.js";

const MAC_BYTES = 32;
const LABEL = "murmur handshake";

type Role = "dialler" | "acceptor";

/** What a message authentication code (MAC) covers besides the body of the message. */
export interface MacContext {
  readonly diallerHello: Uint8Array;
  readonly acceptorHello: Uint8Array;
  readonly sender: Role;
  readonly kind: number;
}

/**
 * Builds a message of kind, body and MAC. The MAC proves that the sender knows the cluster's secret, without showing
 * it.
 *
 * It is an HMAC-SHA256 over both hellos (with both ids and both nonces), the sender's role, the kind and the body. The
 * nonces make every MAC new. The role prevents that a MAC is sent back to its sender as a proof. Without a secret the
 * MAC is empty.
 */
export function messageWithMac(secret: Uint8Array | undefined, context: MacContext, body: Uint8Array): Uint8Array {
  return new Writer()
    .u8(context.kind)
    .raw(body)
    .raw(macOf(secret, context, body))
    .finish();
}

/** The body of a message with a MAC, or undefined if the sender does not know the secret. */
export function verifiedBody(
  secret: Uint8Array | undefined,
  context: MacContext,
  message: Uint8Array,
): Uint8Array | undefined {
  const bodyEnd = message.length - (secret === undefined ? 0 : MAC_BYTES);
  if (bodyEnd < 1) return undefined;
  const body = message.subarray(1, bodyEnd);
  return timingSafeEqual(message.subarray(bodyEnd), macOf(secret, context, body)) ? body : undefined;
}

function macOf(secret: Uint8Array | undefined, context: MacContext, body: Uint8Array): Uint8Array {
  if (secret === undefined) return NO_BYTES;
  const { diallerHello, acceptorHello, sender, kind } = context;
  const input = new Writer().text(LABEL).text(sender).u8(kind).long(diallerHello).long(acceptorHello).long(body);
  return createHmac("sha256", secret).update(input.finish()).digest();
}

const PROTOCOL = 5;
const INSTANCE_BYTES = 8;
const NONCE_BYTES = 16;
const SECURED = 1;
const SETTLED = 2;
const SETTINGS_WITH_FACTS = 8;
/** The facts end with names. A peer without this flag is too old to read them. */
const SENDS_NAMES = 128;

const KIND = { hello: 1, proof: 2, facts: 3, welcome: 4, refused: 5, digest: 6, settings: 7 } as const;
type Awaited = "hello" | "proof" | "facts" | "digest" | "settings" | "welcome" | "nothing";

/** The data of this node for all its handshakes. */
export interface Party {
  readonly self: NodeId;
  /** A random id of this process. */
  readonly instance: Uint8Array;
  readonly facts: Facts;
  /** This node's settings. Without them only the facts are compared. */
  readonly settings?: SharedSettings | undefined;
  /** Whether the settings are too long to go with the facts. */
  readonly hasLongSettings?: boolean;
  /** The key for the MACs of messages, or undefined if they have no MAC. */
  readonly secret: Uint8Array | undefined;
  /** Whether this node takes connections with TLS. */
  readonly hasTls?: boolean;
  /**
   * Other secrets that a dialler may use while a secret is introduced or replaced. An undefined entry stands for no
   * secret.
   */
  readonly otherSecrets?: readonly (Uint8Array | undefined)[];
  /** Why the connection itself is not good enough for this peer: it has no TLS, or the certificate of another node. */
  objectionTo?(peer: NodeId): Difference | undefined;
  /** How long this process has run. */
  ageMs(): number;
  /** Whether a member has ever accepted this node. */
  isSettled(): boolean;
  /** The acceptor's last check: the reason to refuse a peer that has passed all others. */
  admit(peer: NodeId, instance: Uint8Array, settings?: SharedSettings): Difference | undefined;
  /** The lowest version that a peer may have now, by default that of the previous release. */
  lowestVersion?(): number;
  /** What the cluster log knows about a peer. */
  readonly clusterLog?: Pick<PeerSettings, "isAdopting" | "isBarred" | "onOtherLayout"> | undefined;
}

export type HandshakeEnd = AcceptedEnd | RefusedEnd | { readonly kind: "broken"; readonly detail: string };

export interface AcceptedEnd {
  readonly kind: "accepted";
  readonly peer: NodeId;
  readonly instance: Uint8Array;
  readonly version: number;
  /** Whether the peer takes connections with TLS. */
  readonly hasTls: boolean;
  /** The peer's settings, or undefined if it did not send them. */
  readonly settings: SharedSettings | undefined;
}

export interface RefusedEnd {
  readonly kind: "refused";
  readonly refusal: Refusal;
  /** The peer was accepted before this node, or is older: this node is probably the misconfigured one. */
  readonly bySenior: boolean;
  /** The peer's process has run for longer than this one. */
  readonly byOlder?: boolean;
  /** The peer has proved that it belongs to the cluster, and says that this node was removed. */
  readonly isRemoved?: boolean;
}

interface HandshakeStep {
  /** Messages to send, in order. */
  readonly toSend: readonly Uint8Array[];
  /** How the handshake has ended, or undefined if it continues. */
  readonly end: HandshakeEnd | undefined;
}

interface Hello {
  readonly protocol: number;
  readonly from: NodeId;
  readonly to: NodeId;
  readonly instance: Uint8Array;
  readonly isSecured: boolean;
  readonly isSettled: boolean;
  readonly sendsNames: boolean;
  readonly sendsSettingsWithFacts: boolean;
  readonly ageMs: number;
}

export function newInstance(random: Random): Uint8Array {
  return randomBytes(random, INSTANCE_BYTES);
}

export class Handshake {
  private readonly role: Role;
  private readonly nonce: Uint8Array;
  private readonly ageMs: number;
  private awaits: Awaited = "hello";
  /** The acceptor learns from the proof which of its secrets the dialler uses. */
  private secret: Uint8Array | undefined;
  private them: Hello | undefined;
  private theirSettings: SharedSettings | undefined;
  private theirFacts: Facts = [];
  private theirNames: Names = { version: 0, has: () => false };
  /** Both hellos as they were sent: every MAC covers them. */
  private diallerHello = NO_BYTES;
  private acceptorHello = NO_BYTES;

  /** `dialled` is the peer that this node has dialled. It is undefined for the acceptor. */
  constructor(
    private readonly party: Party,
    private readonly dialled: NodeId | undefined,
    random: Random,
  ) {
    this.role = dialled === undefined ? "acceptor" : "dialler";
    this.nonce = randomBytes(random, NONCE_BYTES);
    this.secret = party.secret;
    this.ageMs = Math.floor(party.ageMs());
  }

  /** Whether the next message may exceed `handshakeBytesMax`. The peer has proved itself by then. */
  get awaitsLongMessage(): boolean {
    return this.awaits === "settings";
  }

  /** The first messages to send: only the dialler has one. */
  open(): readonly Uint8Array[] {
    if (this.dialled === undefined) return [];
    this.diallerHello = this.hello(this.dialled);
    return [this.diallerHello];
  }

  onMessage(message: Uint8Array): HandshakeStep {
    assert(this.awaits !== "nothing", "no message is handled after the end");
    try {
      const kind = new Reader(message).u8();
      if (kind === KIND.refused) return this.onRefused(message);
      if (kind !== KIND[this.awaits]) return this.broken(`a message of kind ${kind} instead of ${this.awaits}`);
      switch (this.awaits) {
        case "hello":
          return this.onHello(message);
        case "proof":
          return this.onProof(message);
        case "facts":
          return this.onFacts(message);
        case "digest":
          return this.onDigest(message);
        case "settings":
          return this.onSettings(message);
        case "welcome":
          return this.onWelcome(message);
        default:
          return unreachable(this.awaits);
      }
    } catch (error) {
      if (error instanceof MalformedBytes) return this.broken(error.message);
      throw error;
    }
  }

  private onHello(message: Uint8Array): HandshakeStep {
    const them = readHello(message);
    this.them = them;
    const reply: Uint8Array[] = [];
    if (this.role === "dialler") {
      this.acceptorHello = message;
    } else {
      this.diallerHello = message;
      const candidates = this.candidates(them);
      if (candidates.length > 0) this.secret = candidates[0];
      this.acceptorHello = this.hello(them.from);
      reply.push(this.acceptorHello);
    }
    const difference = this.differenceWith(them);
    if (difference !== undefined) return this.refuse(difference, reply);
    if (this.role === "acceptor") return this.await("proof", reply);
    return this.await("facts", [this.withMac(KIND.proof, NO_BYTES)]);
  }

  /** The secrets that a dialler with this hello may use. */
  private candidates({ isSecured }: Hello): (Uint8Array | undefined)[] {
    const { secret, otherSecrets = [] } = this.party;
    return [secret, ...otherSecrets].filter((each) => (each !== undefined) === isSecured);
  }

  private differenceWith({ protocol, from, to, isSecured, sendsNames }: Hello): Difference | undefined {
    const { self } = this.party;
    const { secret } = this;
    const expected = this.dialled ?? from;
    if (protocol !== PROTOCOL) return { field: "protocol", ours: String(PROTOCOL), theirs: String(protocol) };
    if (from !== expected) return { field: "node id", ours: expected, theirs: from };
    if (to !== self) return { field: "node id", ours: self, theirs: to };
    if (!sendsNames) return tooOld(0);
    const objection = this.party.objectionTo?.(from);
    if (objection !== undefined) return objection;
    if (isSecured === (secret !== undefined)) return undefined;
    const [ours, theirs] = isSecured ? ["no secret", "a secret"] : ["a secret", "no secret"];
    return { field: "secret", ours, theirs };
  }

  private onProof(message: Uint8Array): HandshakeStep {
    const isProof = (secret: Uint8Array | undefined) => {
      this.secret = secret;
      return this.verify(KIND.proof, message) !== undefined;
    };
    if (!this.candidates(this.other()).some(isProof)) return this.refuseSecret();
    return this.await("facts", [this.withMac(KIND.facts, this.ownFacts())]);
  }

  private onFacts(message: Uint8Array): HandshakeStep {
    const body = this.verify(KIND.facts, message);
    if (body === undefined) return this.refuseSecret();
    this.readTheirs(new Reader(body));
    const { settings } = this.party;
    const ownFacts = () => this.withMac(KIND.facts, this.ownFacts());
    if (settings === undefined || this.theirSettings !== undefined || !this.theirNames.has("long-settings"))
      return this.decide(ownFacts);
    if (this.role === "acceptor") return this.await("digest", []);
    return this.await("settings", [ownFacts(), this.withMac(KIND.digest, digestOfBuckets(settings))]);
  }

  private onDigest(message: Uint8Array): HandshakeStep {
    const digest = this.verify(KIND.digest, message);
    if (digest === undefined) return this.refuseSecret();
    const areBucketsEqual = equalBytes(digest, digestOfBuckets(this.party.settings as SharedSettings));
    return this.await("settings", [this.settingsMessage(areBucketsEqual)]);
  }

  private onSettings(message: Uint8Array): HandshakeStep {
    const body = this.verify(KIND.settings, message);
    if (body === undefined) return this.refuseSecret();
    const { buckets, redeclared } = this.party.settings as SharedSettings;
    const reader = new Reader(body);
    const areBucketsEqual = reader.u8() === 1;
    const told = readSettings(reader, LONG_SETTINGS_BYTES_MAX);
    this.theirSettings = areBucketsEqual ? { ...told, buckets, redeclared } : told;
    return this.decide(() => this.settingsMessage(areBucketsEqual));
  }

  private settingsMessage(areBucketsEqual: boolean): Uint8Array {
    const settings = this.party.settings as SharedSettings;
    const told = areBucketsEqual ? { ...settings, buckets: new Map(), redeclared: undefined } : settings;
    return this.withMac(KIND.settings, new Writer().u8(Number(areBucketsEqual)).long(packed(told)).finish());
  }

  /** The peer has told all about itself. A dialler that agrees sends `lastMessage`, by which the acceptor decides. */
  private decide(lastMessage: () => Uint8Array): HandshakeStep {
    const difference = this.factsDifference();
    if (difference !== undefined) return this.refuse(difference);
    if (this.role === "dialler") return this.await("welcome", [lastMessage()]);
    const { from, instance } = this.other();
    const objection = this.party.admit(from, instance, this.theirSettings);
    if (objection !== undefined) return this.refuse(objection);
    return this.accept([this.withMac(KIND.welcome, NO_BYTES)]);
  }

  /** This node's settings, if both nodes tell them with their facts. */
  private sharedSettings(): SharedSettings | undefined {
    return this.other().sendsSettingsWithFacts && !this.party.hasLongSettings ? this.party.settings : undefined;
  }

  private ownFacts(): Uint8Array {
    const settings = this.sharedSettings();
    const facts = settings === undefined ? writeFacts(this.party.facts) : writeSettings(this.party.facts, settings);
    return Buffer.concat([facts, writeNames(this.ownProperties())]);
  }

  private ownProperties(): Property[] {
    const { settings, hasTls } = this.party;
    const properties: Property[] = hasTls ? ["tls"] : [];
    if (settings !== undefined) properties.push("long-settings");
    return properties;
  }

  private readTheirs(reader: Reader): void {
    this.theirFacts = readFacts(reader);
    if (this.sharedSettings() !== undefined) this.theirSettings = readSettings(reader, SETTINGS_BYTES_MAX);
    this.theirNames = readNames(reader);
    reader.end();
  }

  private factsDifference(): Difference | undefined {
    const { facts, settings, clusterLog } = this.party;
    const { version } = this.theirNames;
    if (version < (this.party.lowestVersion?.() ?? PREVIOUS_VERSION)) return tooOld(version);
    const { theirFacts, theirSettings } = this;
    if (settings === undefined || theirSettings === undefined) return firstDifference(facts, theirFacts);
    if (clusterLog?.isAdopting(theirSettings)) {
      const kept = (all: Facts) => all.filter(([field]) => !ADOPTED.includes(field));
      return firstDifference(kept(facts), kept(theirFacts));
    }
    const first = firstDifference(facts, theirFacts);
    if (ADOPTED.includes(first?.field ?? "") && (theirSettings.standing?.step ?? 0) > 0) clusterLog?.onOtherLayout();
    const difference = mostHelpful(first, settings, theirSettings);
    if (difference !== undefined || !clusterLog?.isBarred(this.other().from, theirSettings)) return difference;
    return REMOVED;
  }

  /** The facts are compared again, because this node may have stopped asking for a layout meanwhile. */
  private onWelcome(message: Uint8Array): HandshakeStep {
    if (this.verify(KIND.welcome, message) === undefined) return this.refuseSecret();
    const difference = this.factsDifference();
    return difference === undefined ? this.accept([]) : this.refuse(difference);
  }

  /** Handles a refusal by the peer. Its `ours` is this node's `theirs`. */
  private onRefused(message: Uint8Array): HandshakeStep {
    if (this.them === undefined) return this.broken("a refusal before a hello");
    const reader = new Reader(message);
    reader.u8();
    const difference = { field: reader.text(), theirs: reader.text(), ours: reader.text() };
    reader.end();
    // A refusal has no MAC, but a dialler that awaits the welcome has checked the MAC of the peer's facts.
    const isRemoved = this.awaits === "welcome" && isAboutRemoval(difference);
    return this.end([], { ...this.refused(difference), isRemoved });
  }

  private refuse(difference: Difference, before: readonly Uint8Array[] = []): HandshakeStep {
    const end = this.refused(difference);
    const { field, ours, theirs } = end.refusal;
    const message = new Writer().u8(KIND.refused).text(field).text(ours).text(theirs).finish();
    return this.end([...before, message], end);
  }

  private refuseSecret(): HandshakeStep {
    return this.refuse({ field: "secret", ours: "a secret", theirs: "a different secret" });
  }

  private refused({ field, ours, theirs }: Difference): RefusedEnd {
    const { from, isSettled, ageMs } = this.other();
    const peer = printable(this.dialled ?? from);
    const refusal = { peer, field: printable(field), ours: printable(ours), theirs: printable(theirs) };
    const byOlder = ageMs > this.ageMs;
    return { kind: "refused", refusal, bySenior: isSettled || byOlder, byOlder };
  }

  private accept(toSend: readonly Uint8Array[]): HandshakeStep {
    const { from, instance } = this.other();
    const { theirNames: names, theirSettings: settings } = this;
    return this.end(toSend, {
      kind: "accepted",
      peer: from,
      instance,
      version: names.version,
      hasTls: names.has("tls"),
      settings,
    });
  }

  private broken(detail: string): HandshakeStep {
    return this.end([], { kind: "broken", detail });
  }

  private end(toSend: readonly Uint8Array[], end: HandshakeEnd): HandshakeStep {
    this.awaits = "nothing";
    return { toSend, end };
  }

  private await(next: Awaited, toSend: readonly Uint8Array[]): HandshakeStep {
    this.awaits = next;
    return { toSend, end: undefined };
  }

  private other(): Hello {
    assert(this.them !== undefined, "every step but the first follows a hello");
    return this.them;
  }

  private hello(to: NodeId): Uint8Array {
    const { self, instance, settings, hasLongSettings } = this.party;
    const flags =
      SENDS_NAMES |
      (settings !== undefined && !hasLongSettings ? SETTINGS_WITH_FACTS : 0) |
      (this.secret === undefined ? 0 : SECURED) |
      (this.party.isSettled() ? SETTLED : 0);
    const writer = new Writer().u8(KIND.hello).u16(PROTOCOL).text(self).text(to);
    return writer.raw(instance).raw(this.nonce).u8(flags).u53(this.ageMs).finish();
  }

  private withMac(kind: number, body: Uint8Array): Uint8Array {
    return messageWithMac(this.secret, this.macContext(this.role, kind), body);
  }

  private verify(kind: number, message: Uint8Array): Uint8Array | undefined {
    const sender = this.role === "dialler" ? "acceptor" : "dialler";
    return verifiedBody(this.secret, this.macContext(sender, kind), message);
  }

  private macContext(sender: Role, kind: number): MacContext {
    return { diallerHello: this.diallerHello, acceptorHello: this.acceptorHello, sender, kind };
  }
}

function readHello(message: Uint8Array): Hello {
  const reader = new Reader(message);
  reader.u8();
  const protocol = reader.u16();
  const from = reader.text();
  const to = reader.text();
  const instance = reader.raw(INSTANCE_BYTES);
  reader.raw(NONCE_BYTES);
  const flags = reader.u8();
  const ageMs = reader.u53();
  if (protocol === PROTOCOL) reader.end();
  return {
    protocol,
    from,
    to,
    instance,
    isSecured: (flags & SECURED) !== 0,
    isSettled: (flags & SETTLED) !== 0,
    sendsNames: (flags & SENDS_NAMES) !== 0,
    sendsSettingsWithFacts: (flags & SETTINGS_WITH_FACTS) !== 0,
    ageMs,
  };
}

function randomBytes(random: Random, length: number): Uint8Array {
  return Uint8Array.from({ length }, () => random.u32() >>> 24);
}
