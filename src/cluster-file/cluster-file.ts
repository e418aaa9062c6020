/**
 * Reads cluster.yaml and turns it into a `ClusterConfig`, with all defaults filled in. It reports all mistakes of a
 * file together. No other module reads the file, and all others can rely on valid settings.
 */

import { readFileSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import {
  type Alias,
  type Document,
  isAlias,
  isMap,
  isScalar,
  isSeq,
  LineCounter,
  parseDocument,
  type Scalar,
  type YAMLMap,
} from "yaml";
import type { z } from "zod";
import { type ArchiveConfig, DEFAULT_KEEP_MS } from "../core/config/archive.js";
import {
  type BucketConfig,
  type ClusterConfig,
  type Consistency,
  DEFAULT_HEDGE,
  EXACT_BUCKET,
  type Hedge,
  type NodeConfig,
  type RedisConfig,
  type SecurityConfig,
} from "../core/config/cluster.js";
import { parseHedgePolicy } from "../core/config/hedge-policy.js";
import { DEFAULT_LIMITS, type Level, type Limits, unknownLimitText } from "../core/config/limits.js";
import { secretsIn, secretTrouble } from "../core/config/secret.js";
import { ROW } from "../core/crdt/registry.js";
import { textOf } from "../util/bytes.js";
import { parseDurationMs } from "../util/text.js";
import { markedUtf16 } from "../util/text-files.js";
import { type DataFolder, dataFolder, fileNamed, homeOf } from "./data-home.js";
import { checkRules, DEFAULT_DATACENTER, DEFAULT_LEVEL, type Draft, defaultBind, defaultReplication } from "./rules.js";
import { type BucketShape, type ClusterShape, clusterShape, type KnownKeys, TEXTS } from "./schema.js";
import { typingSlip } from "./typing-slips.js";
import { MERGE_KEY, MERGE_KEY_REFUSAL, unknownKey } from "./unknown-keys.js";

/** The keys and indexes from the top of the file to a value, such as `["nodes", 1, "http"]`. */
export type Path = readonly (string | number)[];

/** A mistake in a cluster file. */
export interface ConfigMistake {
  readonly file: string;
  readonly line: number;
  readonly column: number;
  /** The wrong key, such as `nodes[1].http`. */
  readonly key: string;
  /** The expected and the found value, and a remedy if one is known. */
  readonly sentence: string;
}

/** The mistake as one line, `file:line:column: key: sentence`. */
export function mistakeLine(mistake: ConfigMistake): string {
  const { file, line, column, key, sentence } = mistake;
  return `${file}:${line}:${column}: ${key}: ${sentence}`;
}

/** The largest number of values, with all aliases resolved. Nested aliases could make a small file fill the memory. */
const VALUES_MAX = 20_000;

/**
 * A YAML file: its values, their positions, and the mistakes found so far.
 *
 * It is stricter than YAML where YAML is error-prone: repeated keys, keys that are not plain words, tags and further
 * documents are mistakes.
 */
class YamlFile {
  /** The content as plain values without prototypes, or undefined if the text is not valid YAML. */
  readonly value: unknown;
  /** Renamed buckets, with their former names: for the bucket `007`, releases up to 0.1.0 read the number `7`. */
  readonly formerBuckets = new Map<string, string>();
  private readonly mistakes: ConfigMistake[] = [];
  private readonly lines = new LineCounter();
  private readonly keyOffsets = new Map<string, number>();
  private readonly valueOffsets = new Map<string, number>();
  private readonly document: Document;
  private valueCount = 0;
  /** Whether an alias could not be resolved. The file cannot be checked further then. */
  private hasBrokenAlias = false;

  constructor(
    readonly path: string,
    private readonly text: string,
  ) {
    const document = parseDocument(text, { lineCounter: this.lines, prettyErrors: false, uniqueKeys: false });
    this.document = document;
    for (const { message, pos } of [...document.errors, ...document.warnings]) {
      this.refuseAt(pos[0], "YAML", lowerFirst(message.split(";")[0] as string));
    }
    const value = this.mistakes.length === 0 ? this.read(document.contents, [], new Set()) : undefined;
    this.value = this.hasBrokenAlias ? undefined : value;
  }

  /** Reports a mistake about the value at `path`, or about the place where it is missing. */
  refuse(path: Path, sentence: string): void {
    let known = path;
    while (known.length > 0 && !this.valueOffsets.has(mapKeyOf(known))) known = known.slice(0, -1);
    this.refuseAt(this.valueOffsets.get(mapKeyOf(known)) ?? 0, pathText(path), sentence);
  }

  /** Reports a mistake about the key at `path` itself. */
  refuseKey(path: Path, sentence: string): void {
    this.refuseAt(this.keyOffsets.get(mapKeyOf(path)) ?? 0, pathText(path), sentence);
  }

  /**
   * All mistakes, in the order of the file. A typing slip changes how YAML reads the lines after it. So if there is
   * one, it is the only mistake that is reported.
   */
  sortedMistakes(): ConfigMistake[] {
    const slip = this.mistakes.length === 0 ? undefined : typingSlip(this.text, this.value !== undefined);
    if (slip !== undefined) {
      this.mistakes.length = 0;
      this.refuseAt(slip.offset, "YAML", slip.sentence);
    }
    return this.mistakes.toSorted((a, b) => a.line - b.line || a.column - b.column);
  }

  private refuseAt(offset: number, key: string, sentence: string): void {
    const { line, col } = this.lines.linePos(offset);
    this.mistakes.push({ file: this.path, line: Math.max(1, line), column: Math.max(1, col), key, sentence });
  }

  private read(node: unknown, path: Path, above: ReadonlySet<unknown>): unknown {
    if (isAlias(node)) return this.readAlias(node, path, above);
    this.valueCount++;
    const start = (node as { range?: readonly number[] } | null)?.range?.[0];
    const written = !isScalar(node) || node.value !== null;
    if (start !== undefined && written) this.valueOffsets.set(mapKeyOf(path), start);
    if (isScalar(node)) return TEXTS.test(mapKeyOf(path)) ? asWritten(node) : node.value;
    if (isMap(node)) return this.readMap(node, path, new Set([...above, node]));
    if (!isSeq(node)) return null;
    const within = new Set([...above, node]);
    return node.items.map((item, index) => this.read(item, [...path, index], within));
  }

  private readMap(map: YAMLMap, path: Path, above: ReadonlySet<unknown>): object {
    const result = Object.create(null) as Record<string, unknown>;
    for (const { key, value } of map.items) {
      const start = isScalar(key) ? (key.range?.[0] ?? 0) : (map.range?.[0] ?? 0);
      const name = isScalar(key) ? asWritten(key) : null;
      if (!isScalar(key) || name === null || name === "__proto__") {
        this.refuseAt(start, pathText(path), "expected a plain word as key");
        continue;
      }
      const at = [...path, name];
      if (mapKeyOf(path) === "buckets" && String(key.value) !== name) this.formerBuckets.set(name, String(key.value));
      if (name in result) {
        const firstLine = this.lines.linePos(this.keyOffsets.get(mapKeyOf(at)) ?? 0).line;
        this.refuseAt(start, pathText(at), `expected once, found again; it stands in line ${firstLine} already`);
        continue;
      }
      this.keyOffsets.set(mapKeyOf(at), start);
      this.valueOffsets.set(mapKeyOf(at), start);
      result[name] = this.read(value, at, above);
    }
    return result;
  }

  private readAlias(alias: Alias, path: Path, above: ReadonlySet<unknown>): unknown {
    const target = alias.resolve(this.document);
    const sound = target !== undefined && !above.has(target) && this.valueCount < VALUES_MAX;
    if (sound) return this.read(target, path, above);
    this.hasBrokenAlias = true;
    this.refuseAt(
      alias.range?.[0] ?? 0,
      pathText(path),
      `expected an anchor &${alias.source} above and outside; write it out`,
    );
    return null;
  }
}

/** A name as it is spelled, or null if there is no text. YAML would read 007, 1.10 and 1e3 as numbers. */
function asWritten({ value, source }: Scalar): string | null {
  return typeof value === "string" ? value : source || null;
}

/** The path as text, such as `nodes[1].http`. */
function pathText(path: Path): string {
  const name = path.map((step) => (typeof step === "number" ? `[${step}]` : `.${step}`)).join("");
  return name.replace(/^\./, "") || "the file";
}

function mapKeyOf(path: Path): string {
  return path.join("\n");
}

function lowerFirst(text: string): string {
  return text.charAt(0).toLowerCase() + text.slice(1);
}

const FILE_BYTES_MAX = 1024 * 1024;
const DEFAULT_PARTITIONS = 1024;

/** Reads and checks a cluster file. Returns the configuration, or all mistakes in the order of the file. */
export function loadClusterFile(path: string): ClusterConfig | ConfigMistake[] {
  const text = readText(path);
  return typeof text === "string" ? parseClusterFile(text, path) : text;
}

/** The checked settings of a cluster file as they are written. Its secret and its data need not be on this machine. */
export function loadClusterShape(path: string): ClusterShape | ConfigMistake[] {
  const text = readText(path);
  if (typeof text !== "string") return text;
  const file = new YamlFile(path, text);
  const cluster = checkedDraft(file);
  const mistakes = file.sortedMistakes();
  return mistakes.length > 0 ? mistakes : (cluster as ClusterShape);
}

function readText(path: string): string | ConfigMistake[] {
  const problem = (sentence: string, line = 1, column = 1): ConfigMistake[] => [
    { file: path, line, column, key: "the file", sentence },
  ];
  let bytes: Uint8Array;
  try {
    const { size } = statSync(path);
    if (size > FILE_BYTES_MAX) return problem(`expected at most ${FILE_BYTES_MAX} bytes, found ${size}`);
    bytes = readFileSync(path);
  } catch (error) {
    return problem(`expected a readable file, found ${reasonOf(error)}`);
  }
  const text = decodeFile(bytes);
  if (text !== undefined) return text;
  const before = Buffer.from(bytes).toString("utf8").split("\ufffd", 1).join().split("\n");
  return problem(
    "expected UTF-8, found other bytes; save it as UTF-8",
    before.length,
    (before.at(-1)?.length ?? 0) + 1,
  );
}

/** The text of a file in UTF-8, or in the UTF-16 that Windows saves. A lone carriage return becomes a line end. */
function decodeFile(bytes: Uint8Array): string | undefined {
  const mark = markedUtf16(bytes);
  const text = mark === undefined ? textOf(bytes) : new TextDecoder(mark).decode(bytes);
  return text?.replace(/\r(?!\n)/g, "\n");
}

/** Reports the mistakes in the settings to the file, and returns the sound ones, if it has any. */
function checkedDraft(file: YamlFile): Draft<ClusterShape> | undefined {
  if (file.value === undefined) return undefined;
  if (file.value === null) {
    file.refuse([], "expected a map with at least cluster and nodes, found an empty file");
    return undefined;
  }
  const shape = clusterShape.safeParse(file.value);
  for (const issue of shape.error?.issues ?? []) refuseIssue(file, issue);
  const cluster = (shape.success ? shape.data : pruned(file.value, shape.error.issues)) as Draft<ClusterShape>;
  checkRules(cluster, file);
  checkMergeFiles(cluster, file);
  return cluster;
}

/** Checks the text of a cluster file. `path` appears in the mistakes, and relative paths begin at its directory. */
export function parseClusterFile(text: string, path: string): ClusterConfig | ConfigMistake[] {
  const file = new YamlFile(path, text);
  const cluster = checkedDraft(file);
  if (cluster === undefined) return file.sortedMistakes();
  const secret = readSecret(cluster.security?.secretFile, file);
  const data = cluster.data === undefined ? undefined : dataFolder(cluster.data, dirname(path));
  if (data?.trouble !== undefined && !data.exists) file.refuse(["data"], data.trouble);
  const mistakes = file.sortedMistakes();
  if (mistakes.length > 0) return mistakes;
  return { ...filledIn(cluster as ClusterShape, secret, path), ...formerReadings(file, data) };
}

/** Settings that releases up to 0.1.0 read in another way. Existing data stays in use, and the node logs a warning. */
function formerReadings({ formerBuckets }: YamlFile, data: DataFolder | undefined): Partial<ClusterConfig> {
  return {
    ...(data === undefined ? {} : { data: data.path }),
    ...(data?.trouble === undefined ? {} : { dataWarning: data.trouble }),
    ...(formerBuckets.size === 0 ? {} : { formerBuckets }),
  };
}

/** Reports a mistake that the schema found: about an unknown key, or about a value. */
function refuseIssue(file: YamlFile, issue: z.core.$ZodIssue): void {
  const path = issue.path as Path;
  const key = String(path.at(-1));
  const known = issue.code === "custom" ? (issue.params as { known?: KnownKeys } | undefined)?.known : undefined;
  if (known === undefined) return file.refuse(path, issue.message);
  if (key === MERGE_KEY) return file.refuseKey(path, MERGE_KEY_REFUSAL);
  const isLimit = path.length === 2 && path[0] === "limits";
  file.refuseKey(path, isLimit ? unknownLimitText(key) : unknownKey(key, known));
}

/** Removes the wrong parts, so that the rules can check the rest. */
function pruned(value: unknown, issues: readonly z.core.$ZodIssue[]): unknown {
  for (const { path } of issues) {
    const last = path.at(-1);
    if (last === undefined) return {};
    let parent = value;
    for (const step of path.slice(0, -1)) parent = childOf(parent, step);
    if (Array.isArray(parent)) parent[Number(last)] = undefined;
    else if (typeof parent === "object" && parent !== null) Reflect.deleteProperty(parent, last);
  }
  return value;
}

function childOf(value: unknown, step: PropertyKey): unknown {
  return typeof value === "object" && value !== null ? (value as Record<PropertyKey, unknown>)[step] : undefined;
}

/** The shared secret of the nodes. */
function readSecret(secretFile: string | undefined, file: YamlFile): Uint8Array | undefined {
  if (secretFile === undefined) return undefined;
  const at = ["security", "secretFile"];
  try {
    const secrets = secretsIn(readFileSync(fileNamed(secretFile, dirname(file.path))));
    const trouble = secretTrouble(secrets);
    if (trouble === undefined) return secrets[0];
    file.refuse(at, trouble);
  } catch (error) {
    file.refuse(at, `expected a readable file, found ${reasonOf(error)}`);
  }
  return undefined;
}

/** Checks that the files of merge functions can be read. Their content is checked when they run. */
function checkMergeFiles(cluster: Draft<ClusterShape>, file: YamlFile): void {
  for (const { at, merge } of mergesOf(cluster, file.path)) {
    try {
      readFileSync(merge);
    } catch (error) {
      file.refuse(at, `expected a readable file, found ${reasonOf(error)}`);
    }
  }
}

/** Turns errors of merge functions into mistakes at the lines of the cluster file that name them. */
export function mergeMistakes(
  path: string,
  refusals: readonly { readonly file: string; readonly sentence: string }[],
): ConfigMistake[] {
  const sentences = new Map(refusals.map((refusal) => [refusal.file, refusal.sentence]));
  return mistakesAt(path, (shape) =>
    mergesOf(shape, path).flatMap(({ at, merge }) => {
      const sentence = sentences.get(merge);
      return sentence === undefined ? [] : { at, sentence };
    }),
  );
}

/** Mistakes in the files that a cluster file names, at the lines that name them. */
export function mistakesAt(
  path: string,
  find: (shape: ClusterShape) => readonly { readonly at: Path; readonly sentence: string }[],
): ConfigMistake[] {
  const file = new YamlFile(path, decodeFile(readFileSync(path)) ?? "");
  for (const { at, sentence } of find(file.value as ClusterShape)) file.refuse(at, sentence);
  return file.sortedMistakes();
}

/** The merge functions in a cluster file: the path of the setting, and the module's file. */
function mergesOf({ buckets, defaults }: Draft<ClusterShape>, path: string): { at: Path; merge: string }[] {
  const named = Object.entries(buckets ?? {}).map(([name, bucket]) => ({ at: ["buckets", name], bucket }));
  return [...named, { at: ["defaults"], bucket: defaults }].flatMap(({ at, bucket }) =>
    bucket?.merge ? { at: [...at, "merge"], merge: fileNamed(bucket.merge, dirname(path)) } : [],
  );
}

function reasonOf(error: unknown): string {
  const code = (error as NodeJS.ErrnoException).code;
  const known: Readonly<Record<string, string>> = {
    ENOENT: "none of that name",
    EISDIR: "a folder",
    EACCES: "one that may not be read",
    EPERM: "one that may not be read",
  };
  return known[code ?? ""] ?? `an error (${code ?? String(error)})`;
}

function filledIn(cluster: ClusterShape, secret: Uint8Array | undefined, path: string): ClusterConfig {
  const replication = cluster.replication ?? defaultReplication(cluster.nodes.length);
  const consistency = levels(cluster.consistency, { read: DEFAULT_LEVEL, write: DEFAULT_LEVEL });
  const hedge = hedgeOf(cluster.hedge, DEFAULT_HEDGE);
  const bucket = (shape: BucketShape | null | undefined): BucketConfig => ({
    type: shape?.type ?? "register",
    cells: shape?.type === ROW ? (shape.cells ?? "register") : undefined,
    replication: shape?.replication ?? replication,
    consistency: shape?.writes === "agreed" ? AGREED_CONSISTENCY : levels(shape?.consistency, consistency),
    hedge: hedgeOf(shape?.hedge, hedge),
    ttlMs: shape?.ttl === undefined ? undefined : parseDurationMs(shape.ttl),
    clientStamps: shape?.clientStamps ?? false,
    mergeFile: shape?.merge === undefined ? undefined : fileNamed(shape.merge, dirname(path)),
    coalesceMs: shape?.coalesce === undefined ? undefined : parseDurationMs(shape.coalesce),
    ...(shape?.writes === "agreed" ? { isAgreed: true } : {}),
    ...(shape?.feed === undefined ? {} : { feed: shape.feed }),
    ...(shape?.indexes === undefined ? {} : { indexes: shape.indexes }),
  });
  const declared = Object.entries(bucketsOf(cluster));
  return {
    cluster: cluster.cluster,
    partitions: cluster.partitions ?? DEFAULT_PARTITIONS,
    data: resolve(homeOf(dirname(path)), "data"),
    durability: cluster.durability ?? "group",
    nodes: cluster.nodes.map(nodeConfig),
    buckets: new Map(declared.map(([name, shape]) => [name, bucket(shape)])),
    defaults: bucket(cluster.defaults),
    limits: { ...DEFAULT_LIMITS, ...cluster.limits } as Limits,
    security: securityOf(cluster.security, secret, dirname(path)),
    ...(cluster.redis ? { redis: redisOf(cluster.redis) } : {}),
    ...(cluster.archive ? { archive: archiveOf(cluster.archive, dirname(path)) } : {}),
    ...(cluster.dynamodb?.standIn ? { isStandIn: true } : {}),
    ...(declared.length > 0 ? { writtenKeys: new Map(declared.map(([name, shape]) => [name, keysIn(shape)])) } : {}),
  };
}

/** The keys of a map, and those of the maps in it, such as `consistency` and `consistency.read`. */
function keysIn(shape: object | null | undefined): string[] {
  return Object.entries(shape ?? {}).flatMap(([key, value]) => [
    key,
    ...(typeof value === "object" ? Object.keys(value ?? {}).map((inner) => `${key}.${inner}`) : []),
  ]);
}

/** The buckets of the file. Exact keys bring their bucket with them, unless the file declares it with more settings. */
function bucketsOf({ buckets, redis }: ClusterShape): NonNullable<ClusterShape["buckets"]> {
  if (redis?.keys !== "exact") return buckets ?? {};
  return { ...buckets, [EXACT_BUCKET]: buckets?.[EXACT_BUCKET] ?? { writes: "agreed" } };
}

function archiveOf(archive: NonNullable<ClusterShape["archive"]>, beside: string): ArchiveConfig {
  const { folder, keep, backups = true } = archive;
  const keepMs = keep === undefined ? DEFAULT_KEEP_MS : (parseDurationMs(keep) as number);
  const resolved =
    typeof folder === "string"
      ? fileNamed(folder, beside)
      : Object.fromEntries(Object.entries(folder).map(([datacenter, path]) => [datacenter, fileNamed(path, beside)]));
  return { folder: resolved, keepMs, hasOwnBackups: backups };
}

function redisOf({ keys, rules, multi, mayHide }: NonNullable<ClusterShape["redis"]>): RedisConfig {
  return {
    rules: (rules ?? []).map(({ db = 0, keys = "*", bucket }) => ({ db, prefix: keys.slice(0, -1), bucket })),
    isMultiOrdered: multi === "ordered",
    ...(keys === "exact" ? { isExact: true } : {}),
    ...(mayHide ? { mayHide } : {}),
  };
}

/** A majority agrees on the writes, and reads at QUORUM see all of them. */
const AGREED_CONSISTENCY: Consistency = { read: DEFAULT_LEVEL, write: DEFAULT_LEVEL };

function securityOf(written: ClusterShape["security"], secret: Uint8Array | undefined, folder: string): SecurityConfig {
  const { secretFile, tokensFile, tls, plainHttp, plainPeers, anonymous } = written ?? {};
  const file = (name: string) => fileNamed(name, folder);
  return {
    secret,
    secretFile: secretFile === undefined ? undefined : file(secretFile),
    tokensFile: tokensFile === undefined ? undefined : file(tokensFile),
    tls: tls === undefined ? undefined : { ca: file(tls.ca), cert: file(tls.cert), key: file(tls.key) },
    plainHttp: plainHttp ?? false,
    plainPeers,
    anonymous: anonymous ?? false,
    allowedHosts: (written?.allowedHosts ?? []).map((host) => host.trim()),
    allowedOrigins: written?.allowedOrigins ?? [],
  };
}

/** A node without a rack gets a rack of its own: then replicas are spread over nodes. */
function nodeConfig(node: ClusterShape["nodes"][number]): NodeConfig {
  return {
    ...node,
    bind: node.bind ?? defaultBind(node.host),
    rack: node.rack ?? node.id,
    datacenter: node.datacenter ?? DEFAULT_DATACENTER,
  };
}

function levels(written: ClusterShape["consistency"], otherwise: Consistency): Consistency {
  return {
    read: written?.read === undefined ? otherwise.read : levelOf(written.read),
    write: written?.write === undefined ? otherwise.write : levelOf(written.write),
  };
}

function hedgeOf(written: ClusterShape["hedge"], otherwise: Hedge): Hedge {
  const after = written?.after === undefined ? undefined : parseHedgePolicy(written.after);
  return { after: after ?? otherwise.after, budgetPercent: written?.budgetPercent ?? otherwise.budgetPercent };
}

function levelOf(written: string | number): Level {
  return (typeof written === "string" ? written.toUpperCase() : written) as Level;
}
