/** For tests of backup and restore: the files of a cluster, with stores that hold nothing but tokens. */
import assert from "node:assert/strict";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { withBackup } from "../../src/backup/backup-entries.js";
import { idOf, storedTokens, tokensRecord } from "../../src/core/replica/access-tokens/token-table.js";
import { ownKey, ownRecord } from "../../src/core/replica/storage-keys.js";
import { writeStore } from "../../src/machine/storage/open.js";
import { hashOfToken, tokenLine } from "../../src/server/edge/tokens.js";
import { murmur, type Ran, temporaryFolder } from "./harness.js";

const lineOf = (id: string) =>
  tokenLine({ id, hash: hashOfToken(id), grants: [{ role: id === "admin" ? "admin" : "read", buckets: undefined }] });

/** A machine with the file of a cluster on three hosts. */
export class Machine {
  readonly folder = temporaryFolder();

  constructor(readonly backups = join(temporaryFolder(), "backups")) {
    const nodes = [1, 2, 3].map((n) => `{ id: n${n}, host: 127.0.0.${n}, http: 1, peer: 2 }`);
    const text = `cluster: shop\nnodes: [${nodes.join(", ")}]\nsecurity: { tokensFile: ./tokens }\n`;
    writeFileSync(join(this.folder, "cluster.yaml"), text);
    writeFileSync(join(this.folder, "tokens"), lineOf("admin"), { mode: 0o600 });
  }

  storeOf(node: string): string {
    return join(this.folder, "data", node, "store.db");
  }

  /** Gives a node a new store with these tokens. */
  store(node: string, ids: readonly string[], revokedIds: readonly string[] = [], cluster = "shop"): void {
    rmSync(join(this.folder, "data", node), { recursive: true, force: true });
    mkdirSync(join(this.folder, "data", node), { recursive: true });
    const records = [
      tokensRecord({ lines: ids.map(lineOf), revokedIds }),
      ownRecord(ownKey("cluster"), Buffer.from(cluster)),
    ];
    writeStore(this.storeOf(node), "WAL", (to) => {
      for (const { key, value } of records) to.prepare("INSERT INTO rows VALUES (?, ?)").run(key, value);
    });
  }

  attempt(command: string, ...words: string[]): Promise<Ran> {
    return murmur([command, this.backups, ...words, "--config", join(this.folder, "cluster.yaml")]);
  }

  async run(command: string, ...words: string[]): Promise<Ran> {
    const ran = await this.attempt(command, ...words);
    assert.equal(ran.code, 0, ran.stderr);
    return ran;
  }

  tokensOf(node: string): readonly (readonly string[])[] {
    const { lines, revokedIds } = withBackup([this.storeOf(node)], storedTokens);
    return [lines.map(idOf), revokedIds];
  }
}
