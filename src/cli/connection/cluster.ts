/**
 * The cluster that a command works on: which cluster file is meant, and the HTTP
 * requests to its nodes. The only module of the command that knows axios.
 *
 * Most commands do not use the client library, because scripts rely on the differences: the first node of the file that
 * responds coordinates, its own timeout applies, and `--json` prints its whole problem document.
 */

import { existsSync, statSync } from "node:fs";
import type { Agent } from "node:http";
import { createRequire } from "node:module";
import { relative } from "node:path";
import type { AxiosResponse, AxiosStatic } from "axios";
import { hasKeysInBody, isInsideBucket } from "../../api/address.js";
import { PASSED_OPTIONS } from "../../api/passed-options.js";
import { CONNECTIONS_ARE_OPEN, type ProblemCode, type ProblemSubject } from "../../api/problem.js";
import type { MembersReport } from "../../api/reports/layout-reports.js";
import type { ItemResponse } from "../../api/responses.js";
import { problemSubjectOf } from "../../client/problem-subjects.js";
import { mayBeForCaller, parsedProblem } from "../../client/requests/foreign-responses.js";
import { type ConfigMistake, loadClusterFile, mistakeLine, parseClusterFile } from "../../cluster-file/cluster-file.js";
import { ASK_ANOTHER_NODE } from "../../core/cluster-log/log-api.js";
import type { ClusterConfig, NodeConfig } from "../../core/config/cluster.js";
import { isAdministration } from "../../server/edge/tokens.js";
import { tryParseJson } from "../../util/exact-json.js";
import { authority, isLocalUrl, mayHaveSecret, withoutSecrets } from "../../util/network.js";
import { BACKGROUND_TIMEOUT_MS, PRIORITY_HEADER, type RequestPriority } from "../../util/priority.js";
import { reworded } from "../../util/quoted-text.js";
import { TIMER_MS_MAX } from "../../util/text.js";
import { CommandFailure, EXIT, type ExitCode, failure, usage } from "../exit.js";
import { invocation, perInvocation } from "../invocation.js";
import { flagOf } from "../options.js";
import { commandLine, say, shown } from "../output/terminal.js";
import { EXPECTATION_FAILED, ExpectedCluster, OtherCluster } from "./expected-cluster.js";
import { isForeign, proxyRefusal } from "./foreign.js";
import { defaultFile, projectAt } from "./project.js";
import {
  hasCaFile,
  hasTlsTrouble,
  keepAliveAgent,
  nodeProtocol,
  reasonOf,
  useAddress,
  useSecurityOf,
  wasNeverSent,
} from "./tls.js";
import { presentedToken, tokenHeaders } from "./token.js";

/** The options of every command that name its cluster. */
export interface ClusterOptions {
  readonly config?: string;
  readonly node?: string;
  readonly json?: boolean;
  /** Only the commands for bulk work have this option. */
  readonly priority?: RequestPriority;
}

export interface ClusterRequest {
  readonly method: "GET" | "PUT" | "DELETE" | "POST";
  /** The request is idempotent, although it is no GET: it may be sent to another node after no response. */
  readonly isRepeatable?: boolean;
  /** The request changes nothing, although it is a POST. */
  readonly isRead?: boolean;
  readonly path: string;
  readonly query?: Readonly<Record<string, string | undefined>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
}

export interface ClusterResponse {
  readonly url: string;
  readonly status: number;
  readonly body: Buffer;
  readonly elapsedMs: number;
  /** An earlier attempt of this write has got no node's response, so it may have been applied. */
  readonly isInDoubt?: boolean;
  header(name: string, ifAbsent?: string): string;
}

/** A node waits for its replicas until the deadline of a request. After this much more it counts as silent. */
const BEYOND_DEADLINE_MS = 1000;
export const RESPONSE_TIMEOUT_MS = 5000;

/**
 * Sends requests to the first node that responds. The next node is tried when the
 * request was certainly not sent, when the node refuses what another may take, or when
 * sending it twice does no harm. A write that was sent and got no response may have been
 * applied: that is reported, and the write is not sent again.
 */
export class Cluster {
  private readonly agent: Agent;
  /** The URLs whose proxies have responded in place of their nodes, or that bulk work found silent. They come last. */
  private readonly lost = new Set<string>();

  constructor(
    /** The base URLs of the nodes, which are tried in this order. */
    readonly urls: readonly string[],
    readonly timeoutMs: number,
    /** The cluster to which the nodes must belong. If it is undefined, any cluster that responds is accepted. */
    readonly expected?: ExpectedCluster,
    readonly priority: RequestPriority = "normal",
  ) {
    this.agent = keepAliveAgent(urls[0] ?? "");
  }

  /** The same nodes, for requests that must not wait. */
  withNormalPriority(): Cluster {
    return new Cluster(this.urls, this.timeoutMs, this.expected);
  }

  /** The response of the first node that takes requests, with any status. If all refuse, the refusal of the first. */
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: This function is older than the limit.
  async ask(request: ClusterRequest): Promise<ClusterResponse> {
    const axios = loadAxios();
    const failures: string[] = [];
    let refusal: ClusterResponse | undefined;
    let otherCluster: OtherCluster | undefined;
    let isUp = false;
    let isInDoubt = false;
    const refusedByProxy: ClusterResponse[] = [];
    const onNoResponse = (url: string, reason: string, wasSent: boolean, status?: number): void => {
      failures.push(`${url} (${reason})`);
      const isLost = status === undefined ? this.priority === "background" : !mayBeForCaller(status);
      if (isLost) this.lost.add(url);
      isInDoubt ||= wasSent && request.method !== "GET" && !request.isRead;
      if (isRepeatable(request) || !wasSent) return;
      const sentence = `${url} took the request and did not answer (${reason}): it may have been applied`;
      throw new CommandFailure(EXIT.unreachable, sentence, { code: "unreachable", status, mayHaveApplied: true });
    };

    for (const url of [...this.urls.filter((each) => !this.lost.has(each)), ...this.lost]) {
      const started = performance.now();
      try {
        const response = await this.send(axios, url, request);
        const received = responseOf(url, response, performance.now() - started);
        if (await isForeign(request, received)) {
          if (mayBeForCaller(received.status)) {
            if (!isRepeatable(request)) throw proxyRefusal(received, true);
            refusedByProxy.push(received);
          }
          onNoResponse(url, `its proxy answered ${received.status}`, true, received.status);
        } else if (isRefusalOfNode(received)) refusal ??= received;
        else {
          // A node has taken the request that these proxies have refused, so they were the cause.
          for (const refused of refusedByProxy) this.lost.add(refused.url);
          return { ...received, isInDoubt };
        }
      } catch (error) {
        // The failure of this address, such as that of another cluster, would say that nothing was changed.
        if (isInDoubt && isRepeatable(request) && error instanceof CommandFailure) {
          failures.push(`${url} (${error.message})`);
          continue;
        }
        if (error instanceof OtherCluster) {
          otherCluster ??= error;
          continue;
        }
        if (!axios.isAxiosError(error)) throw error;
        isUp ||= hasTlsTrouble(error);
        onNoResponse(url, reasonOf(error), !wasNeverSent(error));
      }
    }
    if (refusal !== undefined) return { ...refusal, isInDoubt };
    if (otherCluster !== undefined && !isInDoubt) throw otherCluster;
    if (refusedByProxy[0] !== undefined) throw proxyRefusal(refusedByProxy[0], isInDoubt);
    throw new NoResponse(failures, isUp, isInDoubt);
  }

  private async send(axios: AxiosStatic, url: string, request: ClusterRequest): Promise<AxiosResponse<Buffer>> {
    const response = await this.sendOnce(axios, url, request);
    const isRefused = response.status === EXPECTATION_FAILED && parsedProblem(response.data).code !== undefined;
    if (isRefused) await this.expected?.confirm(url);
    return response;
  }

  /** Nodes give background work more time, unless it names a timeout. */
  private timeoutMsFor({ path, query }: ClusterRequest): number {
    const isForData = hasKeysInBody(path) || isInsideBucket(path);
    const getsMoreTime = this.priority === "background" && isForData && query?.timeout === undefined;
    return Math.max(this.timeoutMs, getsMoreTime ? BACKGROUND_TIMEOUT_MS + BEYOND_DEADLINE_MS : 0);
  }

  private async sendOnce(axios: AxiosStatic, url: string, request: ClusterRequest): Promise<AxiosResponse<Buffer>> {
    const adminUrl = adminUrls().get(url);
    // The routes take time to load, and most nodes have no port of their own for administration.
    const rules = adminUrl === undefined ? undefined : await import("../../server/http/access-rules.js");
    return axios.request<Buffer>({
      baseURL: isAdministration(rules?.permissionFor(request.method, request.path)?.role) ? (adminUrl as string) : url,
      url: request.path,
      method: request.method,
      params: request.query,
      // By default axios writes a space as a plus, and a node reads a plus as a plus.
      paramsSerializer: { encode: encodeURIComponent },
      headers: {
        "User-Agent": "murmur",
        "Accept-Encoding": "identity",
        ...tokenHeaders(url),
        ...this.expected?.headers,
        ...(this.priority === "background" && { [PRIORITY_HEADER]: this.priority }),
        ...request.headers,
      },
      data: request.body,
      responseType: "arraybuffer",
      timeout: Math.min(this.timeoutMsFor(request), TIMER_MS_MAX),
      httpAgent: this.agent,
      httpsAgent: this.agent,
      proxy: false,
      maxRedirects: 0,
      decompress: false,
      maxBodyLength: Number.POSITIVE_INFINITY,
      maxContentLength: Number.POSITIVE_INFINITY,
      validateStatus: () => true,
      transformRequest: (data) => data,
    });
  }
}

function isRepeatable({ method, isRepeatable = false, headers, query }: ClusterRequest): boolean {
  return method === "GET" || isRepeatable || (headers?.["Idempotency-Key"] ?? query?.stamp) !== undefined;
}

/** Loads the CommonJS build of axios, which is one file instead of eighty, and loads in half the time. */
export function loadAxios(): AxiosStatic {
  return createRequire(import.meta.url)("axios") as AxiosStatic;
}

export async function openCluster(options: ClusterOptions, timeoutMs?: number): Promise<Cluster> {
  const beyond = (nodeTimeoutMs: number) => nodeTimeoutMs + BEYOND_DEADLINE_MS;
  if (options.node !== undefined) {
    return new Cluster(
      [nodeUrl(options.node, options.config)],
      timeoutMs === undefined ? RESPONSE_TIMEOUT_MS : beyond(timeoutMs),
      undefined,
      options.priority,
    );
  }
  const { config, expected } = await configOf(options);
  return new Cluster(
    config.nodes.map(urlOf),
    beyond(timeoutMs ?? config.limits.requestDeadlineMs),
    expected,
    options.priority,
  );
}

/** One node, for requests that concern that node itself. */
export interface Target {
  /** The id of the node. With `--node` this is its URL, until the node has told its id. */
  readonly node: string;
  readonly url: string;
  readonly expected?: ExpectedCluster;
}

/**
 * Returns all members, or the node of `--node`. `withOthers` adds the nodes of the cluster file that are not members.
 */
export async function targetsOf(options: ClusterOptions, withOthers = false): Promise<readonly Target[]> {
  if (options.node !== undefined) {
    const url = nodeUrl(options.node, options.config);
    return [{ node: url, url }];
  }
  const { config, expected } = await configOf(options);
  const listed = config.nodes.map((node) => ({ node: node.id, url: urlOf(node), expected }));
  const members = await changedMembers(listed);
  if (members === undefined) return listed;
  const added = members.filter(({ node }) => !listed.some((target) => target.node === node));
  const kept = listed.filter((target) => withOthers || members.some(({ node }) => node === target.node));
  return [...kept, ...added.map((member) => ({ node: member.node, url: urlOf(member), expected }))];
}

const MEMBERS_RESPONSE_TIMEOUT_MS = 1000;

/** The members as the best informed node knows them, or undefined if no node says that they have ever changed. */
async function changedMembers(listed: readonly Target[]): Promise<MembersReport["nodes"] | undefined> {
  const asked = listed.map(({ url, expected }) =>
    askJson<MembersReport>(new Cluster([url], MEMBERS_RESPONSE_TIMEOUT_MS, expected), "/v1/members"),
  );
  const reports = (await Promise.allSettled(asked)).flatMap((each) => (each.status === "fulfilled" ? each.value : []));
  return reports.filter((report) => report?.step > 1).sort((a, b) => b.step - a.step)[0]?.nodes;
}

/** The addresses for administration, by the address for clients, of nodes that have a port of its own for it. */
const adminUrls = perInvocation(() => new Map<string, string>());

/** Reads the cluster file. This is done only when it is needed, because it takes longer than most requests. */
async function configOf(options: ClusterOptions): Promise<{ config: ClusterConfig; expected: ExpectedCluster }> {
  const path = configPath(options.config);
  const config = invocation().isInShell ? keptConfig(path) : loadConfig(path);
  for (const node of config.nodes) {
    if (node.admin !== undefined) adminUrls().set(urlOf(node), urlOf({ ...node, http: node.admin }));
  }
  return { config, expected: expectedOf(config, path) };
}

let lastLoaded: { readonly version: string; readonly config: ClusterConfig } | undefined;

/** Reads the file only if it has changed. Otherwise the shell would show mostly the time for that, not for the query. */
function keptConfig(path: string | undefined): ClusterConfig {
  const stats = path !== undefined && existsSync(path) ? statSync(path) : undefined;
  const version = JSON.stringify([path, stats?.ctimeMs, stats?.size]);
  if (lastLoaded?.version !== version) lastLoaded = { version, config: loadConfig(path) };
  useSecurityOf(lastLoaded.config);
  return lastLoaded.config;
}

export function urlOf({ host, http }: Pick<NodeConfig, "host" | "http">): string {
  return `${nodeProtocol()}//${authority(host, http)}`;
}

/** `--node` as a base URL; `127.0.0.1:8101` is one too. */
function nodeUrl(option: string, file: string | undefined): string {
  const text = option.includes("://") ? option : `http://${option}`;
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if ((url?.protocol === "http:" || url?.protocol === "https:") && url.hostname !== "") {
    if (url.protocol === "https:" && !hasCaFile()) trustAsListed(url, configPath(file));
    if (url.protocol === "http:" && hasCaFile())
      say(`--ca does nothing for ${url.origin}: TLS needs an https:// address`);
    if (mayHaveSecret(url))
      say("--node: a token, password or query in the URL is ignored; use --token-file or MURMUR_TOKEN");
    useAddress(url);
    return url.origin;
  }
  throw usage(`--node: expected a URL such as http://127.0.0.1:8101, found ${JSON.stringify(withoutSecrets(option))}`);
}

/** Trusts the CA of the cluster file if that file lists the node, also when the node is named by `--node`. */
function trustAsListed({ host }: URL, path: string | undefined): void {
  const config = path === undefined ? undefined : loadClusterFile(path);
  if (config === undefined || Array.isArray(config)) return;
  const ports = config.nodes.flatMap((node) => [node.http, node.admin].map((port) => ({ host: node.host, port })));
  if (ports.some(({ host: name, port }) => port !== undefined && authority(name, port) === host)) useSecurityOf(config);
}

/** The JSON of a response. Anything else does not come from a MurmurDB node. */
export function jsonOf(response: ClusterResponse): unknown {
  try {
    return JSON.parse(response.body.toString("utf8"));
  } catch {
    throw failure(`${response.url} answered ${response.status} without JSON: is it a murmur node?`);
  }
}

/** The JSON of a response with status 200. Any other status ends the command with the node's reason. */
export function successOf<Body>(response: ClusterResponse): Body {
  if (response.status !== 200) throw problemFailure(response);
  return jsonOf(response) as Body;
}

export async function askJson<Status>(cluster: Cluster, request: string | ClusterRequest): Promise<Status> {
  return successOf(await cluster.ask(typeof request === "string" ? { method: "GET", path: request } : request));
}

/** A POST of JSON that does no harm if it is sent twice. */
export function repeatablePost(path: string, json: object): ClusterRequest {
  const headers = { "Content-Type": "application/json" };
  const isRead = !("writes" in json);
  return { method: "POST", path, isRepeatable: true, isRead, headers, body: Buffer.from(JSON.stringify(json)) };
}

/** None of the nodes that were tried has responded. Nothing was changed, unless `mayHaveApplied`. */
export class NoResponse extends CommandFailure {
  /**
   * `tried` has each URL with the reason for its failure. `isUp` is true if one of the nodes is there, but TLS with it
   * has failed.
   */
  constructor(
    readonly tried: readonly string[],
    readonly isUp: boolean,
    readonly mayHaveApplied = false,
  ) {
    const isHere = tried.some((each) => isLocalUrl(urlIn(each)));
    const remedy = isHere ? `${commandLine("up", [], {})} starts one` : "can this machine reach its ports?";
    const advice = isUp ? "" : `; is the cluster up? ${remedy}`;
    const outcome = mayHaveApplied ? "; it may have been applied" : "";
    const sentence = `no node answers: ${byReason(tried).join(", ")}${outcome}${advice}`;
    super(EXIT.unreachable, sentence, { code: "unreachable", mayHaveApplied });
  }
}

/** Shortens a list of `URL (reason)`: a reason that neighbours have in common is given once, after the last of them. */
function byReason(tried: readonly string[]): readonly string[] {
  const reasonIn = (each = "") => each.slice(urlIn(each).length);
  return tried.map((each, index) => (reasonIn(each) === reasonIn(tried[index + 1]) ? urlIn(each) : each));
}

function urlIn(tried: string): string {
  return tried.slice(0, tried.indexOf(" "));
}

/** A problem, or an item of a batch that has failed. */
type Problem = Omit<ItemResponse, "status"> & ProblemSubject;

/** The codes of problems that lie in the cluster, not in the request. The same command may succeed later. */
const LEVEL_NOT_MET: ReadonlySet<string> = new Set<ProblemCode>([
  "unavailable",
  "timeout",
  "failed",
  "overloaded",
  "draining",
  "clock-skew",
  "disk-full",
  "index-building",
  "behind",
]);
/** The codes with which one node refuses all requests. The node has then changed nothing. */
const REFUSES_ALL: ReadonlySet<string> = new Set<ProblemCode>(["draining", "clock-skew"]);

/** The failure that ends the command, from a response that reports a problem. */
export function problemFailure(response: ClusterResponse): CommandFailure {
  const problem = jsonOf(response) as Problem;
  return failureOf(response.isInDoubt ? { ...problem, mayHaveApplied: true } : problem, response.status);
}

export function failureOf(problem: Problem, status?: number): CommandFailure {
  const { code = `status ${status}`, detail = "", mayHaveApplied } = problem;
  const outcome = mayHaveApplied ? "; it may have been applied" : "";
  const isOfCommand = code === "bad-request" || code === "type-mismatch";
  const sentence = isOfCommand ? inWordsOfCommand(detail, problemSubjectOf(problem)) : withTokenRemedy(code, detail);
  return new CommandFailure(exitCodeOf(code), `${code}: ${withOnlyCommands(sentence)}${outcome}`, problem);
}

/** A node gives some remedies for HTTP, the client and the CLI at once. This keeps those for the CLI. */
function withOnlyCommands(detail: string): string {
  return reworded(detail, [
    [/POST \((murmur \w+)\), such as .*, and DELETE; a PUT/, "$1 and murmur delete; a put"],
    [/PUT \(murmur put\) and DELETE(.*); POST changes [^.]*/, "murmur put and murmur delete$1"],
    [/with \?sort=/, "with --sort"],
    [/with return=minimal/, "with --return minimal"],
    [/GET and PUT with Murmur-Context/, "get, and put with --context"],
    [/`db\.[^`]+` or (?=`murmur)/, ""],
  ]);
}

/** Replaces a node's advice about the header `Authorization`, because a user of the command sends no headers. */
function withTokenRemedy(code: string, detail: string): string {
  if (code !== "unauthorized" || presentedToken() !== undefined) return detail;
  return "this cluster needs a token: name its file with --token-file, or set MURMUR_TOKEN";
}

const PASSED_NAMES = Object.values(PASSED_OPTIONS).flatMap(Object.keys);
const SAME_NAMES = ["timeout", "ttl", "hedge", "stamp", "sort", "from", "to", "after", "limit", ...PASSED_NAMES];
/** The options of the command line, by the parameters and headers that they become. */
const OPTIONS: ReadonlyMap<string, string> = new Map([
  ["r", "--consistency"],
  ["w", "--consistency"],
  ["seen", "session"],
  ["If-None-Match", "--if-absent"],
  ["If-Match", "--if-version"],
  ...SAME_NAMES.map((name) => [name, flagOf(name)] as const),
]);

/** Names the option where a refusal begins with its parameter. The reads of a batch all have the command's options. */
function inWordsOfCommand(detail: string, { parameter = "" }: ProblemSubject): string {
  const option = OPTIONS.get(parameter.replace(/^reads\[\d+\]\./, ""));
  return option !== undefined && detail.startsWith(parameter) ? option + detail.slice(parameter.length) : detail;
}

/** What the problem is about with which a node has refused a request, if that is what was thrown. */
export function subjectOfFailure(thrown: unknown): ProblemSubject {
  return thrown instanceof CommandFailure ? problemSubjectOf(thrown.data ?? {}) : {};
}

/** The exit code for the code of a problem. */
export function exitCodeOf(code: string): ExitCode {
  if (LEVEL_NOT_MET.has(code)) return EXIT.levelNotMet;
  if (code === "too-many-siblings") return EXIT.siblings;
  if (code === "precondition-failed" || code === "fenced") return EXIT.conditionFailed;
  return code === "bad-request" ? EXIT.usage : EXIT.failure;
}

/** Whether the node refuses all requests at present. */
function isRefusalOfNode({ status, body }: ClusterResponse): boolean {
  if (status !== 400 && status !== 503) return false;
  const { code = "", detail } = (tryParseJson(body.toString("utf8")) ?? {}) as Problem;
  const hasNoFreeConnection = code === "overloaded" && String(detail).includes(CONNECTIONS_ARE_OPEN);
  return REFUSES_ALL.has(code) || hasNoFreeConnection || String(detail).endsWith(ASK_ANOTHER_NODE);
}

function responseOf(url: string, response: AxiosResponse<Buffer>, elapsedMs: number): ClusterResponse {
  return {
    url,
    status: response.status,
    body: response.data,
    elapsedMs,
    header: (name, ifAbsent = "") => String(response.headers[name] ?? ifAbsent),
  };
}

/**
 * The path of the cluster file: `--config`, else MURMUR_CONFIG, else the project's cluster.yaml. Without any of them it
 * is undefined, and the command works on the project's default cluster.
 */
export function configPath(option: string | undefined): string | undefined {
  const path = option ?? (invocation().env.MURMUR_CONFIG || undefined);
  if (path !== undefined) return path;
  const folder = process.cwd();
  const { file } = projectAt(folder);
  return file === undefined ? undefined : relative(folder, file);
}

/** The cluster of the file, or the default one. A file with mistakes ends the command, which lists all of them. */
export function loadConfig(path: string | undefined): ClusterConfig {
  const result = path === undefined ? defaultConfig() : loadClusterFile(path);
  if (!Array.isArray(result)) {
    useSecurityOf(result);
    return result;
  }
  const lines = ["the cluster file has mistakes:", ...result.map(mistakeLine)];
  throw new CommandFailure(EXIT.usage, lines.join("\n"), { ok: false, mistakes: result });
}

/** The default cluster, which is the same as that of the file that `murmur init` writes. */
function defaultConfig(): ClusterConfig | ConfigMistake[] {
  const { path, text } = defaultFile(projectAt(process.cwd()));
  return parseClusterFile(text, path);
}

/** The cluster that nodes must belong to. */
export function expectedOf({ cluster }: ClusterConfig, path: string | undefined): ExpectedCluster {
  return new ExpectedCluster(cluster, path ?? `the cluster.yaml that ${commandLine("init", [], {})} writes`, clusterAt);
}

/** The name of the node's cluster. */
async function clusterAt(url: string): Promise<string> {
  const index = await askJson<{ cluster?: unknown } | null>(new Cluster([url], RESPONSE_TIMEOUT_MS), "/");
  if (typeof index?.cluster === "string") return index.cluster;
  throw failure(`${url} does not say which cluster it belongs to`);
}

/** Where a cluster is described, for messages: its file, or the project whose default cluster it is. */
export function sourceOf(path: string | undefined): string {
  return path ?? `the default cluster of ${shown(projectAt(process.cwd()).root)}`;
}

/**
 * The limit `name`, from the response of a node that has refused a request because of it; undefined for any other
 * response. If the command has chosen the size of the request, it sends a smaller one. If the user has, the request
 * stays refused.
 */
export function limitFromRefusal(response: ClusterResponse, name: string): number | undefined {
  if (response.status !== 400 && response.status !== 413) return undefined;
  const { limits } = jsonOf(response) as { limits?: Readonly<Record<string, unknown>> };
  const value = limits?.[name];
  return typeof value === "number" && value >= 1 ? value : undefined;
}
