/**
 * The certificate of a node. Its files are read again when they change, so that it can be renewed without a restart.
 */
import { X509Certificate } from "node:crypto";
import type { TlsFiles } from "../../core/config/cluster.js";
import type { Cancel, Clock, Log, Meter } from "../../core/ports.js";
import { watchFiles } from "./secret-files.js";
import { type CertificateExpiry, expiryOf, readTlsFiles, type TlsMaterial } from "./tls.js";
import { handshakeTrouble } from "./trial-handshake.js";

/** A certificate that has failed its trial may only be early, so it is tried again after this time. */
const TRY_AGAIN_MS = 60_000;

export class Certificate {
  private current: TlsMaterial;
  private currentExpiry: CertificateExpiry;
  private refusal: string | undefined;
  private readonly stopWatching: Cancel;
  /** Ends the trial of new files, or the wait for their next one. */
  private cancelTrial: Cancel = () => {};
  private readonly listeners: ((material: TlsMaterial) => void)[] = [];

  /** Throws an error with the remedy if the files cannot be used. `uri` is the name by which peers know this node. */
  constructor(
    private readonly files: TlsFiles,
    private readonly clock: Clock,
    private readonly log: Log,
    private readonly meter: Meter,
    private readonly uri?: string,
  ) {
    this.current = readTlsFiles(files);
    this.currentExpiry = this.measure();
    this.stopWatching = watchFiles(clock, Object.values(files), () => void this.readAgain(), log);
  }

  get material(): TlsMaterial {
    return this.current;
  }

  get expiry(): CertificateExpiry {
    return this.currentExpiry;
  }

  /** Why the files that are there now are not used, or undefined if they are. */
  get problem(): string | undefined {
    return this.refusal;
  }

  /** Calls `fn` with each new certificate. */
  onRenewed(fn: (material: TlsMaterial) => void): void {
    this.listeners.push(fn);
  }

  close(): void {
    this.stopWatching();
    this.cancelTrial();
  }

  /** The files are replaced one after the other, so a pair that does not fit yet is normal for a moment. */
  private async readAgain(): Promise<void> {
    this.cancelTrial();
    let material: TlsMaterial;
    try {
      material = readTlsFiles(this.files);
    } catch (error) {
      return this.keepOld((error as Error).message);
    }

    let isCancelled = false;
    this.cancelTrial = () => {
      isCancelled = true;
    };
    const trouble = await this.troubleOf(material);
    // If peers would refuse the old certificate too, the new one loses nothing, and clients may need it.
    const isWorse = trouble !== undefined && (await this.troubleOf(this.current)) === undefined;
    if (isCancelled) return;
    if (!isWorse) return this.adopt(material);
    this.keepOld(trouble);
    this.cancelTrial = this.clock.after(TRY_AGAIN_MS, () => void this.readAgain());
  }

  /** Why peers would refuse a certificate of this node. */
  private async troubleOf(material: TlsMaterial): Promise<string | undefined> {
    const { uri, files } = this;
    const names = new X509Certificate(material.cert as Buffer).subjectAltName?.split(", ") ?? [];
    if (uri !== undefined && !names.includes(`URI:${uri}`)) return `${files.cert} is not for ${uri}`;
    const refusal = await handshakeTrouble(material);
    return refusal === undefined ? undefined : `TLS refuses ${files.cert}: ${refusal}`;
  }

  private keepOld(reason: string): void {
    this.refusal = reason;
    const remedy = "correct the files before this node restarts";
    this.log.warn(`the new certificate is not used, and the old one stays: ${reason}; ${remedy}`);
  }

  private adopt(material: TlsMaterial): void {
    this.refusal = undefined;
    this.current = material;
    this.currentExpiry = this.measure();
    for (const listener of this.listeners) listener(this.current);
    this.log.info("the node uses its new certificate", { cert: this.files.cert });
  }

  /**
   * Reports the expiry as metrics, for an alert. All nodes mostly got their certificates on one day, so these also
   * expire on one day.
   */
  private measure(): CertificateExpiry {
    const ends = expiryOf(this.current);
    const { nodeMs, authorityMs } = ends;
    this.meter.gauge("murmur_certificate_expires_seconds", Math.min(nodeMs, authorityMs ?? nodeMs) / 1000);
    this.meter.gauge("murmur_authority_expires_seconds", (authorityMs ?? 0) / 1000);
    return ends;
  }
}
