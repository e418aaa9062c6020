/**
 * All names that users depend on: commands and options, metrics with their labels, limits, keys of cluster.yaml,
 * parameters, codes of problems, fields of answers, exports. `test/released-names.txt` has those of the previous release, one
 * per line.
 *
 *     node dist/test/released-names.js        before a release: writes the file anew
 */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Command } from "commander";
import { z } from "zod";
import { PARAMETERS } from "../src/api/parameters.js";
import { PROBLEMS } from "../src/api/problem.js";
import { buildProgram } from "../src/cli/program.js";
import * as client from "../src/client/client.js";
import { clusterShape } from "../src/cluster-file/schema.js";
import { DEFAULT_LIMITS } from "../src/core/config/limits.js";
import * as index from "../src/index.js";
import { METRICS } from "../src/machine/system/metrics.js";
import { openApi } from "../src/server/http/openapi.js";
import * as testing from "../src/testing/start-cluster.js";

const FILE = join(import.meta.dirname, "../../test/released-names.txt");

export function releasedNames(): string[] {
  return readFileSync(FILE, "utf8").trimEnd().split("\n");
}

export function presentNames(): string[] {
  return [
    ...optionsOf(buildProgram({ exitCode: 0, json: false }), "murmur"),
    ...Object.entries(METRICS).map(([name, { labels }]) => `metric ${name} ${Object.keys(labels).join(" ")}`.trimEnd()),
    ...Object.keys(DEFAULT_LIMITS).map((name) => `limit ${name}`),
    ...keysOf(clusterShape, "").map((key) => `key ${key}`),
    ...Object.entries(PARAMETERS).flatMap(([operation, parameters]) =>
      [...parameters.keys()].map((name) => `parameter ${operation} ${name}`),
    ),
    ...Object.entries(PROBLEMS).map(([code, { status }]) => `problem ${code} ${status}`),
    ...fieldsOf(openApi("", DEFAULT_LIMITS), "").map((field) => `api ${field}`),
    ...Object.entries({ murmurdb: index, "murmurdb/client": client, "murmurdb/testing": testing }).flatMap(
      ([name, exported]) => Object.keys(exported).map((each) => `export ${name} ${each}`),
    ),
  ];
}

function optionsOf(command: Command, words: string): string[] {
  const own = command.options.map(({ long }) => `command ${words} ${long}`);
  return [
    `command ${words}`,
    ...own,
    ...command.commands.flatMap((each) => optionsOf(each, `${words} ${each.name()}`)),
  ];
}

/** The path of each key that a file may have. `defaults` is a bucket, and limits have a list of their own. */
export function keysOf(type: unknown, path: string): string[] {
  if (type instanceof z.ZodOptional || type instanceof z.ZodNullable) return keysOf(type.unwrap(), path);
  if (type instanceof z.ZodArray) return keysOf(type.element, `${path}[]`);
  if (type instanceof z.ZodRecord) return keysOf(type.valueType, `${path}.NAME`);
  if (!(type instanceof z.ZodObject) || path === "limits") return [path];
  return Object.entries(type.shape).flatMap(([key, child]) => keysOf(child, path === "" ? key : `${path}.${key}`));
}

/** Paths with their methods, and the properties of all schemas. */
function fieldsOf(json: unknown, path: string): string[] {
  if (typeof json !== "object" || json === null) return [];
  return Object.entries(json).flatMap(([key, value]) => {
    if (key === "properties")
      return Object.keys(value)
        .map((name) => `${path} ${name}`)
        .concat(fieldsOf(value, path));
    return fieldsOf(value, /^[/]|^(get|put|post|delete|head)$|^[A-Z]/.test(key) ? `${path} ${key}`.trimStart() : path);
  });
}

if (import.meta.main) {
  const all = new Set(presentNames());
  writeFileSync(FILE, `${[...all].sort().join("\n")}\n`);
}
