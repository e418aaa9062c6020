/**
 * Declares `murmur lesson`. The playground itself has no command: `murmur up` serves it.
 */
import type { Command } from "commander";
import { declare, JSON_OUT, type OnExit } from "../options.js";

export function addLessonCommand(program: Command, onExit: OnExit): void {
  declare(program, "lesson", "guess what a cluster does in trouble, and see it happen on five nodes of its own", [
    "murmur lesson",
    "murmur lesson quorums",
  ])
    .argument("[name]", "the lesson (default: list all)")
    .addOption(JSON_OUT())
    .action(async (name, options) => onExit(await (await import("./lesson.js")).lesson(name, options)));
}
