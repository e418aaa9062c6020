/**
 * Warns the operator of keys with many siblings, before their writes are refused.
 *
 * Clients that never send contexts back make more and more siblings, and notice it only at `siblingsMax`, when their
 * writes are refused. From `siblingsWarn` on, each request that meets such a key is counted. For each bucket, one a
 * minute is logged, with what to do.
 */

import { performance } from "node:perf_hooks";
import { quoted } from "../../api/problem.js";
import type { ClusterConfig } from "../../core/config/cluster.js";
import type { Limits } from "../../core/config/limits.js";
import type { View } from "../../core/crdt/lattice.js";
import type { Log, Meter } from "../../core/ports.js";
import { textOf } from "../../util/bytes.js";
import { OnceAMinute } from "../../util/once-a-minute.js";

/** The label of all buckets that the cluster's file does not name. Clients may make any number of them. */
const UNDECLARED = "*";

export class SiblingWarnings {
  /** When each bucket was last warned of, with one entry for all undeclared buckets. */
  private readonly warnings = new Map<string, OnceAMinute>();

  constructor(
    private readonly buckets: ClusterConfig["buckets"],
    private readonly limits: Limits,
    private readonly meter: Meter,
    private readonly log: Log,
    private readonly nowMs: () => number = () => performance.now(),
  ) {}

  /** Called with what a read or a write found under a key. */
  check(bucket: string, key: Uint8Array, view: View | undefined): void {
    const siblings = view?.contents.length ?? 0;
    if (siblings < this.limits.siblingsWarn) return;
    const label = this.buckets.has(bucket) ? bucket : UNDECLARED;
    this.meter.count("murmur_siblings_warned_total", { bucket: label });
    const warnings = this.warnings.getOrInsertComputed(label, () => new OnceAMinute());
    if (warnings.count(this.nowMs()) === 0) return;
    const { siblingsMax } = this.limits;
    const sentence = `a key of bucket ${bucket} has ${siblings} siblings; more are refused at ${siblingsMax} (siblingsMax)`;
    this.log.warn(`${sentence}: ${REMEDY}`, { bucket, key: quoted(textOf(key) ?? ""), siblings });
  }
}

const REMEDY =
  "its clients should send the Murmur-Context of their last read with each write; `murmur resolve BUCKET KEY` keeps one value";
