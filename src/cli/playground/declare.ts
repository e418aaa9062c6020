/**
 * Declares `murmur lesson`. The playground itself has no command: `murmur up` serves it.
 */
import type { Command } from "commander";
import { declare, JSON_OUT, type OnExit } from "../options.js";

export function addLessonCommand(program: Command, onExit: OnExit): void {
  declare(program, "lesson", "predict how a cluster handles a fault, and watch it happen on five temporary nodes", [
    "murmur lesson",
    "murmur lesson quorums",
  ])
    .argument("[name]", "the lesson (default: list all)")
    .addOption(JSON_OUT())
    .action(async (name, options) => onExit(await (await import("./lesson.js")).lesson(name, options)));
}
