/**
 * Wires up what a running node does for backups: the recorder of its archive, its own backups, and their age.
 */

import type { ArchiveStatus } from "../../api/reports/reports.js";
import { archiveRootOf } from "../../core/config/archive.js";
import type { ClusterConfig } from "../../core/config/cluster.js";
import type { Node } from "../../core/node/node.js";
import type { Cancel, NodeId, World } from "../../core/ports.js";
import { fileSystemOf } from "../../machine/storage/disk-room.js";
import type { SqliteStorage } from "../../machine/storage/storage.js";
import { backedUpFile } from "../backup-folder.js";
import { reportBackupAge } from "./backup-notes.js";
import type { StoreDisk } from "./copy-rules.js";
import { type ArchiveFile, nodeFolderOf } from "./files.js";
import { Recorder } from "./recorder.js";
import { type Membership, SelfBackup } from "./self-backup.js";

interface NodeArchiveDeps extends Pick<World, "clock" | "meter" | "log"> {
  readonly config: ClusterConfig;
  readonly id: NodeId;
  readonly dataDir: string;
  readonly storage: SqliteStorage;
  /** The last file of a run that this process may continue. */
  readonly last: ArchiveFile | undefined;
  /** The node, from the moment when it listens for clients. */
  serving(): Node | undefined;
}

export class NodeArchive {
  private readonly recorder: Recorder | undefined;
  private readonly selfBackup: SelfBackup | undefined;
  private readonly stopBackupAge: Cancel;

  constructor(private readonly deps: NodeArchiveDeps) {
    const { config, id, dataDir, meter, serving } = deps;
    const { archive } = config;
    this.stopBackupAge = reportBackupAge(dataDir, meter, () => this.recorder?.ownBackups?.base?.atMs);
    if (archive === undefined) return;

    const clockCondition = () => serving()?.clockCondition();
    const standing = () => standingOf(serving());
    const recorder = new Recorder({ ...deps, archive, clockCondition, standing });
    this.recorder = recorder;
    if (!archive.hasOwnBackups) return;

    const order = {
      cluster: config.cluster,
      node: id,
      dataDir,
      root: archiveRootOf(archive, config.nodes, id),
      nodeFolder: nodeFolderOf(config, archive, id),
      keepMs: archive.keepMs,
      diskReserveBytes: config.limits.diskReserveBytes,
      file: backedUpFile(config),
    };
    this.selfBackup = new SelfBackup({
      ...deps,
      recorder,
      order,
      membership: () => membershipOf(serving()),
      storeDisk: () => storeDiskOf(deps),
    });
  }

  /** Undefined if the cluster has no archive. */
  status(): ArchiveStatus | undefined {
    const { recorder, selfBackup } = this;
    return (
      recorder && { ...recorder.status(), run: recorder.run, room: recorder.room, ownBackups: selfBackup?.status() }
    );
  }

  stopBackups(): void {
    this.stopBackupAge();
    this.selfBackup?.close();
  }

  /** Closes the store, and writes the last file of the archive. */
  close(onClosed: () => void): void {
    (this.recorder ?? this.deps.storage).close(onClosed);
  }
}

function standingOf(node: Node | undefined) {
  return node && { layout: node.ring.layout, isReady: node.describe().rebuilding === 0 };
}

function membershipOf(node: Node | undefined): Membership | undefined {
  if (node === undefined || node.waitsFor() !== undefined) return undefined;
  const members = node.ring.layout.members.map(({ id }) => id);
  return { clusterId: node.clusterLog?.clusterId, members };
}

function storeDiskOf({ config, dataDir, storage }: NodeArchiveDeps): StoreDisk {
  const { bytes = 0, freeBytes = Number.POSITIVE_INFINITY } = fileSystemOf(dataDir) ?? {};
  return {
    walBytes: storage.walBytes(),
    // The store's own figure includes its free pages, which the write-ahead log cannot use.
    roomBytes: Math.min(freeBytes, storage.roomBytes ?? freeBytes),
    isNearlyFull: freeBytes < Math.min(bytes / 10, 4 * config.limits.diskReserveBytes),
    hasLostFiles: storage.failingDisk?.state === "deleted",
  };
}
