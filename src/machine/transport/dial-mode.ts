/**
 * Chooses the mode in which a peer is dialled: with or without TLS, and with which secret.
 *
 * The first mode that works is kept. While a cluster is being secured, nodes dial without TLS first. A peer that
 * then says that it has TLS is dialled again with TLS. If that fails, for instance because only one of the two has a
 * certificate yet, they stay connected without it.
 */
import type { RefusedEnd } from "./handshake.js";
import type { DialMode, PeerSecurity } from "./peer-security.js";
import { refusalSentence } from "./refusals.js";

/** The fields of refusals that another dial mode may overcome. */
const FIELDS_OF_DIAL_MODE: ReadonlySet<string> = new Set(["secret", "TLS", "certificate"]);

export class DialModeChooser {
  /** The index of the current mode in `PeerSecurity.dialModes`. */
  private index = 0;
  /** How many consecutive modes the peer has refused. */
  private refused = 0;
  private trouble: string | undefined;

  constructor(private readonly security: PeerSecurity) {}

  get current(): DialMode {
    const { dialModes } = this.security;
    return dialModes[this.index % dialModes.length] as DialMode;
  }

  /** Why TLS with this peer has failed since the last connection, or undefined if it has not failed. */
  get tlsTrouble(): string | undefined {
    return this.trouble;
  }

  /** Notes that the peer has accepted this node. Returns whether to dial it again, because both have TLS. */
  onAccepted(peerHasTls: boolean): boolean {
    this.refused = 0;
    if (this.current.isSecure) this.trouble = undefined;
    const isBetter = peerHasTls && this.security.hasTls && !this.current.isSecure && this.trouble === undefined;
    if (isBetter) this.index = this.security.dialModes.findIndex(({ isSecure }) => isSecure);
    return isBetter;
  }

  /** Returns whether the peer refuses this node in every mode: then one of them is misconfigured. */
  onRefused({ refusal }: RefusedEnd): boolean {
    if (!FIELDS_OF_DIAL_MODE.has(refusal.field)) return true;
    this.refused++;
    this.tryNext(refusalSentence(refusal));
    return this.refused >= this.security.dialModes.length;
  }

  /**
   * Moves on to the next mode. The connection broke before the nodes could speak: perhaps one of them has no TLS, or
   * another kind.
   */
  tryNext(reason: string): void {
    if (this.current.isSecure) this.trouble = reason;
    this.index++;
  }

  /** Notes that a connection has ended. The peer may have changed when it is back. */
  onLost(): void {
    this.trouble = undefined;
  }
}
