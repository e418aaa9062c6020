/**
 * The process in which a node backs itself up: see self-backup.ts. It gets one message with its order, and sends one with
 * the outcome. A thread copies, so that this process is free to end with the node. That thread lowers its priority only
 * when its snapshot is open, because the archive's gap lasts until then.
 */
import { messageOf } from "../../util/text.js";
import { backUp, type CopyOrder } from "./own-copy.js";

export interface CopyOutcome {
  readonly error?: string;
}

const end = () => process.kill(process.pid, "SIGKILL");
// The node may have died while this process was loading its code.
if (!process.connected) end();
process.on("disconnect", end);
process.on("message", (order: CopyOrder) => {
  backUp(order).then(
    () => process.send?.({}),
    (error) => process.send?.({ error: messageOf(error) }),
  );
});
