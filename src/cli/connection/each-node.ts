/**
 * Sends one request to every node, for facts that each node knows only of itself. A
 * node that does not respond is reported; if no node responds, the command fails.
 */
import type { ClusterStatus } from "../../api/reports/reports.js";
import { checkNodeIds } from "../arguments.js";
import { CommandFailure, EXIT, type ExitCode } from "../exit.js";
import { visible } from "../output/one-line.js";
import { say } from "../output/terminal.js";
import {
  askJson,
  Cluster,
  type ClusterOptions,
  type ClusterRequest,
  NoResponse,
  openCluster,
  RESPONSE_TIMEOUT_MS,
  type Target,
  targetsOf,
  urlOf,
} from "./cluster.js";
import { OtherCluster } from "./expected-cluster.js";

/** The response of one node, or the reason why there is none. */
export interface ResponseOfNode<Status> {
  readonly target: Target;
  readonly status?: Status;
  readonly failure?: CommandFailure;
}

/** Sends one request to all nodes at the same time, and fails only when none responds. */
export function askEach<Status>(
  options: ClusterOptions,
  request: string | ClusterRequest,
): Promise<readonly ResponseOfNode<Status>[]> {
  return eachNode(options, 0, (node) => askJson<Status>(node, request));
}

/**
 * Calls `ask` for all nodes at the same time, and fails only when none responds. `waitMs`: how long a node may wait
 * before it responds, such as for hints to be delivered.
 */
export async function eachNode<Status>(
  options: ClusterOptions,
  waitMs: number,
  ask: (node: Cluster) => Promise<Status>,
): Promise<readonly ResponseOfNode<Status>[]> {
  return askTargets(await targetsOf(options), waitMs, ask);
}

/** Calls `ask` for these nodes at the same time, and fails only when none responds. */
export async function askTargets<Status>(
  targets: readonly Target[],
  waitMs: number,
  ask: (node: Cluster) => Promise<Status>,
): Promise<readonly ResponseOfNode<Status>[]> {
  const timeoutMs = waitMs + RESPONSE_TIMEOUT_MS;
  const pending = targets.map(async (target): Promise<ResponseOfNode<Status>> => {
    try {
      return { target, status: await ask(new Cluster([target.url], timeoutMs, target.expected)) };
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error;
      return { target, failure: error };
    }
  });
  const responses = await Promise.all(pending);
  const failures = responses.flatMap(({ failure }) => failure ?? []);
  const [first] = failures;
  if (first === undefined || failures.length < responses.length) return responses.map(withoutAdvice);
  const otherCluster = failures.find((failure) => failure instanceof OtherCluster);
  if (otherCluster !== undefined) throw otherCluster;
  const silent = failures.flatMap((failure) => (failure instanceof NoResponse ? failure : []));
  if (silent.length === failures.length) {
    throw new NoResponse(
      silent.flatMap(({ tried }) => tried),
      silent.some(({ isUp }) => isUp),
      silent.some(({ mayHaveApplied }) => mayHaveApplied),
    );
  }
  throw new CommandFailure(first.exitCode, failures.map(({ message }) => message).join("\n"), first.data);
}

/** Other nodes have responded, so the advice to start the cluster is left out. */
function withoutAdvice<Status>(response: ResponseOfNode<Status>): ResponseOfNode<Status> {
  const { target, failure } = response;
  if (!(failure instanceof NoResponse)) return response;
  const sentence = `does not answer: ${failure.tried.join(", ")}`;
  return { target, failure: new CommandFailure(failure.exitCode, sentence, failure.data) };
}

/** The node with this id: of the cluster file, or of the cluster to which the node of `--node` belongs. */
export async function targetNamed(id: string, options: ClusterOptions): Promise<Target> {
  const targets = options.node === undefined ? await targetsOf(options, true) : await memberTargets(options);
  const ids = targets.map(({ node }) => node);
  checkNodeIds([id], ids);
  return targets[ids.indexOf(id)] as Target;
}

async function memberTargets(options: ClusterOptions): Promise<readonly Target[]> {
  const { nodes } = await askJson<ClusterStatus>(await openCluster(options), "/v1/cluster");
  return nodes.map((node) => ({ node: node.node, url: urlOf(node) }));
}

/** What `--json` prints for a node. */
export function reportOf<Status>({ target, status, failure }: ResponseOfNode<Status>): unknown {
  return status ?? { node: target.node, failure: failure?.message };
}

/** The nodes that have not responded. */
export function silentOf(responses: readonly ResponseOfNode<unknown>[]): readonly string[] {
  return responses.flatMap(({ target, failure }) => (failure === undefined ? [] : target.node));
}

export function sayFailures(responses: readonly ResponseOfNode<unknown>[]): void {
  for (const { target, failure } of responses)
    if (failure !== undefined) say(`${target.node}: ${visible(failure.message)}`);
}

/**
 * The exit code is 0 only if all nodes have responded: a script may look for something that only the silent node knows.
 */
export function exitCodeOfAll(responses: readonly ResponseOfNode<unknown>[]): ExitCode {
  return silentOf(responses).length === 0 ? EXIT.ok : EXIT.failure;
}
