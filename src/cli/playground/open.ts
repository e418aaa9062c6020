/**
 * Whether `murmur up` has a playground, and on which port.
 */
import type { ClusterConfig } from "../../core/config/cluster.js";
import { usage } from "../exit.js";
import { say } from "../output/terminal.js";
import type { NodeProcess } from "../run/node-process.js";
import type { Playground } from "./server.js";

const USUAL_PORT = 8100;
const PORT_MAX = 65_535;

/**
 * The port of the playground, or undefined if there is none. Programs, which use `--json`, get one only if they ask for
 * it.
 */
export function playgroundPort(
  { playground, json }: { readonly playground?: string | false; readonly json?: boolean },
  { security }: ClusterConfig,
): number | undefined {
  const hasTokens = security.tokensFile !== undefined;
  if (playground === false) return undefined;
  if (playground === undefined) return json || hasTokens ? undefined : USUAL_PORT;
  if (!/^\d+$/.test(playground) || Number(playground) > PORT_MAX) {
    throw usage(
      `--playground: expected a port up to ${PORT_MAX}, or 0 for a free one, found ${JSON.stringify(playground)}`,
    );
  }
  if (!hasTokens) return Number(playground);
  throw usage(
    "--playground: a cluster with tokens has none, because it would let all users of this machine stop nodes",
  );
}

/** The cluster runs also without its playground. So a port that is taken is replaced, and no failure ends the command. */
export async function openPlayground(
  port: number,
  config: ClusterConfig,
  nodes: readonly NodeProcess[],
): Promise<Playground | undefined> {
  try {
    const { servePlayground } = await import("./server.js");
    return await servePlayground(port, config, nodes).catch((error: NodeJS.ErrnoException) => {
      if (port !== USUAL_PORT) say(`the playground cannot have the port ${port} (${error.code}), and takes a free one`);
      return servePlayground(0, config, nodes);
    });
  } catch (error) {
    say(`there is no playground: ${(error as Error).message}`);
    return undefined;
  }
}
