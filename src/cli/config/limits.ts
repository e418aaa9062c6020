/**
 * `murmur config limits`: each limit with its value in the cluster file, its default, its range and its reason.
 */

import { LIMIT_PAIRS } from "../../cluster-file/rules.js";
import { LIMITS } from "../../core/config/limits.js";
import { type ClusterOptions, configPath, loadConfig } from "../connection/cluster.js";
import { CommandFailure, EXIT, type ExitCode } from "../exit.js";
import { paint, print, printJson, shown } from "../output/terminal.js";
import { wrapped } from "../output/width.js";

const NAMES = Object.keys(LIMITS) as (keyof typeof LIMITS)[];

/** Prints the limits. With `word`, prints only those that have it in their name or in their reason. */
export function configLimits(word: string | undefined, options: ClusterOptions): ExitCode {
  const { limits: values } = loadConfig(configPath(options.config));
  const wanted = (word ?? "").toLowerCase();
  const names = NAMES.filter((name) => `${name} ${LIMITS[name].reason}`.toLowerCase().includes(wanted));
  if (names.length === 0) {
    const hint = '; CHANGELOG.md has a table of "Renamed limits"';
    throw new CommandFailure(EXIT.notFound, `no limit has ${shown(wanted)} in its name or its reason${hint}`);
  }
  const limits = names.map((name) => {
    const { value, least, most, reason } = LIMITS[name];
    const pairs = LIMIT_PAIRS.filter(([smaller, larger]) => smaller === name || larger === name);
    const rules = pairs.map(([smaller, larger, times, why]) => ({ larger, times, smaller, reason: why }));
    return { name, value: values[name], default: value, least, most, reason, rules };
  });
  if (options.json) {
    printJson(limits);
    return EXIT.ok;
  }
  const blocks = limits.map(({ name, value, default: usual, least, most, reason, rules }) => [
    `${paint("bold", name)}: ${value} (${value === usual ? "the default" : `default ${usual}`}; from ${least} to ${most})`,
    wrapped(reason),
    ...rules.map(({ larger, times, smaller, reason: why }) =>
      wrapped(`${larger} is at least ${times === 1 ? "" : `${times} times `}${smaller}: ${why}`),
    ),
  ]);
  print(blocks.map((lines) => lines.join("\n")).join("\n\n"));
  return EXIT.ok;
}
