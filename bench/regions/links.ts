/** Counts the bytes that cross between the regions of a cluster, by the metrics of its nodes. */
import { setTimeout as sleep } from "node:timers/promises";
import type { TestCluster } from "../../src/testing/start-cluster.js";

const SENT = /^murmur_sent_bytes_total\{datacenter="([^"]+)"\} (\S+)$/gm;
const HINTS = /^murmur_hints_pending\S* (\S+)$/gm;

export class Links {
  private idleBytesPerMs = 0;

  constructor(
    private readonly cluster: TestCluster,
    /** The time in which all that a call has sent arrives, and is answered. */
    private readonly settleMs: number,
  ) {}

  get idleBytesPerSecond(): number {
    return 1000 * this.idleBytesPerMs;
  }

  /** Measures what pings and anti-entropy send without any call. It is subtracted from all later counts. */
  async measureIdle(forMs: number): Promise<void> {
    this.idleBytesPerMs = 0;
    const beganMs = performance.now();
    const bytes = await this.bytesOf(() => sleep(forMs));
    this.idleBytesPerMs = bytes / (performance.now() - beganMs);
  }

  async bytesOf(work: () => Promise<unknown>): Promise<number> {
    const before = await this.sentBytes();
    const beganMs = performance.now();
    await work();
    await this.settle();
    const idleBytes = this.idleBytesPerMs * (performance.now() - beganMs);
    return Math.max(0, (await this.sentBytes()) - before - idleBytes);
  }

  settle(): Promise<void> {
    return sleep(this.settleMs);
  }

  async hasHints(): Promise<boolean> {
    return (await this.metrics()).some(({ page }) => page.matchAll(HINTS).some(([, hints]) => Number(hints) > 0));
  }

  private async sentBytes(): Promise<number> {
    let bytes = 0;
    for (const { datacenter, page } of await this.metrics())
      for (const [, to, sent] of page.matchAll(SENT)) if (to !== datacenter) bytes += Number(sent);
    return bytes;
  }

  private metrics(): Promise<{ datacenter: string; page: string }[]> {
    const pages = this.cluster.nodes.map(async ({ datacenter, url }) => {
      const response = await fetch(`${url}/metrics`);
      return { datacenter, page: await response.text() };
    });
    return Promise.all(pages);
  }
}
