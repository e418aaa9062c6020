/**
 * `murmur config limits`: each limit with its value in the cluster file, its default, its range and its reason.
 */

import { aliasOf, LIMIT_ALIASES } from "../../core/config/limit-aliases.js";
import { LIMITS } from "../../core/config/limits.js";
import { LIMIT_PAIRS } from "../../server/cluster-file/rules.js";
import { nearestName } from "../../util/text.js";
import { type ClusterOptions, configPath, loadConfig } from "../connection/cluster.js";
import { CommandFailure, EXIT, type ExitCode } from "../exit.js";
import { paint, print, printJson, shown } from "../output/terminal.js";
import { wrapped } from "../output/width.js";

const NAMES = Object.keys(LIMITS) as (keyof typeof LIMITS)[];

function plainName(name: keyof typeof LIMITS): string {
  return aliasOf(name) ?? name;
}

/** Prints the limits. With `word`, prints only those that have it in one of their names or in their reason. */
export function configLimits(word: string | undefined, options: ClusterOptions): ExitCode {
  const { limits: values } = loadConfig(configPath(options.config));
  const wanted = (word ?? "").toLowerCase();
  const names = NAMES.filter((name) =>
    `${name} ${plainName(name)} ${LIMITS[name].reason}`.toLowerCase().includes(wanted),
  );
  if (names.length === 0) {
    const nearest = nearestName(word ?? "", [...NAMES, ...Object.keys(LIMIT_ALIASES)]);
    const hint = nearest === undefined ? "" : `; did you mean ${nearest}?`;
    throw new CommandFailure(EXIT.notFound, `no limit has ${shown(wanted)} in its name or its reason${hint}`);
  }
  const limits = names.map((name) => {
    const { value, least, most, reason } = LIMITS[name];
    const pairs = LIMIT_PAIRS.filter(([smaller, larger]) => smaller === name || larger === name);
    const rules = pairs.map(([smaller, larger, times, why]) => ({ larger, times, smaller, reason: why }));
    return { name, alias: aliasOf(name), value: values[name], default: value, least, most, reason, rules };
  });
  if (options.json) {
    printJson(limits);
    return EXIT.ok;
  }
  const blocks = limits.map(({ name, alias, value, default: usual, least, most, reason, rules }) => [
    `${paint("bold", alias ?? name)}: ${value} (${value === usual ? "the default" : `default ${usual}`}; from ${least} to ${most})`,
    wrapped(reason),
    ...(alias === undefined ? [] : [wrapped(`its older name ${name} works too`)]),
    ...rules.map(({ larger, times, smaller, reason: why }) =>
      wrapped(`${plainName(larger)} is at least ${times === 1 ? "" : `${times} times `}${plainName(smaller)}: ${why}`),
    ),
  ]);
  print(blocks.map((lines) => lines.join("\n")).join("\n\n"));
  return EXIT.ok;
}
