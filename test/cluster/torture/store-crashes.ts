/**
 * Kills and power cuts of one store at random moments. Its limits are tight, so that many of them meet a replay, a turn
 * of the redo log or a checkpoint. Backups run meanwhile.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempDisposableSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { copyChanges, withBackup } from "../../../src/backup/backup-entries.js";
import type { Durability } from "../../../src/core/config/cluster.js";
import { openStorage } from "../../../src/machine/storage/storage.js";
import { below, happens, SeededRandom } from "../../../src/util/seeded-random.js";
import { close, TIGHT_LIMITS } from "../../machine/storage/storage-real.js";
import { losePower } from "./power-loss.js";
import { isSynced, lastNumberIn } from "./store-history.js";

const CHILD = join(import.meta.dirname, "store-writer.js");

class CrashedStore {
  readonly dir: string;
  readonly noteFile: string;
  boots = 0;
  /** The last batch that was acknowledged, and the last such one with `mustSync`. */
  acknowledged = { any: 0, synced: 0 };

  constructor(
    private readonly root: string,
    private readonly durability: Durability,
  ) {
    this.dir = join(root, "store");
    this.noteFile = join(root, "note");
  }

  /** Runs a writer, which `meanwhile` must kill. */
  async run(meanwhile: (kill: () => void) => Promise<void>): Promise<void> {
    const words = [CHILD, this.dir, this.durability, `boot ${this.boots}`, this.noteFile];
    const child = spawn(process.execPath, words, { stdio: ["ignore", "pipe", "inherit"] });
    const closed = once(child, "close");
    const lines = createInterface({ input: child.stdout });
    const complaints: string[] = [];
    await once(lines, "line");
    lines.on("line", (line) => {
      if (!/^\d+$/.test(line)) return void complaints.push(line);
      this.acknowledged.any = Number(line);
      if (isSynced(Number(line))) this.acknowledged.synced = Number(line);
    });
    try {
      await meanwhile(() => child.kill("SIGKILL"));
    } finally {
      child.kill("SIGKILL");
    }
    assert.deepEqual([await closed, complaints], [[null, "SIGKILL"], []]);
  }

  checkBackup(onSnapshot: () => void = () => {}): void {
    const target = join(this.root, "backup.db");
    rmSync(target, { force: true });
    copyChanges(join(this.dir, "store.db"), ({ fault }) => {
      assert.equal(fault, undefined);
      onSnapshot();
      return { files: [], target };
    });
    const last = withBackup([target], (backup) => lastNumberIn((key) => backup.durable(key)));
    assert.ok(last >= this.acknowledged.any, `the backup ends at ${last}, not ${this.acknowledged.any}`);
  }

  /** Opens a copy, so that the next writer still has a log to replay. */
  async lastNumber(): Promise<number> {
    const dir = join(this.root, "copy");
    rmSync(dir, { recursive: true, force: true });
    cpSync(this.dir, dir, { recursive: true });
    const log = { info() {}, warn: assert.fail };
    const storage = openStorage({ dir, durability: "os", bootId: `boot ${this.boots}`, limits: TIGHT_LIMITS, log });
    try {
      return lastNumberIn((key) => storage.durable(key));
    } finally {
      await close(storage);
    }
  }
}

interface CrashPlan {
  readonly durability: Durability;
  readonly losesPower: boolean;
  readonly crashes: number;
  readonly seed: number;
}

/** Throws if the store or a backup lacks a batch that it must have, or has one without an earlier one. */
export async function crashStore({ durability, losesPower, crashes, seed }: CrashPlan): Promise<void> {
  using root = mkdtempDisposableSync(join(tmpdir(), "murmur-crashes-"));
  const random = new SeededRandom(seed);
  const store = new CrashedStore(root.path, durability);
  for (let crash = 0; crash < crashes || store.acknowledged.any === 0; crash++) {
    const acknowledgedBefore = store.acknowledged.any;
    await store.run(async (kill) => {
      await sleep(below(random, happens(random, 0.3) ? 40 : 250));
      if (store.acknowledged.any > acknowledgedBefore && happens(random, 0.3)) store.checkBackup(kill);
    });
    if (losesPower) {
      store.boots++;
      losePower(random, store.dir, store.noteFile);
    }

    const mayLose = losesPower && durability === "os";
    const promised = mayLose ? store.acknowledged.synced : store.acknowledged.any;
    const last = await store.lastNumber();
    assert.ok(last >= promised, `seed ${seed}, crash ${crash}: the store ends at ${last}, not ${promised}`);
    if (mayLose) store.acknowledged.any = last;
    else if (promised > 0 && happens(random, 0.2)) store.checkBackup();
  }
}
