/**
 * A long line between two switches: what passes arrives late, or not at all. Linux has netem for this, but not every
 * kernel is built with it. This needs Debian's packages vde-switch and vde-wirefilter:
 *
 *   br0 - line-a - vde_switch - wirefilter - line-b - br1
 */
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { eventually } from "../../eventually.js";

export interface LineQuality {
  /** One way. */
  readonly delayMs: number;
  /** The delay of each packet differs by up to so much. Their order stays. */
  readonly jitterMs: number;
  readonly lossPercent: number;
}

/** The ends of the line: interfaces in the namespace of the switches. */
export const LINE_ENDS = ["line-a", "line-b"] as const;

export class LongLine {
  private constructor(
    private readonly folder: string,
    private readonly children: readonly ChildProcess[],
  ) {}

  /** `start` starts a process in the namespace of the switches. Both programs end when their stdin closes. */
  static async open(start: (argv: readonly string[]) => ChildProcess, quality: LineQuality): Promise<LongLine> {
    const folder = mkdtempSync(join(tmpdir(), "murmur-line-"));
    const [near, far] = LINE_ENDS;
    const socket = join(folder, "vde");
    const hub = start(["vde_switch", "--hub", "--tap", near, "--sock", socket]);
    await eventually(() => {
      if (hub.exitCode !== null) throw new Error("vde_switch has ended");
      return existsSync(join(socket, "ctl"));
    });
    const { delayMs, jitterMs, lossPercent } = quality;
    const options = ["-d", `${delayMs}+${jitterMs}`, "-l", String(lossPercent)];
    const filter = start(["wirefilter", "-v", `${socket}:tap://${far}`, ...options]);
    return new LongLine(folder, [filter, hub]);
  }

  async close(): Promise<void> {
    for (const child of this.children) {
      if (child.exitCode !== null || child.signalCode !== null) continue;
      child.kill("SIGKILL");
      await once(child, "exit");
    }
    rmSync(this.folder, { recursive: true, force: true });
  }
}
