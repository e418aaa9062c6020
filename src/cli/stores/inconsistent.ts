/**
 * The refusal of backups and archives that do not give one state of the cluster, and the option that overrides it.
 */
import { CommandFailure, EXIT } from "../exit.js";
import { say } from "../output/terminal.js";

export interface InconsistentOptions {
  readonly allowInconsistent?: boolean | undefined;
}

/** Ends the command if there is a reason, or only warns with `--allow-inconsistent`. `remedy` names a better choice. */
export function refuseInconsistent(
  reasons: readonly string[],
  remedy: () => string,
  { allowInconsistent }: InconsistentOptions,
): void {
  if (reasons.length === 0) return;
  if (allowInconsistent) {
    for (const reason of reasons) say(`warning: ${reason}`);
    return;
  }
  const lines = [...reasons, `nothing was changed: ${remedy()}; --allow-inconsistent accepts the risk`];
  throw new CommandFailure(EXIT.failure, lines.join("\n"), { ok: false, code: "inconsistent", reasons });
}

export function tooFewReplicasText(lacking: Iterable<string>): string {
  const nodes = [...lacking].sort().join(", ");
  return `acknowledged writes may be missing, because some partitions have backups of fewer than half of their replicas: those of ${nodes} are lacking`;
}
