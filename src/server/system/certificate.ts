/**
 * The certificate of a node. Its files are read again when they change, so that it can be renewed without a restart.
 */
import type { TlsFiles } from "../../core/config/cluster.js";
import type { Cancel, Clock, Log, Meter } from "../../core/ports.js";
import { watchFiles } from "./secret-files.js";
import { type CertificateExpiry, expiryOf, readTlsFiles, type TlsMaterial } from "./tls.js";

export class Certificate {
  private current: TlsMaterial;
  private currentExpiry: CertificateExpiry;
  private readonly stopWatching: Cancel;
  private readonly listeners: ((material: TlsMaterial) => void)[] = [];

  /** Throws an error with the remedy if the files cannot be used. */
  constructor(
    private readonly files: TlsFiles,
    clock: Clock,
    private readonly log: Log,
    private readonly meter: Meter,
  ) {
    this.current = readTlsFiles(files);
    this.currentExpiry = this.measure();
    this.stopWatching = watchFiles(clock, Object.values(files), () => this.readAgain(), log);
  }

  get material(): TlsMaterial {
    return this.current;
  }

  get expiry(): CertificateExpiry {
    return this.currentExpiry;
  }

  /** Calls `fn` with each new certificate. */
  onRenewed(fn: (material: TlsMaterial) => void): void {
    this.listeners.push(fn);
  }

  close(): void {
    this.stopWatching();
  }

  /** The files are replaced one after the other, so a pair that does not fit yet is normal for a moment. */
  private readAgain(): void {
    const { cert } = this.files;
    try {
      this.current = readTlsFiles(this.files);
    } catch (error) {
      return this.log.warn(`the new certificate is not used, and the old one stays: ${(error as Error).message}`);
    }
    this.currentExpiry = this.measure();
    for (const listener of this.listeners) listener(this.current);
    this.log.info("the node uses its new certificate", { cert });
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
